package socket

import (
	"container/list"
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/util/stack"
	"trine/internal/util/uptime"
)

// Sizes of a connection's read buffer: small at first and before the login, large while reads fill it.
const (
	readBytesMin = 4 << 10
	readBytesMax = 64 << 10
)

// unsentBeforeLoginMax replaces Options.OutMax until the client has logged in.
const unsentBeforeLoginMax = 16 << 10

// socket joins a net.Conn and a Conn. Its lock guards all fields below it and the
// Conn's own state. It has one reader and at most one writer; idle.go describes when
// their goroutines are replaced. The one that ends last tells the Conn.
type socket struct {
	s    *Server
	as   net.Conn // as it was accepted
	nc   net.Conn // as it is spoken by
	info Info

	began      time.Time
	acceptedAt core.Stamp
	fresh      *list.Element // among those that have not logged in; the places' own

	sync.Mutex
	conn     Conn
	out      Output
	writable sync.Cond // Out has grown, or ending
	readable sync.Cond // less is owed or unsent, or ending
	owed     int
	storing  storing // where it is much
	arriving
	now      tryWriter // nil: he does not send himself
	writing  int       // bytes in the hands of who writes: the writer or the reader
	parts    [][]byte  // of who writes, as memory is
	memory   []byte
	mapped   *mappedOutput // of parts, until they are detached
	received uint64
	shown    uint64 // of received, when the handshake's time was last set
	sent     uint64
	rates    rates
	later    func() // sendLater, for Work.Later
	takeOver func() // resumeReading, for Work.End
	unsent   error  // why writing failed: the client is away, its last words may be unread
	err      error
	timer    *time.Timer
	slot     *timerSlot // instead of timer
	tickAt   core.Time

	periodStart core.Time
	operations  int // in the current period

	retransmissions retransmissions

	completed *completions // nil until the connection reaches its limit; see inflight.go

	coalescing coalescing
	overhead   int   // bytes that the Framing has consumed before the login
	framingErr error // from Framing.Decode

	// The small fields are together, because padding would put the struct into a larger size class.
	pace     Pace // as last reported to the Conn
	turning  bool // the reader takes part in the node's work, and then sends what there is
	rest     bool // the socket has not accepted all of them from the reader; the writer sends what is left in parts
	ready    bool
	heard    bool // the client has said something
	alien    bool // and that was TLS or a PROXY protocol header, which is not expected here
	noWriter bool // wakeWriter must start one; false before serve and after writing has ended
	halfDone bool // reading or writing has ended
	promised bool // it will be called
	cutting  bool // the reader is to see whether it can be cut
	ending   bool
	closed   bool        // Closed was called: what is answered later is owed no more
	gone     bool        // the writer has ended, or the socket failed: nothing is sent any more
	held     atomic.Bool // by Wire.Hold; places read it without the lock
	busy     atomic.Bool // see idle.go; the reader also reads it without the lock

	queued     atomic.Bool // the reader waits for a turn; see setup.go
	teardown   atomic.Bool // AdmitTeardown was called
	delayed    atomic.Bool // the last input may be old; see Abandoned
	setupReads uint8
	sendBuffer sendBuffer
	leaving    bool // guarded by the mutex of places
}

func newSocket(s *Server, nc net.Conn) *socket {
	c := &socket{s: s, as: nc, nc: nc, began: uptime.Now(), acceptedAt: s.o.Clock().Wall}
	c.info = Info{ID: lastConnID.Add(1), Local: nc.LocalAddr(), Remote: nc.RemoteAddr()}
	c.writable.L, c.readable.L = &c.Mutex, &c.Mutex
	c.later, c.takeOver = c.sendLater, c.resumeReading
	return c
}

// run begins the connection's life.
func (c *socket) run() {
	stack.Grow()
	deadline := c.loginDeadline()
	if !c.identifyClient(deadline) {
		_ = c.nc.Close()
		c.s.forget(c)
		return
	}
	if c.s.o.TLS != nil && c.s.o.Either && beginsTLS(c.nc, deadline) {
		c.Lock()
		c.nc = newTLSServer(c.nc, c.s.o.TLS)
		c.Unlock()
	}
	if t, ok := c.nc.(*tls.Conn); ok {
		t.NetConn().(*tlsTransport).afterRead = c.admitRead
		_ = t.SetDeadline(deadline)
		if err := t.Handshake(); err != nil {
			c.refuseTLS(err)
			_ = c.nc.Close()
			c.s.forget(c)
			return
		}
		t.NetConn().(*tlsTransport).afterRead = nil
		_ = t.SetDeadline(time.Time{})
		state := t.ConnectionState()
		c.info.TLS = &state
	}
	if c.open(); c.conn == nil { // Open panicked
		c.s.forget(c)
		return
	}
	c.s.o.Roster.enter(c)
	if reason := c.s.o.Roster.Suspended(); reason != "" && !c.refers() { // since it was accepted
		c.evict(reason)
	}

	if d, is := c.conn.(Direct); is {
		c.serveDirect(d)
		c.finish()
	} else {
		c.serve()
	}
}

