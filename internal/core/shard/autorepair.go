package shard

import (
	"slices"

	"trine/internal/core"
)

// outages measures how long nodes have been down, for automatic repair. Every node does so with its own monotonic
// clock, so a new metadata leader continues where the previous one stopped. A node that restarts begins at zero, which
// can only postpone a repair.
type outages struct {
	measuredAt core.Time
	nodes      map[core.NodeID]outage
}

type outage struct {
	failure core.Revision // identifies the outage
	elapsed core.Time
}

// outageStepMax bounds what one heartbeat adds to an outage, in case this process was suspended.
const outageStepMax = core.Second

// measureOutages advances the outage of a node while it is the only one that is down, and this node is part of a
// working cluster. After a power failure or a partition, the last node to return thus still gets the whole delay.
func (s *Shard) measureOutages() {
	o := &s.outages
	step := min(s.now.Mono-o.measuredAt, outageStepMax)
	o.measuredAt = s.now.Mono
	id, failure := s.machine.SoleFailure()
	if id == 0 || !s.member || !s.sure() {
		return
	}
	if o.nodes == nil {
		o.nodes = map[core.NodeID]outage{}
	}
	next := outage{failure: failure}
	if known := o.nodes[id]; known.failure == failure {
		next.elapsed = known.elapsed + step
	}
	o.nodes[id] = next
}

// downFor returns how much of the repair delay has elapsed for a node's current outage.
func (s *Shard) downFor(id core.NodeID) core.Time {
	if sole, failure := s.machine.SoleFailure(); sole == id && s.outages.nodes[id].failure == failure {
		return s.outages.nodes[id].elapsed
	}
	return 0
}

// reviewPause is the time per stream between two examinations of a repair that is waiting. They block the event loops,
// and a node may be down for days, so a large cluster makes them less often.
const reviewPause = core.Millisecond

// repairsRecentlyReviewed reports whether the next plan may skip that examination. If not, it counts as made.
func (s *Shard) repairsRecentlyReviewed() bool {
	a := &s.arranging
	if a.nodes < a.reviewed && s.now.Mono < a.reviewed+core.Time(len(s.views))*reviewPause {
		return true
	}
	a.reviewed = s.now.Mono
	return false
}

// replaceable implements catalog.Planning.Replaceable.
func (s *Shard) replaceable(st *core.Stream, id core.NodeID) bool {
	return s.opt.Replaceable != nil && s.opt.Replaceable(st, id, s.machine.Document)
}

// logRepair logs a planned change of a repair, unless only its counts differ.
func (s *Shard) logRepair(r *core.Repair) {
	old := s.machine.Repair(r.Node)
	sameReason := func(a, b core.RepairObstacle) bool { return a.Reason == b.Reason }
	if r.State == old.State && r.Failure == old.Failure && r.BeginsAt == old.BeginsAt &&
		(r.State != core.RepairBlocked || slices.EqualFunc(r.Obstacles, old.Obstacles, sameReason)) {
		return
	}
	switch r.State {
	case core.RepairPending:
		s.note(0, "automatic repair scheduled", "node", r.Node, "replicas", r.Replicas, "begins_in_s", (r.BeginsAt-s.now.Wall+500)/1000)
	case core.RepairRunning:
		s.note(4, "automatic repair started", "node", r.Node, "replicas", r.Replicas)
	case core.RepairBlocked:
		for _, o := range r.Obstacles {
			s.note(4, "automatic repair is blocked", "node", r.Node, "reason", o.Reason, "replicas", o.Replicas, "example", o.Example)
		}
	case core.RepairCompleted:
		s.note(0, "automatic repair completed", "node", r.Node)
	default:
		if old.State != core.RepairCompleted && old.State != core.RepairOff {
			s.note(0, "automatic repair canceled", "node", r.Node)
		}
	}
}
