package conn

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/report"
	"trine/internal/protocol/kafka/sasl"
	"trine/internal/util/memory"
)

// Conn is one client's connection. It implements socket.Conn, whose methods are called with the Wire's lock held.
type Conn struct {
	server    *Server
	w         socket.Wire
	listener  string // its name in core.NodeInfo.Addresses
	localHost string // the address by which the client knows this node
	session   *sasl.Session
	frames    framer

	waiting    []*Request // not started
	pending    []*Request // started, in the order of their responses
	waitingBuf [4]*Request
	pendingBuf [8]*Request
	blocked    bool      // see Request.BlockNext
	advancing  bool      // advance is running
	mutedUntil core.Time // the end of a throttle, before which no request starts; 0 if there is none
	syncing    int       // the calls of SyncMetadata that are waiting
	served     bool      // a request other than ApiVersions or a login has been answered
	rejected   bool      // its login has failed, or it has exceeded the connection rate; it is about to be closed
	stopping   bool      // the node closes it once its batches have been answered
	closed     bool
	onClose    func(byBroker bool)
	uncount    func() // set once the connection counts toward the limit of its user

	scratch  []byte             // see Request.Scratch
	response memory.Reservation // for the records of the one fetch in progress

	referred    bool // it was accepted while the cluster was not the primary
	needsQuorum bool // the client has used a replicated partition or a coordinator; see redirect.go
	redirected  bool
	failover    failoverState

	clientID string // of the last request
	software string // from ApiVersions
	group    string // the last one that the client has joined

	changes []report.Change // of the administrative request in progress
	effects *audit.Effects  // of that request
}

// Feed implements socket.Conn. It starts the complete requests even if a partial one follows them, because the client may
// send the rest only after their responses.
func (c *Conn) Feed(now core.Now, b []byte) error {
	err := c.readFrames(now.Mono, b)
	c.w.Gathered(cap(c.frames.partial), c.frames.size)
	if err == nil {
		c.advance()
	}
	return err
}

// advance sends the responses that are ready, and starts the requests whose turn has come.
func (c *Conn) advance() {
	if c.advancing {
		return
	}
	c.advancing = true
	for !c.closed {
		for len(c.pending) > 0 && c.pending[0].done {
			r := c.pending[0]
			c.pending[0] = nil
			c.pending = c.pending[1:]
			c.send(r)
		}
		if len(c.waiting) == 0 || !c.mayStart(c.waiting[0]) {
			break
		}
		r := c.waiting[0]
		c.waiting[0] = nil
		c.waiting = c.waiting[1:]
		c.pending = append(c.pending, r)
		if r.response != nil { // its version is unsupported
			r.done = true
			continue
		}
		if err := c.start(r); err != nil {
			c.w.End(err)
			break
		}
	}
	if len(c.pending) == 0 {
		c.pending = c.pendingBuf[:0]
	}
	c.closeIfIdle()
	if len(c.waiting) == 0 {
		c.waiting = c.waitingBuf[:0]
	}
	c.advancing = false
}

func (c *Conn) mayStart(r *Request) bool {
	switch {
	case c.blocked || c.mutedUntil != 0:
		return false
	case len(c.pending) > 0:
		return r.Key == kmsg.Produce && c.pending[len(c.pending)-1].Key == kmsg.Produce
	}
	return r.Key != kmsg.Fetch && r.Key != kmsg.ShareFetch || !socket.Backlogged(c.w)
}

// start passes a request to its handler. An error closes the connection.
func (c *Conn) start(r *Request) error {
	if reason := c.session.Untimely(r.Key, c.w.Now().Mono); reason != "" {
		err := &core.Error{Op: r.Key.Name(), Name: c.remote(), Kind: core.Denied, Detail: reason}
		c.server.node.Log.Warn("closing unauthenticated connection", "err", err)
		c.recordRejection(err)
		return err
	}
	if c.Refers() && r.api.Flags&Bootstrap == 0 {
		r.TurnAway()
		return nil
	}
	if r.api.Flags&RunIfAbandoned == 0 && socket.Abandoned(c.w, socket.Awaited) {
		r.Silent = true
		r.Reply(nil)
		return nil
	}
	var err error
	if c.server.cfg.Quotas.Some() {
		began := c.w.Now().Mono
		err = r.api.serve(r)
		r.handlerTime = c.w.Now().Mono - began
	} else {
		err = r.api.serve(r)
	}
	if err != nil {
		return c.invalid("read request", "%s, version %d: %v", r.Key.Name(), r.Version, err)
	}
	return nil
}

