package shard

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/catchup"
	"trine/internal/core/stream"
)

// This file connects the replicas of a node to its catchup.Receiver, which only control steps use.

// catchUp is the state of a replica that has received a checkpoint, and installs it once it has fetched the entries
// below it. If clients write more in the meantime than the leader keeps in memory, the leader then sends a later
// checkpoint. Each round is shorter than the one before, provided that the replica fetches faster than clients write.
type catchUp struct {
	transfer *catchup.Transfer
	message  *core.Replicate // with the checkpoint
	manifest *core.Manifest  // in the checkpoint

	awaitsMark bool // the transfer has finished, but the replica must first be marked as partial
}

const (
	// After a client's write, the disk and the links count as busy for these durations.
	diskBusyFor = 100 * core.Millisecond
	linkBusyFor = core.Second

	// catchUpSilenceMax is how long a leader may be silent before its next checkpoint causes a new request.
	catchUpSilenceMax = 10 * core.Second
)

func (s *Shard) limitCatchUp(c core.Copying) {
	s.receiver.Limit.BytesPerSecond, s.sender.Limit.BytesPerSecond = c.TakeBytesMax, c.GiveBytesMax
}

// clientsWrote reports whether this node has recently stored entries other than those of a catch-up or repair.
func (s *Shard) clientsWrote(within core.Time) bool {
	return slices.ContainsFunc(s.shards, func(d *Shard) bool { return s.now.Mono-d.liveAt < within })
}

// pollCatchUp carries out the actions of the sender and the receiver, until they have no more.
func (s *Shard) pollCatchUp() {
	s = s.control()
	for s.carryOut(s.sender.Poll(s.now.Mono)) || s.carryOut(s.receiver.Poll(s.now.Mono)) {
	}
}

// pollCatchUpSoon schedules a poll. Use it while working on a replica, because a poll can work on others.
func (s *Shard) pollCatchUpSoon() {
	s = s.control()
	s.timers.Soonest(&s.catchUpAt, s.now.Mono, s.pollCatchUp)
}

// carryOut performs catch-up actions, and reports whether they may have caused further ones.
func (s *Shard) carryOut(a catchup.Actions) bool {
	for _, m := range a.Sends {
		s.send(m.To, m.Message)
	}
	for _, r := range a.Reads {
		s.readCommitted(r)
	}
	for _, w := range a.Writes {
		s.writeFetched(s.copies[w.Transfer.Stream], w, func() {
			s.fetchedAt = s.now.Mono
			s.receiver.Written(s.now.Mono, w.Transfer, s.clientsWrote(diskBusyFor))
			s.pollCatchUp()
		})
	}
	for _, t := range a.Failed {
		s.transferEnded(t, false)
	}
	for _, t := range a.Finished {
		s.transferEnded(t, true)
	}
	if a.WakeAt != 0 {
		s.timers.Soonest(&s.catchUpAt, a.WakeAt, s.pollCatchUp)
	}
	return len(a.Reads)+len(a.Failed)+len(a.Finished) > 0
}

// beginCatchUp fetches the entries that a replica lacks below a checkpoint from its leader.
func (s *Shard) beginCatchUp(p *peer, c *copyOf, m *core.Replicate) {
	cp := m.Checkpoint
	if cp.Index == 0 || cp.Index <= c.done && !m.Reject || m.Epoch < c.rep.Status().Epoch {
		c.rep.Step(s.now.Mono, m) // the replica has all entries, or the sender is no longer the leader
		s.mark(c)
		return
	}
	if !c.raft && m.Epoch > c.rep.Status().Epoch {
		return // the replica would install it later, when another transfer may have discarded the fetched entries
	}
	mem, err := stream.DecodeMemory(cp.Memory)
	if err != nil {
		s.note(8, "failed to read checkpoint", "stream", s.nameOf(c), "err", err)
		return
	}
	previous := c.paused
	if c.filling != nil {
		previous = c.filling.transfer
	}
	if s.cramped {
		s.releaseForSpace(c, mem)
	}
	t := catchup.Plan(s.now.Mono, c.id, previous,
		catchup.Log{Last: c.done, Epoch: c.doneEpoch, Next: c.next, Since: c.eldest, Corrupt: c.hurt},
		catchup.Target{Index: cp.Index, Start: cp.Start, EpochAt: mem.EpochAt, Keep: &c.def.Keep, Manifest: mem.Manifest(),
			MayOmit: s.version >= core.SafeMovesVersion && !c.def.Keep.Tier.Discard})
	if t != previous {
		s.note(0, "replica is catching up from a checkpoint", "stream", s.nameOf(c), "from", p.node, "above", t.Kept, "through", cp.Index)
	}
	// Plan has not checked the entries that are in flight, and the log of another epoch may not have them.
	if f := c.filling; f != nil && (t != previous || f.message.Epoch != m.Epoch || s.receiver.Silence(s.now.Mono, t) > catchUpSilenceMax) {
		s.receiver.Stop(previous)
	}
	s.dropHeal(c)
	c.filling, c.paused = &catchUp{transfer: t, message: m, manifest: mem.Manifest()}, nil
	s.mayInstall(c) // asks for the mark early
	s.receiver.Start(t, p.node, cp.Index)
	s.pollCatchUp()
}

