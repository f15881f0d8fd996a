package proxy

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/gateway"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
	"trine/internal/util/panics"
)

// session is a client's connection to the broker inside this process: a Wire without a socket. Requests
// are written into it, and their answers go to who waits for them. Its lock is the Wire's.
type session struct {
	sync.Mutex
	c    *client
	info socket.Info
	conn socket.Conn
	last atomic.Int32 // the number of the last request

	out     socket.Output
	memory  []byte
	parts   [][]byte
	calls   map[int32]*request
	turning bool // the broker is at work: what it says is taken once it is done
	over    bool
	timer   *time.Timer
	tickAt  core.Time

	abandoned bool // the request that the broker is being fed
}

// Abandoned implements socket.Relay.
func (s *session) Abandoned() bool { return s.abandoned }

// errOver says that the node stops, or that the session was idle for long.
var errOver = errors.New("session is closed")

func newSession(c *client, info socket.Info) *session {
	info.ID = socket.NextID()
	s := &session{c: c, info: info, calls: map[int32]*request{}}
	s.open()
	return s
}

func (s *session) open() {
	s.Lock()
	defer s.Unlock()
	s.conn = s.c.s.gateway.Open(s)
	s.tick()
}

// Unlock implements socket.Wire. When deferred, it recovers from a panic and ends the session, which fails its
// pending requests.
func (s *session) Unlock() {
	if panics.Contained() {
		if v := recover(); v != nil {
			panics.Report(v, "protocol", Name, "client", s.c.id)
			s.out.Take(nil, nil) // it may end in the middle of a frame
			s.turning = true     // nothing is delivered anymore
			s.end()
		}
	}
	s.Mutex.Unlock()
}

// request is one request of the remoting protocol, and its answer.
type request struct {
	w      wire.Writer
	answer wire.Command
	frame  []byte // in which answer's fields lie
	opaque int32
	done   chan struct{}
	call   *serverCall      // that it belongs to, or nil
	late   func(r *request) // what becomes of an answer that nobody waits for any more; nil: nothing

	abandoned bool // see socket.Abandoned
}

var requests = sync.Pool{New: func() any { return &request{done: make(chan struct{}, 1)} }}

// keptBytes is how much memory a request keeps for the next.
const keptBytes = 64 << 10

// request opens a request.
func (s *session) request(code int) *request {
	r := requests.Get().(*request)
	r.opaque = s.last.Add(1)
	r.w.B = r.w.B[:0]
	r.w.Begin(wire.Binary, code, r.opaque, 0, "")
	r.w.B[languageAt] = s.c.language.Load().binary
	return r
}

// languageAt is where a binary header has the client's language.
const languageAt = 10

// free gives back the memory: of the answer too.
func (r *request) free() {
	if cap(r.w.B) > keptBytes {
		r.w.B = nil
	}
	if cap(r.frame) > keptBytes {
		r.frame = nil
	}
	r.late, r.call = nil, nil
	requests.Put(r)
}

// ask sends requests together and waits until all are answered. After an error they belong to the session.
func (s *session) ask(ctx context.Context, rs ...*request) error { return s.askUntil(ctx, nil, rs...) }

// askUntil is ask that ends when stop is closed, too.
func (s *session) askUntil(ctx context.Context, stop <-chan struct{}, rs ...*request) error {
	work := s.c.s.o.Work
	delayed := work != nil && work.AwaitMetadata(ctx.Done())
	call, _ := ctx.Value(callKey{}).(*serverCall)
	abandoned := delayed && call != nil && (ctx.Err() != nil || socket.ClientLeft(call.link.wire))
	for _, r := range rs {
		r.call, r.abandoned = call, abandoned
	}
	if !s.submit(rs) {
		return errOver
	}
	for i, r := range rs {
		select {
		case <-r.done:
		case <-ctx.Done():
			s.leave(rs[i:])
			return ctx.Err()
		case <-stop:
			s.leave(rs[i:])
			return errOver
		}
		if len(r.frame) == 0 {
			return errOver
		}
		if err := r.answer.Parse(r.frame); err != nil {
			return err
		}
	}
	return nil
}

// submit passes requests to the broker, and takes part in the node's work for them. It reports whether all of them will
// be answered or failed.
func (s *session) submit(rs []*request) bool {
	if work := s.c.s.o.Work; work != nil {
		work.Begin()
		defer work.End(nil)
	}
	return s.feed(rs)
}

// feed returns false if the session has ended, or if the broker has panicked.
func (s *session) feed(rs []*request) (fed bool) {
	s.Lock()
	defer s.Unlock()
	if s.over {
		return false
	}
	for _, r := range rs {
		r.w.End()
		s.calls[r.opaque] = r
		s.turning, s.abandoned = true, r.abandoned
		if err := s.conn.Feed(s.Now(), r.w.B); err != nil {
			s.end()
		}
		s.turning, s.abandoned = false, false
	}
	s.deliver()
	return true
}

