package kafka

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/audit"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/sasl"
	"trine/internal/protocol/kafka/wire"
	"trine/internal/service/auth"
	"trine/internal/util/memory"
)

const (
	// frameFirst is the least memory that a frame in pieces begins with, and frameStep what it gets
	// next, so that a client cannot reserve much memory by announcing a size.
	// frameStep holds a request with a batch of the default maximum size.
	frameFirst = 64 << 10
	frameStep  = 1<<20 + frameFirst
	// frameMin is the shortest request: key, version and correlation id.
	frameMin = 8
	// plainBytesMax bounds requests other than Produce: read, they take many times
	// their bytes.
	plainBytesMax = 8 << 20
	// waitingMax bounds the requests of one connection that have not begun.
	waitingMax = 1000
)

// Conn is one client's connection. All of its methods are called with the Wire's
// lock held; outcomes come in through later, which takes it.
type Conn struct {
	f    *Front
	w    socket.Wire
	host string // by which the client knows this node

	listener string // the one that it came to, as core.NodeInfo.Addresses names it
	referred bool   // it was accepted during a suspension: see referral.go

	head  [4]byte // of the frame that is being read: its length
	headN int
	frame []byte // its bytes so far
	size  int

	waiting []*request  // not begun
	pending []*request  // begun, in order; the first is answered first
	fewWait [4]*request // where waiting and pending lie while there are few
	fewPend [8]*request
	held    bool // the last to begin has not said yet what it appends: none may follow
	moving  bool // advance is running
	closed  bool
	shut    bool   // the node stops
	served  bool   // something but ApiVersions and a login was answered
	scratch []byte // where Fetch's answers are put together

	response memory.Reservation // see fetch_memory.go

	needsQuorum bool // the client has used a replicated partition or a coordinator: see redirect.go
	redirected  bool // Redirect has closed the connection
	syncing     int  // calls of certain that wait
	failover    failoverState

	client   string // its id, as it said last
	software string
	group    string // that it joined last
	shares   bool   // it has fetched for a share group
	session  *sasl.Session
	failed   bool      // to log in, or came too soon: the connection is about to end
	muted    core.Time // until when nothing more begins: the client has used too much

	unaudited []auditedChange // of the administrative request in progress
	effects   *audit.Effects  // of that request
}

// request is one request, from its bytes to its answer.
type request struct {
	c       *Conn
	api     *api
	key     kmsg.Key
	version int16
	corr    int32
	client  string // aliases the frame
	body    []byte // behind the header
	size    int

	flexible bool
	done     bool
	silent   bool // there is no answer
	response answer
	amend    func(kmsg.Response) // puts in what the client may not do; or nil
	denied   []auth.Need         // permissions that the client lacked; not set for Produce and Fetch
	began    core.Time           // when its last byte came
	failed   bool                // it was refused, or part of it: of those that carry messages
	spent    core.Time           // on it, measured where quotas are
	wait     core.Time           // the client shall wait so long after the answer
}

// answer is what a request is answered with: a kmsg.Response, or Produce's or
// Fetch's own.
type answer interface{ AppendTo(b []byte) []byte }

// sharer is an answer parts of which are sent without being copied.
type sharer interface {
	share(o *socket.Output, header []byte)
}

func newConn(f *Front, w socket.Wire) *Conn {
	c := &Conn{f: f, w: w, session: sasl.NewSession(f.cfg.Gate, w.Info(), f.cfg.LoginMax, f.cfg.Principals)}
	if a := w.Info().Local; a != nil {
		if host, _, err := net.SplitHostPort(a.String()); err == nil {
			c.host = host
		}
	}
	c.admit()
	return c
}

// Feed takes bytes that arrived. What they complete begins, whatever else began to arrive
// with them: the rest of that may not be read before this is answered.
func (c *Conn) Feed(now core.Now, b []byte) error {
	err := c.cut(now.Mono, b)
	c.w.Gathered(cap(c.frame), c.size)
	if err == nil {
		c.advance()
	}
	return err
}

