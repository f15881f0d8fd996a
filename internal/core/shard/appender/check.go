package appender

import (
	"errors"
	"fmt"
	"slices"

	"trine/internal/core"
)

// Check returns an error if a replica of this shard violates an invariant that holds after a control step. It changes
// nothing.
func (a *Appender) Check() error {
	for r := range a.replicas.All() {
		if r.Loop != a.Loop {
			continue
		}
		if err := r.check(); err != nil {
			return fmt.Errorf("appender: stream %q: %w", r.Name(), err)
		}
	}
	return nil
}

func (r *Replica) check() error {
	if !r.Leads && (len(r.acks) > 0 || r.throttle != nil || r.gaps != nil) {
		return errors.New("batches, a throttle or sequence gaps have outlived the leadership")
	}
	for i := range r.parked {
		if r.parked[i].deadline != 0 {
			return errors.New("a batch of the outbox waits for an election, so later ones can overtake it")
		}
	}
	var previous core.Index
	for i := range r.acks {
		x := &r.acks[i]
		if err := r.checkAck(x, previous); err != nil {
			return fmt.Errorf("unacknowledged batch at index %d: %w", x.index, err)
		}
		previous = x.index
	}
	return nil
}

// checkAck verifies an unacknowledged batch. previous is the index of the one before it.
func (r *Replica) checkAck(x *ack, previous core.Index) error {
	policy, t := &r.Def.Policy, r.throttle
	needsOnlyCommit := x.level != core.AckLeader && policy.Commit != core.CommitLeader && policy.MinZones == 0
	unflushed := func(y ack) bool { return y.index <= x.index && y.awaitsFlush && r.NeedsFlush(y.index) }
	switch {
	case x.index < previous:
		return fmt.Errorf("it follows the batch at index %d", previous)
	case x.result.Epoch != r.Epoch:
		return fmt.Errorf("it was appended in epoch %d, but the leader has epoch %d", x.result.Epoch, r.Epoch)
	case x.level != core.AckCommit && x.index > r.AckedEarly:
		return fmt.Errorf("it needs no commit, but early acknowledgments end at index %d", r.AckedEarly)
	case r.Marked(): // the next step processes the replica
	case x.index > r.Log.Tail().Last():
		return fmt.Errorf("the log ends at index %d", r.Log.Tail().Last())
	case t != nil && t.ticking: // a higher allowance takes effect at the next tick
	case t != nil && x.position > t.allowed:
		return errors.New("it is throttled without a timer")
	case needsOnlyCommit && x.index <= r.Committed() && !slices.ContainsFunc(r.acks, unflushed):
		return errors.New("it is already committed")
	}
	return nil
}