// transferEnded continues a catch-up or repair whose transfer has finished or failed.
func (s *Shard) transferEnded(t *catchup.Transfer, finished bool) {
	switch c := s.copies[t.Stream]; {
	case c == nil:
	case c.filling != nil && c.filling.transfer == t:
		// If the transfer has failed or the replica rejects the checkpoint, the next checkpoint resumes it.
		if c.filling.awaitsMark = finished && !s.mayInstall(c); c.filling.awaitsMark {
			s.rouse(c)
			return
		}
		m := withStart(c.filling.message, c.startAfterCatchUp())
		c.filling, c.paused = nil, t
		if finished {
			c.rep.Step(s.now.Mono, m)
			s.work(c) // installs the checkpoint before another event can replace the transfer
		}
		s.mark(c)
	case c.healing == nil || c.healing.transfer != t:
	case finished:
		s.fetchBelowTail(c)
	case c.healing.backfill:
		s.pauseBackfill(c)
	default:
		s.repairFailed(c)
	}
}

// startAfterCatchUp returns the first offset that a replica will have on its disk when its catch-up is complete.
func (c *copyOf) startAfterCatchUp() core.Offset {
	t, m := c.filling.transfer, c.filling.manifest
	start := max(t.Start, c.filling.message.Checkpoint.Start)
	switch {
	case t.Kept > 0 && m.HasObjects() && start <= c.next: // it keeps its older records, even if the leader lacks them
		return max(c.start, m.Local)
	case t.Kept > 0 && (c.hasObjects || t.Start > 0):
		return max(start, c.start)
	}
	return start
}

// mayInstall reports whether a replica may complete its catch-up. If it will lack records within the local retention,
// the metadata must know that before the replica gets in sync.
func (s *Shard) mayInstall(c *copyOf) bool {
	m := c.filling.manifest
	return !m.HasObjects() || c.startAfterCatchUp() <= m.Local || s.markPartial(c, true)
}

// endCatchUp is called when a replica installs a checkpoint. It returns the index up to which the replica keeps its
// own entries.
func (s *Shard) endCatchUp(c *copyOf, cp *core.Checkpoint) (kept core.Index) {
	t := c.paused
	if c.filling != nil {
		t = c.filling.transfer
	}
	if t != nil && t.Reaches(cp.Index) {
		kept, c.eldest = t.Kept, t.Since
	}
	s.abandonCatchUp(c)
	return kept
}

// abandonCatchUp forgets a replica's running or interrupted catch-up.
func (s *Shard) abandonCatchUp(c *copyOf) {
	if c.filling != nil {
		s.stopTransfer(c.filling.transfer)
	}
	c.filling, c.paused = nil, nil
}

// stopTransfer stops a transfer in any kind of step.
func (s *Shard) stopTransfer(t *catchup.Transfer) {
	s.exclusively(func() {
		s.receiver.Stop(t)
		s.pollCatchUpSoon()
	})
}

// writeFetched stores entries that take effect with the next checkpoint. It calls written in a control step.
func (s *Shard) writeFetched(c *copyOf, w catchup.Write, written func()) {
	if w.First {
		c.paused = nil
	}
	if c.unwritten {
		s.writeRules(c, 0)
	}
	s.submit(writeRef{c: c, written: written, write: core.Write{Stream: c.id, Road: c.road,
		Fill: true, Anew: w.First, Aside: w.Large, Entries: w.Entries}})
}
