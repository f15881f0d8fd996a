package outbox

import (
	"errors"
	"fmt"
	"math"

	"trine/internal/core"
	"trine/internal/core/record"
)

// Check returns an error if the outbox violates an invariant that holds between steps. It changes nothing.
func (o *Outbox) Check() (err error) {
	if o.HasBacklog() && !o.backlog.scheduled {
		return fmt.Errorf("outbox: the backlog of %d streams is not scheduled", len(o.backlog.appends))
	}
	var lowest core.StreamID // the result must not depend on the order of the map
	for id, r := range o.routes {
		if violation := r.check(); violation != nil && (err == nil || id < lowest) {
			lowest, err = id, fmt.Errorf("outbox: stream %d: %w", id, violation)
		}
	}
	return err
}

func (r *Route) check() error {
	switch {
	case r.builder != nil && !r.touched && (!r.mayLinger || r.lingerTimer == 0):
		return errors.New("the open batch is neither being sent nor lingering")
	case len(r.inflight) > 0 && !r.watched:
		return errors.New("the route is not watched, so its batches cannot time out")
	}
	var previous *batch
	for _, b := range r.inflight {
		if err := b.check(previous); err != nil {
			return fmt.Errorf("batch with sequence numbers %d to %d: %w", b.first, b.last, err)
		}
		previous = b
	}
	return nil
}

// check verifies a batch in flight. previous is the one before it, or nil.
func (b *batch) check(previous *batch) error {
	r, o := b.route, b.route.box
	h, err := record.Parse(b.data)
	switch {
	case err != nil:
		return err
	case h.Producer != int64(o.Meta.Session) || h.Sequence != b.first:
		return fmt.Errorf("its header has session %d and sequence number %d", h.Producer, h.Sequence)
	case !b.sent && !r.Stale && !r.touched:
		return errors.New("it is unsent although the leader is known")
	case b.sent && r.Leader != o.Self.Node && !o.RPC.Pending(b.call):
		return errors.New("it waits for a request that has ended")
	case b.attempts == 0: // its sequence numbers are not final
	case !precedes(b.last, r.unsent):
		return fmt.Errorf("the next batch would reuse sequence number %d", r.unsent)
	case previous == nil:
	case previous.attempts == 0 || b.sent && !previous.sent || !precedes(previous.last, b.first):
		return fmt.Errorf("it has overtaken the batch that ends at %d", previous.last)
	case b.sent && precedes(b.after, previous.last):
		return fmt.Errorf("its predecessor is %d, so a leader could skip the batch that ends at %d", b.after, previous.last)
	}
	return nil
}

// precedes compares two sequence numbers, which wrap around.
func precedes(a, b int32) bool { return a != b && (b-a)&math.MaxInt32 < 1<<30 }
