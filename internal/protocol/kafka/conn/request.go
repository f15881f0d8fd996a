package conn

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/acl"
	"trine/internal/service/auth"
	"trine/internal/util/memory"
)

// Request is a handler's view of one request. Its methods require the connection's lock, except for those that take it:
// Resume, TryResume, ResumeAfter and Protect.
type Request struct {
	Key      kmsg.Key
	Version  int16
	Flexible bool
	ClientID string // aliases the frame, so clone it to keep it
	Size     int
	Received core.Time // when its last byte arrived

	// The handler may set these before it replies.
	Failed bool // it counts as a failed request in the metrics
	Silent bool // the response is not sent

	conn          *Conn
	api           *API
	correlationID int32
	body          []byte
	done          bool
	response      Response
	amend         acl.Amend   // may be nil
	denied        []auth.Need // see Denied
	handlerTime   core.Time   // measured only if there are quotas
	throttle      core.Time   // see ChargeMutations
}

// Response is a kmsg.Response, or one with its own encoding. The latter must also have these methods:
//
//	SetThrottle(ms int32)
//	Refusal() report.Refusal
type Response interface {
	AppendTo(b []byte) []byte
}

// RecordsResponse is a response with record batches, which are sent without being copied.
type RecordsResponse interface {
	Response
	// WriteTo writes the header, whose first four bytes it replaces with the size, and then the response.
	WriteTo(out *socket.Output, header []byte)
	// RecordBytes returns the size of the batches.
	RecordBytes() int
}

// TakeBody returns the bytes after the header. The request no longer refers to them afterward.
func (r *Request) TakeBody() []byte {
	body := r.body
	r.body = nil
	return body
}

// Client returns the client that has sent the request.
func (r *Request) Client() Client { return Client{r.conn} }

// Now returns the current time.
func (r *Request) Now() core.Now { return r.conn.w.Now() }

// Reply finishes the request. The response is sent once all earlier ones have been.
func (r *Request) Reply(response Response) {
	core.Assert(!r.done, "request answered twice")
	if r.amend != nil {
		r.amend(response.(kmsg.Response))
	}
	r.conn.finishAudit(response)
	r.done, r.response = true, response
	r.conn.advance()
}

// Resume takes the connection's lock and calls do, unless the connection is closed. The caller must not hold the lock.
func (r *Request) Resume(do func()) { r.conn.resume(do) }

// TryResume is like Resume, and reports whether it has called do.
func (r *Request) TryResume(do func()) bool { return r.conn.resume(do) }

// ResumeAfter calls Resume after a delay. The caller may hold the lock.
func (r *Request) ResumeAfter(delay core.Time, do func()) { r.conn.resumeAt(r.Now().Mono+delay, do) }

// Protect calls do, and closes the connection if it panics. Use it for a request's work on another goroutine.
func (r *Request) Protect(do func()) {
	defer socket.CloseOnPanic(r.conn.w)
	do()
}

// SyncMetadata calls then, with the lock held, once this node has all changes of the cluster metadata that were committed
// before the call. syncErr is the error that has prevented that. If known is set, because this node knows everything that
// the request names, it calls then at once.
func (r *Request) SyncMetadata(known bool, then func(syncErr error)) {
	if known {
		then(nil)
		return
	}
	c := r.conn
	c.syncing++
	c.server.node.Cluster().SyncFor(0, func(err error) {
		c.resume(func() {
			c.syncing--
			then(err)
		})
	})
}

// Update runs a metadata transaction, and calls done. Both functions run with the lock held. A conflict repeats the plan,
// because clients expect none: Kafka's controller applies one change at a time.
func (r *Request) Update(plan func(*front.Tx) error, done func(error)) {
	front.UpdateIn(r.conn.server.node.Cluster(), front.Through(r.Resume), plan, func(_ core.Revision, err error) { done(err) })
}

// BlockNext sets whether the connection's next Produce request must wait for this one.
func (r *Request) BlockNext(blocked bool) { r.conn.blocked = blocked }

// Pause is like BlockNext, but also stops reading from the connection. Use it for a wait that may be long.
func (r *Request) Pause(paused bool) {
	r.conn.blocked = paused
	r.conn.w.Hold(paused || r.conn.mutedUntil != 0)
}

// StartNext starts the next Produce request, if this one has blocked it before.
func (r *Request) StartNext() { r.conn.advance() }

// AddUnanswered counts bytes that the client has sent, and that are not yet processed. A connection with too many is not
// read. A negative n removes them again.
func (r *Request) AddUnanswered(n int) { r.conn.w.Owe(n) }

// Close closes the connection instead of replying.
func (r *Request) Close() { r.conn.w.End(nil) }

// CloseInvalid closes the connection, and tells the operator why the request is invalid.
func (r *Request) CloseInvalid(format string, args ...any) {
	r.conn.w.End(r.conn.invalid("read request", format, args...))
}

// Scratch returns a buffer in which a RecordsResponse can be encoded. The connection keeps it for the next one.
func (r *Request) Scratch() *[]byte { return &r.conn.scratch }

// Reservation returns the memory that is reserved for the records of the response. It is released when they have been
// sent, or when the connection is closed.
func (r *Request) Reservation() *memory.Reservation { return &r.conn.response }

// Countdown calls a function when all parts of a request have finished. It counts its creator as one part, so the creator
// calls Done after it has started the others. The connection's lock guards it.
type Countdown struct {
	left int
	then func()
}

// NewCountdown returns a countdown that calls then.
func NewCountdown(then func()) *Countdown { return &Countdown{1, then} }

// ReplyAfter returns a countdown that replies with a response, which its parts fill in.
func (r *Request) ReplyAfter(response Response) *Countdown {
	return NewCountdown(func() { r.Reply(response) })
}

// Add counts n more parts.
func (c *Countdown) Add(n int) { c.left += n }

// Done finishes one part.
func (c *Countdown) Done() {
	if c.left--; c.left == 0 {
		c.then()
	}
}