// finish tells the Conn that the socket is closed, and frees the connection's share of the limits.
func (c *socket) finish() {
	defer c.s.forget(c)
	c.closeConn()
	c.Lock()
	c.closed = true
	c.s.o.Budget.owes(c.owed, 0)
	c.s.o.Budget.gather.owes(&c.storing, c.owed, 0)
	c.owed = 0
	c.s.o.Budget.gather.set(c, 0, 0)
	c.closeOutput()
	c.releaseSendBuffer()
	c.Unlock()
	c.s.o.Budget.leave(c)
}

// open creates the protocol's side of the connection.
func (c *socket) open() {
	c.Lock()
	defer c.Unlock()
	if c.s.o.Work != nil {
		c.now, _ = c.nc.(tryWriter)
	}
	c.conn = c.s.o.Open(c)
	if !c.ready {
		_ = c.nc.SetReadDeadline(c.loginDeadline())
	}
	c.tick()
}

// closeConn makes the last call to the protocol's side.
func (c *socket) closeConn() {
	c.Lock()
	defer c.Unlock()
	if c.leaveSlot(); c.timer != nil {
		c.timer.Stop()
	}
	c.conn.Closed(c.Now(), c.err)
}

// serve enables the writer, and becomes the first reader.
func (c *socket) serve() {
	c.Lock()
	if c.noWriter = true; c.out.Len() > 0 || c.ending {
		c.wakeWriter()
	}
	c.Unlock()
	c.readToEnd()
}

// endHalf is called once when reading has ended, and once when writing has. The second call closes the socket.
func (c *socket) endHalf() {
	c.Lock()
	second := c.halfDone
	c.halfDone = true
	c.Unlock()
	if second {
		_ = c.nc.Close()
		c.finish()
	}
}

// writeToEnd is the writer's goroutine.
func (c *socket) writeToEnd() {
	if idle := c.write(); !idle {
		stack.Grow()
		c.endHalf()
	}
}

// write sends what appears in out until the connection is ending and all is sent. It returns true if it stops
// earlier, because an idle connection has nothing to send.
func (c *socket) write() (idle bool) {
	c.Lock()
	defer c.Unlock()
	for last := false; !last; {
		for (c.out.Len()+c.writing == 0 && !c.ending || c.writing > 0 && !c.rest) && !c.gone {
			if !c.busy.Load() {
				c.retireWriter()
				return true
			}
			c.writable.Wait() // while there is nothing, or the reader writes
		}
		if last = c.out.framing != nil && c.ending && c.writing == 0; last {
			c.out.framing.Close(c.err)
		}
		if c.gone || c.out.Len()+c.writing == 0 {
			break
		}
		if c.writing == 0 {
			c.take()
		}
		c.rest = false
		err := c.finishMapped()
		if err == nil {
			c.patient()
			c.Unlock()
			err = c.send(c.parts)
			c.Lock()
		}
		if err != nil {
			for _, rest := range c.parts {
				c.writing -= len(rest)
			}
			c.countSent(c.writing)
			c.unsent, c.writing = err, 0 // a deadline bounds how long the reader goes on
			break
		}
		c.written(c.writing)
	}
	c.gone = true
	c.closeOutput()
	c.readable.Broadcast()
	c.linger()
	return false
}

// take has the caller write all that waits. Lock held.
func (c *socket) take() {
	c.out.EndMessage()
	c.writing, c.mapped = c.out.Len(), c.out.mapped
	c.parts, c.memory = c.out.Take(c.parts[:0], c.memory)
	c.chooseSendBuffer()
	c.countOutput()
}

// written says that so much was sent. Lock held.
func (c *socket) written(n int) {
	now := c.Now()
	c.advanceRates(now.Wall)
	c.countSent(n)
	if c.writing -= n; c.writing > 0 {
		return
	}
	c.out.Sent(c.parts)
	c.countOutput()
	c.readable.Signal()
	if !c.ending {
		c.countOperation(now.Mono)
		c.conn.Drained(now)
		c.releaseOutput()
	}
}

// tryWriter is a connection that can be given what it takes at once, and says how much that was.
type tryWriter interface{ TryWrite(parts ...[]byte) int }

