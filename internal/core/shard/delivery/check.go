package delivery

import (
	"cmp"
	"errors"
	"fmt"

	"trine/internal/core"
)

// Check returns an error if a queue of this shard violates an invariant that holds after a control step. It changes
// nothing.
func (d *Dispatcher) Check() error {
	forwardBytes := 0
	for r := range d.cfg.Replicas.All() {
		if r.Loop != d.Loop {
			continue
		}
		if err := r.check(d.Self.Incarnation); err != nil {
			return fmt.Errorf("delivery: stream %q: %w", r.Name(), err)
		}
		if r.term != nil {
			forwardBytes += r.term.forwards.bytes
		}
	}
	switch w := &d.forwards; {
	case w.bytes != forwardBytes:
		return fmt.Errorf("delivery: the forward window counts %d bytes, but its queues have %d", w.bytes, forwardBytes)
	case len(w.waiting) > 0 && w.bytes < shardForwardBytes && !w.scheduled:
		return fmt.Errorf("delivery: %d queues wait for a forward window that is not full", len(w.waiting))
	case len(d.messages) > 0:
		return fmt.Errorf("delivery: %d messages to other nodes were not sent", len(d.messages))
	}
	return nil
}

func (r *Replica) check(self core.Incarnation) error {
	t, ready := r.term, r.Ready && r.Queue != nil
	switch {
	case t == nil && ready:
		return errors.New("the leader is ready, but has not started the queue")
	case t == nil:
		return nil
	case !ready:
		return errors.New("the queue runs without a ready leader")
	case t.suspended && len(t.pending)+len(t.deferred.items)+len(t.attempts) > 0:
		return errors.New("the suspended queue has consumers or deliveries")
	case !t.suspended && !r.Writable() && !r.Marked():
		return errors.New("the queue is neither writable nor suspended")
	case len(t.awaited) > 0 && !r.Queue.OnHold():
		return fmt.Errorf("the queue can redeliver messages before %d nodes have registered their consumers", len(t.awaited))
	case len(t.awaited) == 0 && (t.awaited != nil || r.Queue.OnHold()):
		return errors.New("the leader still waits although all nodes have registered their consumers")
	}
	return cmp.Or(t.checkItems(self), t.checkWindows())
}

// checkItems verifies the decisions that have not left the leader.
func (t *term) checkItems(self core.Incarnation) error {
	var previous core.Index
	for _, items := range [][]item{t.deferred.items, t.pending} {
		for i := range items {
			x := &items[i]
			if x.after < previous {
				return fmt.Errorf("a decision at index %d follows one at index %d", x.after, previous)
			}
			previous = x.after
		}
	}
	for i := range t.deferred.items {
		if x := &t.deferred.items[i]; !t.deferred.waiting[recipientOf(x, self)] {
			return fmt.Errorf("later items can overtake offset %d, which waits for a flush", x.Offset)
		}
	}
	return nil
}

// checkWindows verifies the memory of the messages on their way to consumers.
func (t *term) checkWindows() error {
	registered, leaked := 0, 0
	for who, w := range t.windows {
		if _, ok := t.attempts[who]; ok {
			registered++
		}
		if w != t.current && (w.next > 0 || w.memory.Waiting()) {
			leaked++
		}
	}
	switch {
	case registered != len(t.attempts) || registered != len(t.windows):
		return fmt.Errorf("only %d of %d windows belong to the %d registered consumers", registered, len(t.windows), len(t.attempts))
	case leaked > 0:
		return fmt.Errorf("%d windows reserve memory for a message that is not the next one", leaked)
	}
	return nil
}
