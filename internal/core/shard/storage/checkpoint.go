package storage

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/replica"
)

const (
	// DefaultTailBytes is the default of Config.TailBytes.
	DefaultTailBytes = 4 << 20

	queueStatePerInterval = 512 << 10   // of a queue's encoded state, for each TailBytes between its checkpoints
	crowdedInterval       = core.Second // between two checkpoints of a replica that free memory for others
	shareMin              = 4 << 10     // what a tail may use however many there are

	// Multiples of Config.TailsBytes at which large tails are dropped at once, and at which their producers are slowed.
	dropFactor, throttleFactor = 4, 5
	tailsBytesMin              = 4 << 20 // the least to which the factors apply
	largeTailBytes             = 64 << 10

	// A checkpoint's cost in units of the step's budget, and the bytes of a queue's state that add one unit.
	checkpointCost = 8
	encodedPerUnit = 1 << 10

	// Limits for the age of a tail. A checkpoint costs a flush, so streams that keep their records for long make few.
	idleDelay        = 5 * core.Second
	tailAgeMin       = 5 * core.Second
	tailAgeCompacted = 15 * core.Second
	tailAgeMax       = 5 * core.Minute
	followerWait     = core.Minute // how much longer a checkpoint waits for a follower that lags

	// sessionKeepMs is how long a stream remembers the session of a process that has ended. This node must have run for
	// as long, because it may receive the first batch of a new process before its registration.
	sessionKeepMs = 3_600_000
)

// Checkpointed returns the index of the last checkpoint on the disk, or 0.
func (r *Replica) Checkpointed() core.Index {
	if r.Checkpoint == nil {
		return 0
	}
	return r.Checkpoint.Index
}

// Restore replaces the applied state, including the cluster metadata, with that of a checkpoint.
func (r *Replica) Restore(cp *core.Checkpoint) error {
	r.cancelEncoding()
	err := r.restoreState(cp)
	r.storedBacklog, r.storedState = r.backlogBytes(), r.StateBytes()
	r.Checkpoint, r.appliedBytes, r.reclaims = cp, 0, nil
	if err == nil && r.Def == nil {
		return r.writer.Meta.Restore(cp.Machine)
	}
	return err
}

// Rewind returns to the last checkpoint, after an unclean election has removed the applied entries from cut on.
func (r *Replica) Rewind(cut core.Index) {
	r.Loop.Error("truncating applied entries to match the leader's shorter log", "stream", r.Name(), "from", cut)
	r.cancelEncoding()
	r.Reset()
	r.reclaims = nil
	if r.Checkpoint != nil {
		cp := *r.Checkpoint // Restore may remove the encoded state, which the disk still needs if it flushes lazily
		r.Loop.Out.Stop = cmp.Or(r.Restore(&cp), r.Loop.Out.Stop)
	}
}

// Apply applies the next entry of a replica, and deletes the records that it trims.
func (w *Writer) Apply(r *Replica, e *core.Entry) {
	r.appliedBytes += e.Size()
	if e.Kind == core.EntryTier && !r.Witness {
		r.appliedBytes += w.disk.TailBytes // only a checkpoint frees the disk, and lets a new replica skip uploaded entries
	}
	if r.Apply(e) {
		w.Loop.Write(core.Write{Stream: r.ID, Road: r.Flush, Trim: r.Start})
	}
}

// CheckpointIfDue starts a checkpoint if the tail has exceeded its size or its age.
func (r *Replica) CheckpointIfDue() {
	r.writer.Tails.Weigh(&r.tailBytes, r.Log.Tail().Bytes())
	r.WeighState()
	if r.tailSince == 0 && r.Applied > r.Checkpointed() && !r.Checkpointing {
		r.tailSince = r.Now()
	}
	if r.appliedBytes > r.interval() || r.exceedsShare() || r.mustDropTail() || r.backlogShrank() ||
		r.tailExpired(0) && (r.Queue == nil || r.worthWriting()) {
		r.startCheckpoint()
	} else {
		r.WaitForFlush(false)
	}
}

// CheckpointIfIdle starts a checkpoint of a replica that has applied its last entry, some time after its last activity.
// It returns the time at which the checkpoint is due, or 0 if no checkpoint is needed.
func (r *Replica) CheckpointIfIdle(last core.Index, activeAt core.Time) core.Time {
	if r.Applied <= r.Checkpointed() || r.Applied != last || r.Checkpointing {
		return 0
	}
	due := activeAt + idleDelay
	if !r.worthWriting() {
		if r.Queue != nil {
			return 0
		}
		due = max(due, r.tailSince+r.tailAgeLimit()) // retention and compaction wait for the checkpoint
	}
	if r.Now() > due {
		r.startCheckpoint()
	}
	return due
}

