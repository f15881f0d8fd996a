package mqtt

import (
	"context"
	"sync"
	"time"

	"trine/internal/core"
	codec "trine/internal/core/wire"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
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

// change runs a transaction, and repeats it while the cluster is unavailable.
func (s *Server) change(ctx context.Context, plan func(*front.Tx)) error {
	record := func(error) {} // of the last attempt, which may have succeeded despite an error
	err := retry(ctx, func() error {
		err := front.AwaitUpdate(ctx, s.broker.ClusterFor(requester(ctx)), func(tx *front.Tx) error {
			if plan(tx); len(tx.Changes()) > 0 {
				record = prepareAudit(ctx, tx.Changes())
			}
			return nil
		})
		if err != nil {
			_ = s.sync(ctx) // if that fails, so does the next attempt
		}
		return err
	})
	record(err)
	return err
}

// bind is like change, for the bindings of a queue. It returns once they hold on every node, even if another request or a
// failed attempt has already applied them on this one.
func (s *Server) bind(ctx context.Context, q *model.Queue, build func(*front.Tx) []core.Change) error {
	var unchanged, deleted bool
	err := s.change(ctx, func(tx *front.Tx) {
		_, exists := topology.ReadHost(tx, q.VHost)
		if deleted = !exists; exists {
			tx.Apply(build(tx)...)
		}
		unchanged = len(tx.Changes()) == 0
	})
	if err == nil && deleted {
		return &core.Error{Op: "find virtual host", Name: q.VHost, Kind: core.NotExist}
	}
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
