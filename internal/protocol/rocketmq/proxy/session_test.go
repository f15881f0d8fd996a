package proxy

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/wire"
)

// scriptedConn stands for the broker behind a session. It records the calls, and answers only when a test says so.
type scriptedConn struct {
	socket.Conn
	t      *testing.T
	s      *session
	calls  []string
	during func() error // runs in Feed and Tick
	next   core.Time    // the result of the next Tick

	delayed bool // the result of AwaitMetadata
}

func (c *scriptedConn) Feed(core.Now, []byte) error {
	c.calls = append(c.calls, "feed")
	return c.during()
}

func (c *scriptedConn) Tick(now core.Now) (next core.Time) {
	c.calls = append(c.calls, "tick "+time.Duration(now.Mono).String())
	_ = c.during()
	next, c.next = c.next, 0
	return next
}

func (c *scriptedConn) Closed(core.Now, error) { c.calls = append(c.calls, "closed") }

func (*scriptedConn) Interruptions() uint32 { return 0 }

func (c *scriptedConn) AwaitMetadata(<-chan struct{}) bool {
	c.calls = append(c.calls, "metadata")
	return c.delayed
}
func (c *scriptedConn) Begin()            {}
func (c *scriptedConn) End(func()) bool   { return false }
func (c *scriptedConn) Later(func()) bool { return false }

func (c *scriptedConn) equal(what string, got, want any) {
	c.t.Helper()
	if !reflect.DeepEqual(got, want) {
		c.t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}

func (c *scriptedConn) called(want ...string) {
	c.t.Helper()
	synctest.Wait()
	c.locked(func() {
		c.equal("calls", c.calls, want)
		c.calls = nil
	})
}

func (c *scriptedConn) locked(do func()) {
	c.s.Lock()
	defer c.s.Unlock()
	do()
}

// write writes bytes as the broker does, which may wake the session in the middle of a frame.
func (c *scriptedConn) write(parts ...[]byte) {
	for _, part := range parts {
		c.s.out.B = append(c.s.out.B, part...)
		c.s.Wake()
	}
}

func responseTo(opaque int32) []byte {
	var w wire.Writer
	w.Answer(wire.Binary, opaque, int(opaque), "")
	w.End()
	return w.B
}

// ask sends requests in the background. Its result returns errPending while it has not ended.
func (c *scriptedConn) ask(ctx context.Context, stop <-chan struct{}, rs ...*request) func() error {
	done := make(chan error, 1)
	go func() { done <- c.s.askUntil(ctx, stop, rs...) }()
	synctest.Wait()
	return func() error {
		if synctest.Wait(); len(done) == 0 {
			return errPending
		}
		return <-done
	}
}

var errPending = errors.New("pending")

// request is like session.request, but avoids the pool, whose channels must not enter a synctest bubble.
func (c *scriptedConn) request() *request {
	r := &request{opaque: c.s.last.Add(1), done: make(chan struct{}, 1), frame: []byte("earlier")}
	r.w.Begin(wire.Binary, 0, r.opaque, 0, "")
	return r
}

func withSession(t *testing.T, test func(c *scriptedConn, s *session)) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		c := &scriptedConn{t: t, during: func() error { return nil }}
		o := Options{Work: c, Log: slog.New(slog.DiscardHandler), Clock: func() core.Now { return core.Now{Mono: core.Time(time.Since(began))} }}
		c.s = &session{c: &client{s: &Server{o: o}}, conn: c, calls: map[int32]*request{}}
		test(c, c.s)
		c.locked(c.s.end)
	})
}

func TestSessionMatchesResponsesToRequests(t *testing.T) {
	withSession(t, func(c *scriptedConn, s *session) {
		a, b := c.request(), c.request()
		result := c.ask(c.t.Context(), nil, a, b)
		c.called("metadata", "feed", "feed")
		c.locked(func() { c.write(append(responseTo(2), responseTo(99)...)) })
		c.equal("result", result(), errPending)
		c.locked(func() {
			frame := responseTo(1)
			s.out.B = append(s.out.B, frame[:9]...)
			freed := false
			s.out.Share(frame[9:])
			s.out.Lent(&core.Lent{Back: []func(){func() { freed = true }}})
			s.Wake()
			c.equal("borrowed memory was freed", freed, true)
		})
		c.equal("result, codes and open calls", []any{result(), a.answer.Code, b.answer.Code, len(s.calls)}, []any{nil, 1, 2, 0})

		for name, turn := range map[string]func(){"say": func() { s.say(nil) }, "tick": s.timed, "ask": func() { c.ask(c.t.Context(), nil, c.request()) }} {
			r := c.request()
			result := c.ask(c.t.Context(), nil, r)
			c.during = func() error {
				frame := responseTo(r.opaque)
				c.write(frame[:9], frame[9:])
				return nil
			}
			turn()
			c.during = func() error { return nil }
			c.equal("response during "+name, []any{result(), s.turning}, []any{nil, false})
		}
	})
}

