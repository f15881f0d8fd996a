package mqtt

import (
	"context"
	"sync"
	"time"

	"trine/internal/core"
	codec "trine/internal/core/wire"
	"trine/internal/front"
	"trine/internal/util/ctxtime"
)

// The functions in this file block, so they must not run with a lock held or on an event loop.

var errUnavailable = core.Fail("serve MQTT", core.Unavailable, "the cluster is temporarily unavailable")

// The pause between two attempts doubles from the first value to the second.
const (
	retryPauseMin = 2 * time.Millisecond
	retryPauseMax = 100 * time.Millisecond
)

// retry calls try until it succeeds, fails in a way that waiting cannot fix, or ctx ends.
func retry(ctx context.Context, try func() error) error {
	for pause := retryPauseMin; ; pause = min(2*pause, retryPauseMax) {
		err := try()
		switch core.KindOf(err) {
		case core.NotLeader, core.NoLeader, core.Unavailable, core.Unknown, core.Refused, core.Fenced, core.Conflict:
			if ctxtime.Sleep(ctx, pause) == nil {
				continue
			}
		}
		return err
	}
}

// sync returns once this node's metadata includes every earlier change.
func (s *Server) sync(ctx context.Context) error {
	return retry(ctx, func() error {
		return front.AwaitDone(ctx, func(done func(error)) { s.core.Cluster().SyncFor(0, done) })
	})
}

// change applies the changes that build returns, if there are any. After a failure, it updates this node's metadata
// and calls build again.
func (s *Server) change(ctx context.Context, build func() []core.Change) error {
	record := func(error) {} // of the last attempt, which may have succeeded despite an error
	err := retry(ctx, func() error {
		changes := build()
		if len(changes) == 0 {
			return nil
		}
		var user string
		user, record = prepareAudit(ctx, changes)
		_, err := front.Await(ctx, func(done func(core.Revision, error)) { s.broker.Put(user, changes, done) })
		if err != nil {
			_ = s.sync(ctx) // if that fails, so does the next attempt
		}
		if kind := core.KindOf(err); kind == core.Exist || kind == core.NotExist {
			return errUnavailable
		}
		return err
	})
	record(err)
	return err
}

// bind is like change, for bindings. It returns once they hold on every node, even if another request or a failed
// attempt has already applied them on this one.
func (s *Server) bind(ctx context.Context, build func() []core.Change) error {
	var unchanged bool
	err := s.change(ctx, func() []core.Change {
		changes := build()
		unchanged = len(changes) == 0
		return changes
	})
	if err != nil || !unchanged {
		return err
	}
	return retry(ctx, func() error { return front.AwaitDone(ctx, s.core.Cluster().Confirm) })
}

// rounds combines concurrent requests for the same work. The zero value is ready to use.
type rounds struct {
	mu      sync.Mutex
	next    *round // has not started
	running bool
}

type round struct {
	done chan struct{}
	err  error
}

// join returns the result of a call of work that starts after join was called. Only one such call runs at a time, and
// all callers must pass the same work.
func (r *rounds) join(ctx context.Context, s *Server, work func(context.Context) error) error {
	r.mu.Lock()
	if r.next == nil {
		r.next = &round{done: make(chan struct{})}
	}
	next := r.next
	if !r.running {
		r.running = true
		s.tasks.start(func() { r.run(s.ctx, work) })
	}
	r.mu.Unlock()
	select {
	case <-next.done:
		return next.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *rounds) run(parent context.Context, work func(context.Context) error) {
	for {
		r.mu.Lock()
		current := r.next
		r.next, r.running = nil, current != nil
		r.mu.Unlock()
		if current == nil {
			return
		}
		ctx, cancel := context.WithTimeout(parent, requestTimeout)
		current.err = work(ctx)
		cancel()
		close(current.done)
	}
}

// ask sends a request to the state machine on a stream, and repeats it until there is an answer. The error is
// core.NotExist if this node knows no such stream.
func (s *Server) ask(ctx context.Context, stream string, request, answer func(*codec.Coder)) error {
	body := codec.Append(nil, request)
	return retry(ctx, func() error {
		target := s.core.Streams().Lookup(stream)
		if target == nil {
			return &core.Error{Op: "find stream", Name: stream, Kind: core.NotExist}
		}
		if target.Role != core.RoleOwn {
			return &core.Error{Op: "use stream", Name: stream, Kind: core.NotWritable}
		}
		var p piece
		if len(body) > pieceBytesMax {
			p.request, p.total = randomID(), len(body)
		}
		for ; ; p.offset += len(p.data) {
			p.data = body[p.offset:min(p.offset+pieceBytesMax, len(body))]
			p.more = p.offset+len(p.data) < len(body)
			question := core.Question{Stream: target.ID, Body: codec.Append(nil, p.fields)}
			reply, err := front.Await(ctx, func(done func([]byte, error)) { s.core.Log().Ask(question, done) })
			if err != nil {
				return err
			}
			if !p.more {
				return codec.Decode(reply, answer)
			}
		}
	})
}
