package remoting

import (
	"bytes"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/wire"
)

// idleMax is how long a connection may be silent in both directions.
const idleMax = 120 * core.Second

// Server is who serves a connection's requests. It is called with the Wire's lock held.
type Server interface {
	// Serve takes the present request, Conn.Cmd, and answers it now or later.
	Serve(now core.Now)
	// EndTurn hands over what the requests of a turn have asked for.
	EndTurn(now core.Now)
}

// Conn is one client's connection. All its state is guarded by its Wire's lock.
type Conn struct {
	W     socket.Wire
	Local wire.Host // what messages name as their broker's address: at first where the client dialled
	Peer  wire.Host
	Cmd   wire.Command // the request that is being served; its bytes are the socket's

	Again bool      // it is served again, after AfterSync
	Held  core.Time // or after Hold: till then it may be held; 0: it comes first
	May   bool      // who sent it may: kept where it is served again
	Open  int       // requests without an answer yet
	Gone  bool      // the connection ended

	Stranger bool  // its client has yet to prove who it is
	Language uint8 // the client's language in its last heartbeat; see wire.Languages

	Answered func(code int, took core.Time) // is told of each answer; nil: nobody is
	short    bool                           // it is not read because memory is short

	server Server
	sync   func(done func(error))
	in     []byte // the beginning of a frame
	frame  []byte // the one being served
	owed   int    // for it, until it is answered
	out    wire.Writer
	heard  core.Time // when it last was fed
	user   string    // of the last request: a copy, for answers that come later
	part   part      // of the frame that is arriving
	opaque int32     // of the last request of ours
	later  []later
	waits  map[int32]func(*wire.Command)
	audits auditState
}

// later is something to do at a time.
type later struct {
	at core.Time
	do func(now core.Now)
}

// Begin makes c the connection of w. sync calls done once this node's copy of the
// catalog has all that was agreed before.
func (c *Conn) Begin(w socket.Wire, s Server, sync func(done func(error))) {
	info := w.Info()
	c.W, c.server, c.sync = w, s, sync
	c.Local, c.Peer, c.heard = hostOf(info.Local), hostOf(info.Remote), w.Now().Mono
}

// Feed takes bytes off the socket. An error says what is wrong with a frame: the
// connection cannot go on.
func (c *Conn) Feed(now core.Now, b []byte) error {
	c.heard = now.Mono
	defer c.server.EndTurn(now)
	return c.frames(now, b)
}

// frames dispatches whole frames and keeps what is left.
func (c *Conn) frames(now core.Now, b []byte) error {
	defer func() { c.W.Gathered(cap(c.in), c.part.size) }()
	b = c.part.pass(b)
	for len(b) > 0 {
		frame, rest, err := c.cut(b)
		if err != nil || frame == nil {
			return err
		}
		c.May, c.audits.current = false, nil
		if err := c.dispatch(now, frame); err != nil {
			return err
		}
		b = rest
	}
	return nil
}

// inKeepMax is the most memory that is kept between frames that came in pieces.
const inKeepMax = 64 << 10

// cut gives the next frame, which is valid until the next call, and what stands behind it;
// nil where its end has not arrived. What came of it is kept then, in memory that grows with
// that and not with the length that the frame declares.
func (c *Conn) cut(b []byte) (frame, rest []byte, err error) {
	if len(c.in) == 0 {
		size, err := wire.FrameSize(b)
		if err != nil {
			return nil, nil, err
		}
		if size > 0 && size <= min(len(b), inKeepMax) {
			return b[:size], b[size:], nil
		}
	}
	for size := wire.FrameBytesMin; ; {
		n := min(max(size-len(c.in), 0), len(b))
		if has := len(c.in) + n; has > cap(c.in) {
			c.in = append(record.UnclearedBuffer(min(size, 4*has)), c.in...)
		}
		c.in, b = socket.AppendInput(c.in, b[:n]), b[n:]
		if len(c.in) < size {
			return nil, nil, c.partly(size)
		}
		if size, err = wire.FrameSize(c.in); err != nil {
			return nil, nil, err
		}
		if size == len(c.in) {
			break
		}
	}
	c.part = part{}
	frame, c.in = c.in, c.in[:0]
	if cap(c.in) > inKeepMax {
		c.in = nil
	}
	return frame, b, nil
}

// ReceiveBuffer implements socket.Receiver.
func (c *Conn) ReceiveBuffer() (spare []byte) {
	if !c.Stranger {
		c.in, spare = socket.GrowInput(c.W, c.in, c.part.size)
	}
	return spare
}