// interval returns the bytes of entries after which a checkpoint is due. A queue's checkpoint describes each message, so
// with a fixed interval, the cost of a message would grow with the backlog. Likewise, creating many streams would take
// quadratic time.
func (r *Replica) interval() int {
	switch d, size := r.writer.disk, r.checkpointBytes(); {
	case r.Def == nil && size > DefaultTailBytes:
		return max(d.TailBytes, size)
	case r.Queue != nil:
		return max(d.TailBytes, min(size/queueStatePerInterval*d.TailBytes, d.TailsBytes/2), (size-cheapBytes)/amplificationMax)
	default:
		return d.TailBytes
	}
}

// tailAgeLimit returns the age of the tail at which a checkpoint is due.
func (r *Replica) tailAgeLimit() core.Time {
	limit := tailAgeMax
	if r.Def == nil {
		return limit
	}
	if r.Def.Keep.Compact {
		limit = tailAgeCompacted
	}
	ms := min(int64(limit/core.Millisecond), r.Def.Keep.SegmentAgeMs()/2)
	return max(tailAgeMin, core.Time(ms)*core.Millisecond)
}

// tailExpired reports whether the tail has exceeded its age limit by more than extra.
func (r *Replica) tailExpired(extra core.Time) bool {
	age := r.Now() - r.tailSince - extra
	return r.tailSince != 0 && age >= tailAgeMin && r.Def != nil && age >= r.tailAgeLimit()
}

// crowded returns the tails of all shards, and reports whether they exceed a multiple of their limit.
func (r *Replica) crowded(factor int) (replica.Tails, bool) {
	all := r.writer.Tails.Plus(r.writer.otherTails)
	return all, all.Bytes() > factor*r.writer.disk.TailsBytes && r.Now()-r.checkpointAt >= crowdedInterval
}

// exceedsShare reports whether all tails together are too large, and this one is worth the size of its checkpoint.
func (r *Replica) exceedsShare() bool {
	all, crowded := r.crowded(1)
	return crowded && r.appliedBytes > max(all.Share(r.writer.disk.TailsBytes), shareMin) && r.appliedBytes > r.checkpointBytes()
}

// overLimit reports whether all tails exceed a multiple of their limit, and so many bytes are a large part of that.
func (r *Replica) overLimit(factor, bytes int) bool {
	all, limit := r.writer.Tails.Plus(r.writer.otherTails), max(r.writer.disk.TailsBytes, tailsBytesMin)
	return all.Bytes() > factor*limit && bytes > max(all.Share(limit), largeTailBytes)
}

// mustDropTail reports whether the applied entries must leave memory now, even if a follower lacks them.
func (r *Replica) mustDropTail() bool {
	return r.overLimit(dropFactor, r.appliedBytes) && r.appliedBytes > r.checkpointBytes()
}

// TailIsFull reports whether producers must wait for the commit, because only committed entries can leave memory.
func (r *Replica) TailIsFull() bool { return r.overLimit(throttleFactor, r.tailBytes-r.appliedBytes) }

// awaitsFollower reports whether a follower still needs the tail, and the tail is small and young enough to keep.
func (r *Replica) awaitsFollower() bool {
	w := r.writer
	return r.Leads && r.Log.Tail().Bytes() <= 3*w.disk.TailBytes+r.interval() && !r.tailExpired(followerWait) &&
		slices.ContainsFunc(r.Log.Progress(r.Now()), func(p replica.Progress) bool {
			return p.Disk != w.Self.Disk && p.Match < r.Applied && w.Peers.DiskReachable(p.Disk) && !w.Meta.Catalog.IsWitness(p.Disk)
		})
}

// reapplying reports whether the replica has yet to apply some entries again after Rewind, which can take several steps.
func (r *Replica) reapplying() bool {
	var position core.Checkpoint
	r.Log.Checkpoint(&position)
	return r.Applied < position.Index
}

