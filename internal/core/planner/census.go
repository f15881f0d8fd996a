package planner

import "trine/internal/core"

// Census counts the obstacles to the repair of a failed node in slices, so that a plan need not examine all of its
// replicas at once. It is for a repair without a target, as in a cluster of three nodes with three replicas.
type Census struct {
	repair core.Repair
	moving int
	left   []core.StreamID
}

// NewCensus returns the census for the next plan, or nil if that needs none.
func NewCensus(v View, in Input) *Census {
	id, failure := v.SoleFailure()
	if id == 0 || v.RepairDelay() == 0 {
		return nil
	}
	p := newPlanner(v, in)
	if !p.needsRepair(id) || in.RecentlyReviewed && p.isWaiting(new(v.Repair(id))) || hasTarget(v, p.nodes[id].Disk) {
		return nil
	}
	return &Census{repair: core.Repair{Node: id, Failure: failure}, left: v.ReplicasOn(id)}
}

// Count examines up to limit replicas, and reports whether the census is complete. The metadata may change between calls.
func (x *Census) Count(v View, in Input, limit int) (done bool) {
	p, id, n := newPlanner(v, in), x.repair.Node, min(limit, len(x.left))
	wider := p.widerOutage(id)
	for _, s := range x.left[:n] {
		if st := v.Stream(s); st != nil && st.MemberOn(id) >= 0 && p.examine(st, &x.repair, wider, &x.moving) != nil {
			*x = Census{} // a target has appeared, so the plan must examine the replicas itself
			return true
		}
	}
	x.left = x.left[n:]
	return len(x.left) == 0
}