func TestSessionEndsAfterAnErrorAndFailsItsRequests(t *testing.T) {
	rejected := func(c *scriptedConn) { c.during = func() error { return errors.New("invalid frame") } }
	for name, fail := range map[string]func(c *scriptedConn){
		"ended by the broker": func(c *scriptedConn) { c.locked(func() { c.s.End(nil); c.s.End(nil) }) },
		"invalid size":        func(c *scriptedConn) { c.locked(func() { c.write([]byte{0, 0, 0, 0}) }) },
		"incomplete size":     func(c *scriptedConn) { c.locked(func() { c.write([]byte{0}) }) },
		"incomplete frame":    func(c *scriptedConn) { c.locked(func() { c.write(responseTo(1)[:9]) }) },
		"rejected one-way":    func(c *scriptedConn) { rejected(c); c.s.say(nil) },
		"rejected request":    func(c *scriptedConn) { rejected(c); c.ask(c.t.Context(), nil, c.request()) },
	} {
		withSession(t, func(c *scriptedConn, s *session) {
			result := c.ask(c.t.Context(), nil, c.request())
			c.locked(func() { s.TickAt(core.Second) })
			fail(c)
			c.equal(name, []any{result(), len(s.calls), s.timer.Stop()}, []any{errOver, 0, false})
			c.equal("only the last call is Closed", slices.Index(c.calls, "closed"), len(c.calls)-1)
			c.calls = nil
			s.say(nil)
			s.timed()
			c.locked(func() { s.TickAt(1) })
			c.equal("later request and timer", []any{c.ask(c.t.Context(), nil, c.request())(), s.timer.Stop()}, []any{errOver, false})
			c.called("metadata")
		})
	}
	withSession(t, func(c *scriptedConn, _ *session) {
		result, frame := c.ask(c.t.Context(), nil, c.request()), responseTo(1)
		frame[languageAt+11] = 0x7f // the length of the remark
		c.locked(func() { c.write(frame) })
		if err := result(); err == nil || err == errPending {
			c.t.Errorf("got %v for a response that cannot be parsed", err)
		}
	})
}

func TestResponsesToAbandonedRequestsArePassedOn(t *testing.T) {
	for _, want := range []error{context.Canceled, errOver} {
		withSession(t, func(c *scriptedConn, s *session) {
			late := make(chan int, 9)
			var rs []*request
			for i := range 6 {
				if rs = append(rs, c.request()); i%2 == 0 {
					rs[i].frame, rs[i].late = nil, func(r *request) { late <- int(r.frame[9]) }
				}
			}
			ctx, cancel := context.WithCancel(c.t.Context())
			defer cancel()
			stop := make(chan struct{})
			result := c.ask(ctx, stop, rs...)
			c.locked(func() { c.write(responseTo(3), responseTo(4)) })
			if want == errOver {
				close(stop)
			} else {
				cancel()
			}
			c.equal("result, late responses and open calls", []any{result(), len(late), len(s.calls)}, []any{want, 1, 4})
			c.locked(func() { c.write(responseTo(1), responseTo(2)) })
			c.locked(s.end)
			synctest.Wait()
			s.leave(rs[4:]) // they have failed
			synctest.Wait()
			c.equal("late responses", []int{len(late), <-late, <-late}, []int{2, 3, 1})
		})
	}
}

func TestCallIsAbandonedOnlyIfItWasDelayedAndCanceled(t *testing.T) {
	for _, test := range []struct{ delayed, canceled, want bool }{{true, true, true}, {true, false, false}, {false, true, false}} {
		withSession(t, func(c *scriptedConn, s *session) {
			ctx, cancel := context.WithCancel(context.WithValue(c.t.Context(), callKey{}, &serverCall{link: &link{}}))
			defer cancel()
			if test.canceled {
				cancel()
			}
			var got []bool
			c.delayed, c.during = test.delayed, func() error {
				got = append(got, socket.Abandoned(s, socket.Awaited))
				return nil
			}
			c.ask(ctx, nil, c.request())
			c.equal("abandoned", got, []bool{test.want})
		})
	}
}

func TestSessionTicksAtTheEarliestRequestedTime(t *testing.T) {
	withSession(t, func(c *scriptedConn, s *session) {
		c.locked(func() {
			for _, at := range []core.Time{3, 2, 4} {
				s.TickAt(at * core.Second)
			}
			c.next = 5 * core.Second
		})
		time.Sleep(time.Second)
		s.timed() // a timer that fires early
		time.Sleep(9 * time.Second)
		c.called("tick 2s", "tick 5s")
		c.locked(func() { s.TickAt(11 * core.Second) })
		s.timer.Stop()
		s.timed()
		time.Sleep(time.Minute)
		c.called("tick 11s")
	})
}

func TestSessionActsForItsClientAndKeepsNoLargeBuffers(t *testing.T) {
	s := serve(t, Options{Events: events.NewEvents(nil)})
	client, _ := s.client(identity{id: "c", user: "ann"}, socket.Info{Local: s.Addr(), Remote: s.Addr()}, "GO")
	session, other := client.remote(), newSession(client, client.info)
	other.Lock()
	if other.tickAt == 0 || other.info.ID == session.info.ID {
		t.Errorf("a new session has the ID %d and its first tick at %d", other.info.ID, other.tickAt)
	}
	other.end()
	other.Unlock()
	session.Refused(events.Refusal{Text: "refused"})
	if all := s.o.Events.Since(0, ""); len(all) != 1 || all[0].User != "ann" {
		t.Errorf("the node's events are %+v, want the refusal with its user", all)
	}
	for size, kept := range map[int]int{keptBytes: keptBytes, keptBytes + 1: 0} {
		r := session.request(wire.HeartBeat)
		if r.w.B[languageAt] != languages["GO"].binary {
			t.Errorf("the request has the language %d", r.w.B[languageAt])
		}
		r.w.B, r.frame, r.late = make([]byte, size), make([]byte, size), func(*request) {}
		if r.free(); cap(r.w.B) != kept || cap(r.frame) != kept || r.late != nil {
			t.Errorf("of %d bytes, %d and %d are kept", size, cap(r.w.B), cap(r.frame))
		}
	}
}