const (
	// sendNowMax is the most that a goroutine other than the writer sends. A socket usually accepts that at once.
	sendNowMax = 64 << 10
	// sendIdleMax replaces it for the reader while no request is pending, because the reader then has nothing else to
	// do. It covers a typical fetch response, whose data the reader has just loaded into its CPU's cache.
	sendIdleMax = 2 << 20
)

// sendNow is called by the reader, and by who takes part in the node's work. It sends a little
// without waiting: the client may not read before it has written all, so what the socket does not
// take is the writer's. Lock held.
func (c *socket) sendNow() {
	limit := sendNowMax
	if c.owed == 0 {
		limit = sendIdleMax
	}
	if c.now == nil || c.out.Len() == 0 || c.out.Len() > limit || c.writing > 0 || c.ending || c.gone {
		return
	}
	c.take()
	c.Unlock()
	n := c.tryWrite()
	c.Lock()
	if n < c.writing {
		c.rest = true
	}
	c.written(n)
	if c.writing > 0 || c.ending {
		c.wakeWriter() // it waited for the end of this
	}
}

// sendLater is sendNow for who brought the answer, and holds nothing any more.
func (c *socket) sendLater() {
	c.Lock()
	defer c.Unlock()
	if c.promised = false; c.out.Len() <= sendNowMax && c.out.mapped == nil {
		c.sendNow()
	}
	if c.out.Len() > 0 {
		c.wakeWriter()
	}
}

// end makes the connection end; the first reason stands. Lock held.
func (c *socket) end(err error) {
	if c.ending {
		return
	}
	c.ending, c.err = true, err
	_ = c.nc.SetWriteDeadline(time.Now().Add(5 * lingerMax))
	c.wakeWriter()
	c.readable.Broadcast()
}

// sayGoodbye tells the Conn that the node stops. A client that was not heard yet finds its
// connection reset, as if it had come a moment later: to have it end in order after its
// first request looks to clients as if they spoke the wrong protocol.
func (c *socket) sayGoodbye() {
	c.Lock()
	defer c.Unlock()
	switch {
	case c.conn == nil && !c.s.o.Either:
		_ = c.nc.Close()
	case !c.heard:
		reset(c.nc)
	case !c.ending:
		c.conn.Shut(c.Now())
		c.Wake()
	}
}

// tick calls Tick and sets the timer for the next. Lock held.
func (c *socket) tick() {
	if c.ending {
		return
	}
	c.tickAt = 0
	if next := c.conn.Tick(c.Now()); next != 0 {
		c.TickAt(next)
	}
	c.Wake()
}

func (c *socket) timed() {
	c.Lock()
	defer c.Unlock()
	if now := c.Now().Mono; c.tickAt != 0 && now < c.tickAt {
		c.setTimer(now)
		return
	}
	c.tick()
}

// Out, Wake, TickAt, Owe, Gathered, Hold, Ready, End, Now and Info are the Wire.

func (c *socket) Out() *Output { return &c.out }

func (c *socket) Wake() {
	c.countOutput()
	switch {
	case c.out.Len() == 0 || c.turning || c.promised:
	case c.now != nil && c.s.o.Work.Later(c.later):
		c.promised = true
	default:
		c.wakeWriter()
	}
}

// Later schedules do on a goroutine that runs an event loop, for when it has released the loop. In a callback, that
// avoids waking another goroutine. do must be short, and must recover from its own panics. If Later returns false, do
// is not called.
func Later(w Wire, do func()) bool {
	c, ok := w.(*socket)
	return ok && c.s.o.Work != nil && c.s.o.Work.Later(do)
}

func (c *socket) TickAt(t core.Time) {
	if c.tickAt != 0 && c.tickAt <= t {
		return
	}
	c.tickAt = t
	c.setTimer(c.Now().Mono)
}

func (c *socket) Owe(n int) {
	if c.closed {
		return
	}
	c.s.o.Budget.owes(c.owed, c.owed+n)
	c.s.o.Budget.gather.owes(&c.storing, c.owed, c.owed+n)
	c.owed += n
	c.countCompletions(n)
	if n < 0 {
		c.readable.Signal()
	}
}

func (c *socket) Gathered(n, size int) {
	if !c.closed {
		c.s.o.Budget.gather.set(c, n, size)
	}
}

func (c *socket) Hold(on bool) {
	if c.held.Store(on); !on {
		c.readable.Signal()
	}
}

func (c *socket) End(err error) { c.end(err) }

func (c *socket) Now() core.Now { return c.s.o.Clock() }

func (c *socket) Info() Info { return c.info }