// cut takes the requests out of the bytes.
func (c *Conn) cut(now core.Time, b []byte) error {
	for len(b) > 0 && !c.shut && !c.failed {
		if c.headN < len(c.head) {
			n := copy(c.head[c.headN:], b)
			c.headN, b = c.headN+n, b[n:]
			if c.headN < len(c.head) {
				return nil
			}
			size := int32(binary.BigEndian.Uint32(c.head[:]))
			if least, most := c.session.Sizes(frameMin, c.f.cfg.RequestBytesMax); size < least || int(size) > most {
				return c.fault("read frame", "request size %d is outside the allowed range of %d to %d bytes", size, least, most)
			}
			c.size = int(size)
			continue
		}
		if c.frame == nil && len(b) >= c.size { // the usual case, and memory is not cleared for it
			frame := bytes.Clone(b[:c.size])
			b, c.headN = b[c.size:], 0
			if err := c.take(now, frame); err != nil {
				return err
			}
			continue
		}
		if c.frame == nil {
			c.frame = record.UnclearedBuffer(min(c.size, max(frameFirst, 2*len(b))))
		}
		n := min(len(b), c.size-len(c.frame))
		if free := cap(c.frame) - len(c.frame); free < n {
			c.growFrame(n)
		}
		rest := c.frame[len(c.frame) : len(c.frame)+n]
		if &rest[0] != &b[0] { // not read into ReceiveBuffer
			copy(rest, b)
		}
		c.frame, b = c.frame[:len(c.frame)+n], b[n:]
		if len(c.frame) < c.size {
			return nil
		}
		frame := c.frame
		c.frame, c.headN = nil, 0
		if err := c.take(now, frame); err != nil {
			return err
		}
	}
	return nil
}

// growFrame makes room for at least n more bytes of the frame.
func (c *Conn) growFrame(n int) {
	c.frame = record.AppendBytes(record.UnclearedBuffer(min(c.size, max(frameStep, 2*cap(c.frame)+n))), c.frame)
}

// ReceiveBuffer implements socket.Receiver. A frame with more memory than frameFirst is counted in the node's budget,
// which has admitted it by the time of this call.
func (c *Conn) ReceiveBuffer() []byte {
	if cap(c.frame) <= frameFirst {
		return nil
	}
	if cap(c.frame) < min(c.size, frameStep) || len(c.frame) == cap(c.frame) {
		c.growFrame(0)
		c.w.Gathered(cap(c.frame), c.size)
	}
	return c.frame[len(c.frame):cap(c.frame)]
}

// fault gives the error that ends the connection, and tells the operator.
func (c *Conn) fault(op, detail string, args ...any) error {
	err := &core.Error{Op: op, Name: c.remote(), Kind: core.Invalid, Detail: fmt.Sprintf(detail, args...)}
	c.f.log.Warn("closing connection after invalid request", "err", err)
	c.misunderstood(err)
	return err
}

// remote returns the client's address for use in messages.
func (c *Conn) remote() string {
	if a := c.w.Info().Remote; a != nil {
		return a.String()
	}
	return "unknown client"
}

// take queues a whole request.
func (c *Conn) take(now core.Time, frame []byte) error {
	if c.session.Bare() {
		return c.bareToken(frame)
	}
	r := &request{c: c, size: len(frame), began: now}
	r.key = kmsg.Key(binary.BigEndian.Uint16(frame))
	r.version = int16(binary.BigEndian.Uint16(frame[2:]))
	r.corr = int32(binary.BigEndian.Uint32(frame[4:]))
	if r.api = c.f.api(r.key); r.api == nil {
		return c.fault("read request", "unsupported API key %d (version %d)", r.key, r.version)
	}
	if v := r.version; v < r.api.servedMin || v > r.api.max {
		if r.key != kmsg.ApiVersions {
			return c.fault("read request", "%s version %d is not supported", r.key.Name(), v)
		}
		r.response = apiVersions(c.f, 0, errcode.UnsupportedVersion)
		r.version = 0
	}
	if r.key != kmsg.Produce && r.size > plainBytesMax {
		return c.fault("read request", "%s request of %d bytes exceeds the limit of %d", r.key.Name(), r.size, plainBytesMax)
	}
	if r.response == nil {
		body, err := r.readHeader(frame)
		if err != nil {
			return c.fault("read request", "%s, version %d: malformed header", r.key.Name(), r.version)
		}
		r.body = body
	}
	if len(c.waiting) >= waitingMax {
		return c.fault("read request", "too many pending requests (%d)", len(c.waiting))
	}
	if r.client != c.client {
		c.client = strings.Clone(r.client)
	}
	if c.session.Admitted() {
		c.w.Ready()
	}
	c.needsQuorum = c.needsQuorum || needsCoordinator(r.key)
	c.w.Owe(r.size)
	c.waiting = append(c.waiting, r)
	return nil
}

// readHeader reads what stands between the correlation id and the body.
func (r *request) readHeader(frame []byte) ([]byte, error) {
	in := wire.Reader{Reader: kbin.Reader{Src: frame[frameMin:]}}
	if client := in.UnsafeNullableString(); client != nil {
		r.client = *client
	}
	r.flexible = r.version >= r.api.flexible
	in.Flexible = r.flexible
	in.Tags(nil)
	return in.Src, in.Complete()
}