// ObserveResponse is nil except in tests, which check the error codes of every response.
var ObserveResponse func(*Request, Response)

// send writes the response to the first pending request.
func (c *Conn) send(r *Request) {
	c.w.Owe(-r.Size)
	c.served = c.served || r.Key != kmsg.ApiVersions && r.Key != kmsg.SASLHandshake && r.Key != kmsg.SASLAuthenticate
	r.recordFirstRefusal()
	if ObserveResponse != nil {
		ObserveResponse(r, r.response)
	}
	c.throttle(r)
	c.server.node.Traffic.Answered(c.w.Now().Mono-r.Received, r.Failed)
	if r.Silent {
		return
	}
	out := c.w.Out()
	var header [9]byte // the size, the correlation ID, and an empty list of tagged fields
	n := 8
	binary.BigEndian.PutUint32(header[4:], uint32(r.correlationID))
	if r.Flexible && r.Key != kmsg.ApiVersions {
		n++
	}
	if records, ok := r.response.(RecordsResponse); ok {
		records.WriteTo(out, header[:n])
		out.Attach(&c.response)
		return
	}
	start := len(out.B)
	encoded := r.response.AppendTo(append(out.B, header[:n]...))
	if encoded == nil { // for example, if an error message repeats a long name
		c.server.node.Log.Warn("closing connection after failing to encode a response", "client", c.remote(), "request", r.Key.Name(),
			"err", errLongString)
		r.TurnAway()
		return
	}
	out.B = encoded
	binary.BigEndian.PutUint32(out.B[start:], uint32(len(out.B)-start-4))
}

// resume calls do with the lock held, and reports true, unless the connection is closed.
func (c *Conn) resume(do func()) bool {
	c.w.Lock()
	defer c.w.Unlock()
	if c.closed {
		return false
	}
	do()
	c.w.Wake()
	return true
}

func (c *Conn) resumeAt(at core.Time, do func()) { c.server.node.Later(at, func() { c.resume(do) }) }

// Tick implements socket.Conn. A connection has no timers of its own.
func (c *Conn) Tick(core.Now) core.Time { return 0 }

// Drained implements socket.Conn. It starts a fetch that has waited for the previous response, or closes a connection
// that could not be reset yet.
func (c *Conn) Drained(core.Now) { c.advance() }

// Shut implements socket.Conn. It first answers the batches that the core has, so that no producer must send them twice.
// Clients find another node by themselves.
func (c *Conn) Shut(core.Now) {
	c.stopping = true
	c.waiting = nil
	c.closeIfIdle()
}

// closeIfIdle completes Shut. A connection that has served nothing is reset, because clients take an orderly close for a
// listener that requires TLS or a login, and report that to their users.
func (c *Conn) closeIfIdle() {
	if !c.stopping || len(c.pending) > 0 && c.pending[0].Key == kmsg.Produce {
		return
	}
	if w, ok := c.w.(socket.Cutter); ok && !c.served {
		w.Cut()
		return
	}
	c.w.End(nil)
}

// Closed implements socket.Conn.
func (c *Conn) Closed(core.Now, error) {
	c.closed = true
	if c.uncount != nil {
		c.uncount()
	}
	c.server.notified.remove(c)
	c.response.Release()
	c.finishAudit(nil)
	if c.onClose != nil {
		c.onClose(c.stopping || c.redirected)
	}
	c.waiting, c.pending, c.frames.partial, c.scratch = nil, nil, nil, nil
}

// Tell describes the client to operators.
func (c *Conn) Tell(client *socket.Client) {
	client.Name, client.User, client.Software, client.Group = c.clientID, c.session.Who.User, c.software, c.group
	client.OAuth, client.AuthBackend = c.session.Who.Token != nil, c.session.Who.Authority()
	client.Paused = client.Paused || c.mutedUntil != 0
}

// invalid records an invalid request, and returns the error that closes the connection.
func (c *Conn) invalid(op, format string, args ...any) error {
	err := &core.Error{Op: op, Name: c.remote(), Kind: core.Invalid, Detail: fmt.Sprintf(format, args...)}
	c.server.node.Log.Warn("closing connection after invalid request", "err", err)
	c.recordRejection(err)
	return err
}

// remote returns the client's address for use in messages.
func (c *Conn) remote() string {
	if a := c.w.Info().Remote; a != nil {
		return a.String()
	}
	return "unknown client"
}