func (c *Conn) dispatch(now core.Now, frame []byte) error {
	c.frame = frame
	if len(frame) > inKeepMax {
		defer func() { c.frame, c.Cmd = nil, wire.Command{} }() // with the memory of its fields
	}
	if err := c.Cmd.Parse(frame); err != nil {
		return err
	}
	if c.Cmd.IsAnswer() {
		if done := c.waits[c.Cmd.Opaque]; done != nil {
			delete(c.waits, c.Cmd.Opaque)
			done(&c.Cmd)
		}
		return nil
	}
	if user := c.Cmd.Get(accessKey); string(user) != c.user {
		c.user = string(user)
	}
	if again := c.Again || c.Held != 0; !again {
		c.owed = 0
		if !c.Cmd.IsOneway() {
			c.Open++
			c.owed = len(frame)
			c.W.Owe(c.owed)
		}
	}
	c.server.Serve(now)
	if !c.Stranger {
		c.W.Ready()
	}
	return nil
}

// FrameBytes is the size of the present request.
func (c *Conn) FrameBytes() int { return len(c.frame) }

// Lasts says whether the present request's bytes stay as they are once it was served: those of a
// large one are nobody else's.
func (c *Conn) Lasts() bool { return len(c.frame) > inKeepMax }

// AfterSync handles the current request again once this node's metadata is up to date. It returns false if this is
// already the second attempt, in which case a missing object does not exist.
func (c *Conn) AfterSync() bool {
	if c.Again {
		return false
	}
	c.ServeAfter(c.sync)
	return true
}

// ServeAfter serves the present request again when wait is done. What wait finds
// wrong answers it.
func (c *Conn) ServeAfter(wait func(done func(error))) {
	frame, a, may, unasked := bytes.Clone(c.frame), c.Ask(), c.May, c.unasked()
	c.W.Owe(unasked)
	wait(func(err error) {
		c.Locked(func(now core.Now) {
			c.W.Owe(-unasked)
			if err != nil {
				code := CodeOf(err)
				if code == wire.SystemError {
					code = wire.ServiceNotAvailable
				}
				c.FailTo(a, code, err.Error())
				return
			}
			c.Again, c.May, c.owed, c.audits.current = true, may, a.owed, a.audit
			_ = c.dispatch(now, frame) // it was parsed before
			c.Again = false
			c.server.EndTurn(now)
		})
	})
}

// unasked is what is owed for the present request as long as it is kept, where nothing is owed
// until its answer: it wants none.
func (c *Conn) unasked() int {
	if c.Cmd.IsOneway() {
		return len(c.frame)
	}
	return 0
}

// holdEvery is how often a held request is tried.
const holdEvery = 100 * core.Millisecond

// Hold serves the present request again a little later, with Held set: for most in all.
func (c *Conn) Hold(now core.Now, most core.Time) {
	frame, a, may, unasked := bytes.Clone(c.frame), c.Ask(), c.May, c.unasked()
	c.W.Owe(unasked)
	until := c.Held
	if until == 0 {
		until = now.Mono + most
	}
	c.At(now.Mono+holdEvery, func(now core.Now) {
		c.W.Owe(-unasked)
		c.Held, c.May, c.owed, c.audits.current = until, may, a.owed, a.audit
		_ = c.dispatch(now, frame) // it was parsed before
		c.Held = 0
	})
}

// Over says that the connection has ended: nothing of it is kept or done any more.
func (c *Conn) Over() {
	c.Gone, c.in, c.later = true, nil, nil
	c.abandonAudits()
}

// Locked runs do from the node's loop, unless the connection is gone.
func (c *Conn) Locked(do func(now core.Now)) {
	c.W.Lock()
	defer c.W.Unlock()
	if !c.Gone {
		do(c.W.Now())
		c.W.Wake()
	}
}

// At asks for do at a time. Lock held.
func (c *Conn) At(t core.Time, do func(now core.Now)) {
	c.later = append(c.later, later{t, do})
	c.W.TickAt(t)
}

// Tick does what is due, and says when it wants to be called next; 0: it ended.
func (c *Conn) Tick(now core.Now) core.Time {
	due := c.later
	c.later = nil
	for _, l := range due {
		if l.at <= now.Mono {
			l.do(now)
		} else {
			c.later = append(c.later, l)
		}
	}
	c.server.EndTurn(now)
	if c.short {
		c.heard = now.Mono // it cannot be heard
	}
	next := c.heard + idleMax
	if next <= now.Mono {
		c.W.End(nil)
		return 0
	}
	for _, l := range c.later {
		next = min(next, l.at)
	}
	if due := c.refuseLate(now.Mono); due != 0 {
		next = min(next, due)
	}
	return next
}
