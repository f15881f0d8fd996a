package standby

import (
	"slices"

	"trine/internal/core"
)

// adopt applies the parts of a queue's state one after another.
func (r *rounds) adopt(local *core.Stream, parts []core.QueueState, done func(error)) {
	r.f.w.env.Adopt(core.Adoption{Stream: local.ID, RoleRevision: local.RoleRevision, State: parts[0]}, func(err error) {
		if err != nil || len(parts) == 1 {
			done(err)
			return
		}
		r.adopt(local, parts[1:], done)
	})
}

// splitState divides a state into parts that together have the same effect, and whose lists have at most limit ranges.
// A fenced queue can report more ranges than one step of an event loop should apply. limit must be at least 2.
func splitState(s core.QueueState, limit int) (parts []core.QueueState) {
	if max(len(s.Unsettled), len(s.Returned), len(s.GivenUp)) <= limit {
		return []core.QueueState{s}
	}
	// An adoption never brings back a settled message, so a part lists the offsets of earlier parts as unsettled.
	var earlier []core.OffsetRange
	for ranges := range slices.Chunk(s.Unsettled, limit-1) {
		last := ranges[len(ranges)-1].To
		parts = append(parts, core.QueueState{Known: last + 1, Unsettled: slices.Concat(earlier, ranges)})
		earlier = []core.OffsetRange{{To: last}}
	}
	for ranges := range slices.Chunk(s.Returned, limit) {
		parts = append(parts, core.QueueState{Known: s.Known, Unsettled: earlier, Returned: ranges})
	}
	for ranges := range slices.Chunk(s.GivenUp, limit) {
		parts = append(parts, core.QueueState{Known: s.Known, Unsettled: earlier, GivenUp: ranges})
	}
	s.Unsettled, s.Returned, s.GivenUp = earlier, nil, nil
	return append(parts, s)
}
