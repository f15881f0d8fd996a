package storage

import (
	"errors"
	"fmt"
	"iter"

	"trine/internal/core/replica"
)

// writeCounts describes the writes that one replica has in flight.
type writeCounts struct {
	ordered     int
	outdated    int // ordered writes of an earlier attempt
	checkpoints int
}

// Check returns an error if this shard violates an invariant that holds between steps. replicas are all those of the
// node. It changes nothing.
func (w *Writer) Check(replicas iter.Seq[*Replica]) error {
	counts := w.countWrites()
	var tails replica.Tails
	var stateBytes, limitedBytes, limited int
	for r := range replicas {
		if r.writer != w {
			continue
		}
		if err := r.check(counts[r]); err != nil {
			return fmt.Errorf("storage: stream %q: %w", r.Name(), err)
		}
		tails.Weigh(new(0), r.tailBytes)
		stateBytes += r.stateBytes
		if r.stateBytes > smallStateBytes {
			limitedBytes += r.stateBytes
			limited++
		}
	}
	switch s := w.States; {
	case w.Tails != tails:
		return fmt.Errorf("storage: tails are counted as %+v, but the replicas have %+v", w.Tails, tails)
	case s.bytes != stateBytes:
		return fmt.Errorf("storage: states are counted as %d bytes, but the replicas have %d", s.bytes, stateBytes)
	case s.limitedBytes != limitedBytes || len(s.limited) != limited:
		return fmt.Errorf("storage: %d states with %d bytes count toward the limit, instead of %d with %d",
			len(s.limited), s.limitedBytes, limited, limitedBytes)
	}
	return nil
}

func (w *Writer) countWrites() map[*Replica]writeCounts {
	counts := map[*Replica]writeCounts{}
	for _, write := range w.writes {
		c := counts[write.Replica]
		if write.Attempt != 0 {
			c.ordered++
			if write.Attempt != write.Replica.attempt {
				c.outdated++
			}
		}
		if write.Snapshot != nil {
			c.checkpoints++
		}
		counts[write.Replica] = c
	}
	return counts
}

func (r *Replica) check(inflight writeCounts) error {
	checkpoints := inflight.checkpoints
	for i := range r.rejected {
		if i > 0 && r.rejected[i].ID <= r.rejected[i-1].ID {
			return fmt.Errorf("rejected write %d would be retried after write %d", r.rejected[i].ID, r.rejected[i-1].ID)
		}
		if r.rejected[i].Snapshot != nil {
			checkpoints++
		}
	}
	if r.pending != nil || r.encoder != nil || r.awaitsDeferred() {
		checkpoints++
	}
	switch cp := r.Checkpoint; {
	case r.inflight != inflight.ordered:
		return fmt.Errorf("%d writes are counted, but %d are in flight", r.inflight, inflight.ordered)
	case inflight.outdated > 0:
		return fmt.Errorf("a retry has overtaken %d writes", inflight.outdated)
	case r.Checkpointing && checkpoints == 0 && !r.Rebuild.Replacing():
		return errors.New("the replica waits for a checkpoint that is not in progress")
	case checkpoints > 1 || checkpoints == 1 && !r.Checkpointing:
		return fmt.Errorf("%d checkpoints in progress do not exclude another one", checkpoints)
	case r.Checkpointed() > r.Applied:
		return fmt.Errorf("the checkpoint at index %d is ahead of the applied index %d", cp.Index, r.Applied)
	case cp != nil && cp.State != nil && cp.Machine != nil:
		return errors.New("the checkpoint of a large queue is in memory both as a snapshot and encoded")
	}
	return nil
}