// leave no longer waits for requests.
func (s *session) leave(rs []*request) {
	s.Lock()
	defer s.Unlock()
	for _, r := range rs {
		if s.calls[r.opaque] != r && r.late != nil && len(r.frame) > 0 { // it was answered just now
			go r.late(r)
		}
		if s.calls[r.opaque] == r {
			s.calls[r.opaque] = &request{late: r.late}
			if conn, ok := s.conn.(gateway.PopCanceler); ok && r.late != nil && !s.over {
				s.turning = true
				conn.CancelPop(r.opaque) // it would take messages before the requests of live consumers
				s.turning = false
			}
		}
	}
	s.deliver()
}

// deliver hands over what the broker has said: whole frames. Lock held.
func (s *session) deliver() {
	if s.turning || s.out.Len() == 0 {
		return
	}
	s.parts, s.memory = s.out.Take(s.parts[:0], s.memory)
	b := s.parts[0]
	if len(s.parts) > 1 {
		b = bytes.Join(s.parts, nil)
	}
	for len(b) > 0 {
		n, err := wire.AnswerSize(b)
		if err != nil || n == 0 || n > len(b) {
			s.c.s.o.Log.Error("failed to decode broker response for gRPC client", "front", Name, "client", s.c.id, "err", err)
			s.end()
			break
		}
		s.take(b[:n])
		b = b[n:]
	}
	s.out.Sent(s.parts)
}

// take takes one frame, whose memory is used again. Answers have the form of their requests; the broker's own
// requests have the other.
func (s *session) take(frame []byte) {
	if wire.Form(frame[4]) != wire.Binary {
		s.c.asked(bytes.Clone(frame))
		return
	}
	opaque := int32(binary.BigEndian.Uint32(frame[languageAt+3:]))
	r := s.calls[opaque]
	if r == nil {
		return
	}
	delete(s.calls, opaque)
	r.frame = append(r.frame[:0], frame...)
	if r.call != nil && r.late != nil {
		r.call.keepResponse(2 * len(frame)) // gRPC encodes another copy
	}
	if r.done != nil {
		r.done <- struct{}{}
	} else if r.late != nil {
		go r.late(r) // it makes a request
	}
}

// end ends the session. Lock held.
func (s *session) end() {
	if s.over {
		return
	}
	s.over = true
	if s.timer != nil {
		s.timer.Stop()
	}
	go s.closed() // the broker may be at work with this connection
}

// closed tells the broker, and those who wait, that the session has ended.
func (s *session) closed() {
	s.Lock()
	defer s.Unlock()
	defer s.failRequests() // even if Closed panics
	if s.conn != nil {
		s.conn.Closed(s.Now(), nil)
	}
}

// failRequests wakes the callers of all unanswered requests. The caller holds the lock.
func (s *session) failRequests() {
	for opaque, r := range s.calls {
		delete(s.calls, opaque)
		if r.done != nil {
			r.frame = r.frame[:0]
			r.done <- struct{}{}
		}
	}
}

// tick lets the broker do what is due. Lock held.
func (s *session) tick() {
	if s.over {
		return
	}
	s.tickAt, s.turning = 0, true
	next := s.conn.Tick(s.Now())
	s.turning = false
	if next != 0 {
		s.TickAt(next)
	}
	s.deliver()
}

func (s *session) timed() {
	s.Lock()
	defer s.Unlock()
	if now := s.Now().Mono; s.tickAt != 0 && now < s.tickAt && !s.over {
		s.timer.Reset(time.Duration(s.tickAt - now))
		return
	}
	s.tick()
}

// What follows is socket.Wire. Memory that a client owes is counted by its calls.

func (s *session) Out() *socket.Output { return &s.out }
func (s *session) Wake()               { s.deliver() }
func (s *session) Owe(int)             {}
func (s *session) Gathered(int, int)   {}
func (s *session) Hold(bool)           {}
func (s *session) Ready()              {}
func (s *session) End(error)           { s.end() }
func (s *session) Now() core.Now       { return s.c.s.o.Clock() }
func (s *session) Info() socket.Info   { return s.info }

func (s *session) TickAt(t core.Time) {
	if s.over || s.tickAt != 0 && s.tickAt <= t {
		return
	}
	s.tickAt = t
	d := max(time.Duration(t-s.Now().Mono), 0)
	if s.timer == nil {
		s.timer = time.AfterFunc(d, s.timed) // stopped by end
		return
	}
	s.timer.Reset(d)
}

// Parked implements remoting.Relay.
func (s *session) Parked(opaque int32) {
	if r := s.calls[opaque]; r != nil && r.call != nil {
		go r.call.park() // it takes the socket's lock
	}
}

// Refused has the node remember what the client was refused.
func (s *session) Refused(r events.Refusal) {
	r.User = s.c.user
	s.c.s.o.Events.Refuse(r.Event(Name, s.info.Remote.String()))
}

// AuditLog implements socket.Audited.
func (s *session) AuditLog() (*audit.Log, string) { return s.c.s.o.Events.Audit(), Name }

// Principal says who the client is. Its login was checked by each call.
func (s *session) Principal() (auth.Principal, error) { return s.c.principal(s.info) }

// say hands the broker a frame that wants no answer.
func (s *session) say(frame []byte) {
	s.Lock()
	defer s.Unlock()
	if s.over {
		return
	}
	s.turning = true
	err := s.conn.Feed(s.Now(), frame)
	s.turning = false
	if err != nil {
		s.end()
	}
	s.deliver()
}
