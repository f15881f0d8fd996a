package storage

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/queue"
)

// DefaultLargeState is the default of Config.LargeState. Such a state takes up to about 3 ms to encode.
const DefaultLargeState = 128 << 10

// queueState is the type of core.Checkpoint.State. Its snapshot shares its memory with the queue, until that changes.
type queueState struct {
	snapshot     *queue.Snapshot
	encodedBytes int
}

func stateOf(cp *core.Checkpoint) *queueState {
	state, _ := cp.State.(*queueState)
	return state
}

// hasLargeQueue reports whether the replica's state must be encoded outside the loop. Each message counts as a byte.
func (r *Replica) hasLargeQueue() bool {
	if r.Queue == nil {
		return false
	}
	messages, _ := r.Queue.Live()
	return int64(r.Queue.Bytes())+messages > int64(r.writer.disk.LargeState)
}

// checkpointBytes returns the encoded size of the last checkpoint.
func (r *Replica) checkpointBytes() int {
	cp := r.Checkpoint
	if cp == nil {
		return 0
	}
	if state := stateOf(cp); state != nil {
		return len(cp.Memory) + state.encodedBytes
	}
	return len(cp.Memory) + len(cp.Machine)
}

// withoutMachine returns the form of an encoded checkpoint that stays in memory.
func withoutMachine(cp *core.Checkpoint) *core.Checkpoint {
	if cp.State == nil {
		return cp
	}
	kept := *cp
	kept.Machine = nil
	return &kept
}

// EncodeCheckpoint is like BeginCheckpoint, but encodes a large queue outside the loop. It calls done when the
// checkpoint is complete, which may be before it returns, unless the checkpoint was canceled meanwhile. done receives
// the messages that a queue still needs.
func (r *Replica) EncodeCheckpoint(done func(*core.Checkpoint, *core.Reclaim)) *core.Checkpoint {
	var needed *core.Reclaim
	if !r.hasLargeQueue() {
		cp := r.BeginCheckpoint()
		r.Loop.Spend(checkpointCost + len(cp.Machine)/encodedPerUnit)
		if r.Queue != nil {
			needed = coarsen(r.Queue.Reclaim(r.Next), r.backlogBytes())
		}
		done(cp, needed)
		return cp
	}
	cp, snapshot := r.newCheckpoint(), r.Queue.Snapshot()
	cp.Memory, r.pending = r.Memory.Encode(), cp
	r.Loop.Spend(checkpointCost)
	next, backlog := r.Next, r.backlogBytes()
	var machine []byte
	r.Loop.Compute(func() {
		machine, needed = snapshot.Encode(), coarsen(snapshot.Reclaim(next), backlog)
	}, func() {
		if r.pending == cp && !r.Dropped {
			cp.Machine, cp.State, r.pending = machine, &queueState{snapshot, len(machine)}, nil
			done(cp, needed)
		}
	})
	return cp
}

// EncodeForPeer encodes a checkpoint that has a State outside the loop, and passes the result to done.
func (r *Replica) EncodeForPeer(cp *core.Checkpoint, done func(*core.Checkpoint)) {
	encoded, snapshot := *cp, stateOf(cp).snapshot
	encoded.State = nil
	r.Loop.Compute(func() { encoded.Machine = snapshot.Encode() }, func() { done(&encoded) })
}

// NeedsDecoding reports whether a peer's checkpoint is too large for Install to decode.
func (r *Replica) NeedsDecoding(cp *core.Checkpoint) bool {
	return r.Queue != nil && len(cp.Machine) > r.writer.disk.LargeState
}

// Decode decodes a peer's checkpoint outside the loop, and passes a copy with its State to done. A malformed checkpoint
// gets no State, so Install reports the error.
func (r *Replica) Decode(cp *core.Checkpoint, done func(*core.Checkpoint)) {
	decoded, settings := *cp, *r.Def.Queue
	r.Loop.Compute(func() {
		q, err := queue.Decode(decoded.Machine, settings)
		if err == nil {
			decoded.State = &queueState{q.Snapshot(), len(decoded.Machine)}
		}
	}, func() { done(&decoded) })
}

// restoreState restores the state of the stream and its queue. If the queue is large, it replaces cp.Machine with
// cp.State in place, because the replica's log refers to the same checkpoint.
func (r *Replica) restoreState(cp *core.Checkpoint) error {
	state := stateOf(cp)
	if state != nil && cp.Machine != nil { // the parts of a peer's checkpoint share one buffer
		cp.Members, cp.Memory, cp.Machine = slices.Clone(cp.Members), slices.Clone(cp.Memory), nil
	}
	err := r.Replica.Restore(cp)
	switch {
	case err != nil:
	case state != nil:
		r.RestoreQueue(state.snapshot)
	case r.NeedsDecoding(cp):
		cp.State, cp.Machine = &queueState{r.Queue.Snapshot(), len(cp.Machine)}, nil
	}
	return err
}

// The disk keeps the ranges of a queue's last reclaim in memory, so their number is limited by the size of the backlog.
const (
	reclaimRangesMin     = 1 << 16
	backlogBytesPerRange = 16 << 10
)

// coarsen closes the smallest gaps between the ranges of a reclaim until they are within their limit. The messages in
// those gaps stay on the disk until a later checkpoint.
func coarsen(r core.Reclaim, backlogBytes int64) *core.Reclaim {
	excess := len(r.Keep) - max(reclaimRangesMin, int(backlogBytes/backlogBytesPerRange))
	if excess <= 0 {
		return &r
	}
	for gap := core.Offset(1); excess > 0; gap *= 2 {
		merged := r.Keep[:1]
		for _, next := range r.Keep[1:] {
			if last := &merged[len(merged)-1]; excess > 0 && next.From-last.To-1 <= gap {
				last.To = next.To
				excess--
			} else {
				merged = append(merged, next)
			}
		}
		r.Keep = merged
	}
	r.Keep = slices.Clone(r.Keep)
	return &r
}