// advance begins the requests that may begin, and sends the answers that may leave.
func (c *Conn) advance() {
	if c.moving {
		return
	}
	c.moving = true
	for !c.closed {
		for len(c.pending) > 0 && c.pending[0].done {
			r := c.pending[0]
			c.pending[0] = nil
			c.pending = c.pending[1:]
			r.send()
		}
		if len(c.waiting) == 0 || c.held || c.muted != 0 {
			break
		}
		r := c.waiting[0]
		if len(c.pending) > 0 && !(r.key == kmsg.Produce && c.pending[len(c.pending)-1].key == kmsg.Produce) {
			break
		}
		if (r.key == kmsg.Fetch || r.key == kmsg.ShareFetch) && socket.Backlogged(c.w) {
			break
		}
		c.waiting[0] = nil
		c.waiting = c.waiting[1:]
		c.pending = append(c.pending, r)
		if r.response != nil {
			r.done = true
			continue
		}
		if err := c.run(r); err != nil {
			c.w.End(err)
			break
		}
	}
	if len(c.pending) == 0 {
		c.pending = c.fewPend[:0]
	}
	c.endIfIdle()
	if len(c.waiting) == 0 {
		c.waiting = c.fewWait[:0]
	}
	c.moving = false
}

// reply finishes a request. Lock held.
func (r *request) reply(a answer) {
	core.Assert(!r.done, "request answered twice")
	if r.amend != nil {
		r.amend(a.(kmsg.Response))
	}
	r.c.finishAudit(a)
	r.done, r.response = true, a
	r.c.advance()
}

// later runs do under the lock, from the node's loop, unless the connection is over.
func (c *Conn) later(do func()) {
	c.w.Lock()
	defer c.w.Unlock()
	if c.closed {
		return
	}
	do()
	c.w.Wake()
}

// observeResponse is nil except in tests, which check the error codes of every response.
var observeResponse func(*request)

// send writes a request's answer. It is the first that is pending.
func (r *request) send() {
	c := r.c
	c.w.Owe(-r.size)
	c.served = c.served || r.key != kmsg.ApiVersions && r.key != kmsg.SASLHandshake &&
		r.key != kmsg.SASLAuthenticate
	r.remember()
	if observeResponse != nil {
		observeResponse(r)
	}
	c.charge(r)
	c.f.cfg.Traffic.Answered(c.w.Now().Mono-r.began, r.failed)
	if r.silent {
		return
	}
	o := c.w.Out()
	var head [9]byte
	n := 8
	binary.BigEndian.PutUint32(head[4:], uint32(r.corr))
	if r.flexible && r.key != kmsg.ApiVersions {
		n++ // no tags
	}
	if s, ok := r.response.(sharer); ok {
		s.share(o, head[:n])
		o.Attach(&c.response)
		return
	}
	start := len(o.B)
	o.B = append(o.B, head[:n]...)
	o.B = r.response.AppendTo(o.B)
	binary.BigEndian.PutUint32(o.B[start:], uint32(len(o.B)-start-4))
}

// Tick is not needed: waits are the core's.
func (c *Conn) Tick(core.Now) core.Time { return 0 }

// Drained begins a fetch that has waited for the previous response, or ends a connection that was shut and could not be reset yet.
func (c *Conn) Drained(core.Now) { c.advance() }

// Shut ends the connection; clients look for another node by themselves. What was
// handed to the core is answered first, so that no producer must send it twice.
func (c *Conn) Shut(core.Now) {
	c.shut = true
	c.waiting = nil
	c.endIfIdle()
}

// endIfIdle ends a connection that is to end once no batch of it is on its way. One that has
// served nothing yet is reset: clients take an end in order for a listener that wants TLS or
// a login, and tell their users.
func (c *Conn) endIfIdle() {
	if !c.shut || len(c.pending) > 0 && c.pending[0].key == kmsg.Produce {
		return
	}
	if w, ok := c.w.(socket.Cutter); ok && !c.served {
		w.Cut()
		return
	}
	c.w.End(nil)
}

// Closed is the last call.
func (c *Conn) Closed(_ core.Now, err error) {
	c.closed = true
	c.f.failovers.unregister(c)
	c.response.Release()
	c.finishAudit(nil)
	if c.shares {
		if c.shut || c.redirected {
			c.f.shares.Exempt(c)
		}
		c.f.shares.Closed(c)
	}
	c.waiting, c.pending, c.frame, c.scratch = nil, nil, nil, nil
}

// certain calls then, at once where sure, else once this node's catalog has all
// that was agreed when it was called: only then may a client be told that
// something is not there. then gets the error that prevents it, under the lock.
func (c *Conn) certain(sure bool, then func(err error)) {
	if sure {
		then(nil)
		return
	}
	c.syncing++
	c.f.core.Cluster().SyncFor(0, func(err error) {
		c.later(func() {
			c.syncing--
			then(err)
		})
	})
}