func (r *Replica) startCheckpoint() {
	if r.PartlyApplied() {
		return
	}
	w, now := r.writer, r.Loop.Now
	_, urgent := r.crowded(4)
	dropAll := r.mustDropTail()
	if r.Checkpointing || r.Rebuild.CatchingUp() || r.Applied == r.Checkpointed() || r.Sealed || !urgent && !dropAll && r.awaitsFollower() {
		return
	}
	if r.Queue != nil && r.reapplying() {
		return
	}
	unflushed := r.Committed() < r.Applied // the entries must reach the disk before their checkpoint
	r.WaitForFlush(unflushed)
	if unflushed {
		return
	}
	switch {
	case dropAll:
		r.dropThrough = r.Applied
	case urgent:
		r.dropThrough = r.Checkpointed()
	default:
		r.dropThrough = 0
	}
	if now.Mono-w.disk.StartedAt > sessionKeepMs*core.Millisecond {
		r.Memory.EndSessions(now.Cutoff(sessionKeepMs), func(s core.Session) bool {
			return s == w.Meta.Session ||
				slices.ContainsFunc(w.Meta.Catalog.Nodes(), func(n core.NodeInfo) bool { return core.SessionOf(n.Incarnation) == s })
		})
	}
	r.tailSince, r.checkpointAt = 0, now.Mono
	if r.Def == nil {
		w.checkpointMetadata(r)
		return
	}
	backlog, state, applied := r.backlogBytes(), r.StateBytes(), r.appliedBytes
	r.EncodeCheckpoint(func(cp *core.Checkpoint, needed *core.Reclaim) {
		if r.Rebuild.CatchingUp() || r.Sealed { // that began during the encoding
			r.Checkpointing, r.appliedBytes = false, r.appliedBytes+applied
			return
		}
		write := Write{Write: core.Write{Checkpoint: cp}, Snapshot: cp}
		if due := w.disk.reclaimableAt(r.Now()); needed != nil && due > r.Now() {
			w.deferReclaim(r, needed, due)
		} else {
			write.Reclaim, r.reclaims = needed, nil
		}
		r.storedBacklog, r.storedState = backlog, state
		r.writeCheckpoint(write)
	})
}

// checkpointMetadata encodes the metadata in slices, and then writes it.
func (w *Writer) checkpointMetadata(r *Replica) {
	cp, encoder, postponed := r.newCheckpoint(), w.Meta.NewEncoder(), false
	cp.Memory, r.encoder = r.Memory.Encode(), encoder
	w.Loop.InSlices(func() bool {
		if r.encoder != encoder { // the leader's checkpoint has replaced the state
			return true
		}
		work, encoded := encoder.Next()
		w.Loop.Spend(work)
		if encoded == nil {
			return false
		}
		cp.Machine, r.encoder = encoded, nil
		w.startAtOnce(r, Write{Write: core.Write{Checkpoint: cp}, Snapshot: cp})
		if postponed {
			r.Mark()
		}
		return true
	})
	postponed = true
}

// PartlyApplied reports whether the state is between two entries, so that no checkpoint can begin.
func (r *Replica) PartlyApplied() bool { return r.Def == nil && r.writer.Meta.Applying() }

// Encoding reports whether a checkpoint of the metadata is being encoded. No entry may be applied meanwhile. The replica is
// marked when that has ended.
func (r *Replica) Encoding() bool { return r.encoder != nil }

// BeginCheckpoint encodes the applied state. No other checkpoint starts until this one is written or canceled.
func (r *Replica) BeginCheckpoint() *core.Checkpoint {
	cp := r.newCheckpoint()
	if r.Queue != nil {
		cp.Memory, cp.Machine = r.Memory.Encode(), r.Queue.Snapshot().Encode()
	} else if !r.Witness {
		cp.Memory, cp.Machine = r.Encode()
	}
	return cp
}

// newCheckpoint is BeginCheckpoint without the encoded state.
func (r *Replica) newCheckpoint() *core.Checkpoint {
	core.Assert(!r.PartlyApplied(), "checkpoint of a partly applied metadata command")
	r.SetStart(r.LocalStart()) // the disk deletes released records once it has the checkpoint
	r.Checkpointing, r.appliedBytes = true, 0
	cp := &core.Checkpoint{Start: r.Start}
	r.Log.Checkpoint(cp)
	core.Assert(r.Witness || cp.Index == r.Applied && cp.Next == r.Next, "checkpoint does not match the applied state")
	return cp
}

// CancelCheckpoint undoes BeginCheckpoint or EncodeCheckpoint.
func (r *Replica) CancelCheckpoint() {
	r.Checkpointing, r.encoder, r.pending = false, nil, nil
	if r.deferred != nil {
		r.deferred.checkpoint = nil
	}
}

// cancelEncoding cancels a checkpoint that has not been passed to the disk yet.
func (r *Replica) cancelEncoding() {
	if r.encoder != nil || r.pending != nil || r.awaitsDeferred() {
		r.CancelCheckpoint()
	}
}

// Encode returns the state of the stream, and that of the cluster metadata or the fingerprint of the queue. Replicas that
// have applied the same entries return the same bytes.
func (r *Replica) Encode() (memory, machine []byte) {
	memory = r.Memory.Encode()
	if r.Def == nil {
		machine = r.writer.Meta.Encode()
	} else if r.Queue != nil {
		machine = r.Queue.Fingerprint()
	}
	return memory, machine
}
