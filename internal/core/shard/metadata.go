package shard

import "trine/internal/core"

// commandCost is the cost of a metadata command in units of the step's budget, without the streams that it changes.
const commandCost = 8

// replayMin is how many commands and streams a node that is not a member may apply in each step, whatever its budget.
const replayMin = 32

// applyLimit returns how many streams the metadata may still change in this step. A command that has begun does not
// take turns with other jobs, because failovers and all later commands wait for it. Nor does a node that serves no clients.
func (s *Shard) applyLimit() int {
	switch {
	case !s.meta.Member:
		return max(s.loop.FullBudget(), replayMin) - s.changesApplied
	case s.meta.Applying():
		return max(s.loop.FullBudget()/changeCost, 1) - s.changesApplied
	}
	return (s.loop.Budget() + changeCost - 1) / changeCost
}

// mayApplyCommand reports whether the next entry of the metadata may be applied in this step. If not, the replica is marked
// when it may.
func (s *Shard) mayApplyCommand() bool {
	if s.agreed.storage.Encoding() {
		return false
	}
	if s.applyLimit() > 0 {
		return true
	}
	s.postponeApply()
	return false
}

func (s *Shard) postponeApply() {
	if s.applyPostponed {
		return
	}
	s.applyPostponed = true
	resume := func() {
		s.applyPostponed = false
		s.agreed.Mark()
	}
	if s.meta.Member && !s.meta.Applying() {
		s.loop.Continue(resume)
	} else {
		s.loop.After(1, resume)
	}
}

// applyCommand applies a committed metadata command, or the next slice of it. The entry counts as applied only after the
// last slice, because leases and other nodes rely on everything up to that index being in effect.
func (s *Shard) applyCommand(e *core.Entry) {
	limit, member, changed := s.applyLimit(), s.meta.Member, 0
	complete := func() {
		if !s.meta.Applying() && s.agreed.Applied < e.Index {
			s.writer.Apply(&s.agreed.storage, e)
		}
	}
	session, result := s.meta.Apply(e, limit, func() {
		complete()
		s.catalogChanged()
		changed = len(s.changes.Streams) + len(s.changes.Gone)
	})
	complete()
	if s.meta.Applying() {
		changed = limit
		s.postponeApply()
	}
	if member {
		s.loop.Spend(commandCost + changeCost*changed)
	}
	s.changesApplied += 1 + changed
	switch {
	case result == nil:
	case session == s.meta.Session:
		s.proposer.Complete(result.Seq, result.Data, nil)
	default:
		s.lease.ReportTo(session)
	}
}
