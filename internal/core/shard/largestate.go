package shard

import (
	"trine/internal/core"
	"trine/internal/core/shard/storage"
)

// applyMessagesMax is the number of messages after which a queue stops applying entries in one step, unless it is a ready
// leader. A large queue has a long tail, all of which it applies again after a restart.
const applyMessagesMax = 16 << 10

// mayApplyMore reports whether a replica that has just applied so many messages may continue. If not, it is marked when
// it may.
func (s *Shard) mayApplyMore(c *copyOf, applied core.Offset) bool {
	if c.Queue == nil || c.Leads && c.Ready || c.Def.Changing {
		return true
	}
	if applied >= applyMessagesMax && c.Applied < c.Log.Status().Committed {
		c.applyPostponed = true
		s.loop.Spend(s.loop.FullBudget())
		s.loop.Continue(func() {
			c.applyPostponed = false
			c.Mark()
		})
	}
	return !c.applyPostponed
}

// reviewStates applies Options.StatesBytes.
func (s *Shard) reviewStates() {
	all := make([]*storage.States, len(s.shards))
	for i, d := range s.shards {
		all[i] = d.writer.States
	}
	s.stateBytes = s.writer.ReviewStates(all)
}
