package standby

import "trine/internal/core"

// fullCopy describes a local copy that has refused an append for lack of disk space or memory. Rounds normally apply a
// stream's state only after it has caught up, but such a copy can catch up only after acknowledgments or trims have
// made room.
type fullCopy struct {
	end      core.Offset
	verified core.Epoch // stream.verified, which the failed append resets
}

// leaveFull notes that a copy is no longer full, and may have passed a gap. It reports no gaps while it is full, because
// every retry would find the same one, and no round could end.
func (c *copier) leaveFull(s *stream) {
	if s.full != nil {
		s.full = nil
		c.f.rounds.foundGap()
	}
}

// mayFreeSpace reports whether the source's deletions apply to a full copy. They do not apply to a state stream, whose
// missing records may be the snapshot that replaces the deleted ones.
func (s *stream) mayFreeSpace() bool {
	return s.full != nil && s.class == DataStream && !s.diverged && s.full.verified >= s.progress.Epoch
}

// deletionsBelow reduces p to the acknowledgments and the trim of the offsets below end.
func deletionsBelow(p core.Progress, end core.Offset) core.Progress {
	p.Start = min(p.Start, end)
	if p.Queue == nil {
		return p
	}
	state := &core.QueueState{Known: min(p.Queue.Known, end)}
	for _, r := range p.Queue.Unsettled {
		if r.From < end {
			state.Unsettled = append(state.Unsettled, core.OffsetRange{From: r.From, To: min(r.To, end-1)})
		}
	}
	p.Queue = state
	return p
}
