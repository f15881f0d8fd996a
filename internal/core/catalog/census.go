package catalog

import "trine/internal/core"

// Census counts the obstacles to the repair of a failed node in slices, so that a plan need not examine all of its
// replicas at once. It is for a repair without a target, as in a cluster of three nodes with three replicas.
type Census struct {
	repair core.Repair
	moving int
	left   []core.StreamID
}

// NewCensus returns the census for the next plan, or nil if that needs none.
func (c *Catalog) NewCensus(with Planning) *Census {
	id, failure := c.SoleFailure()
	if id == 0 || c.version < core.RepairVersion || c.RepairDelay() == 0 {
		return nil
	}
	p := c.planner(with)
	if !p.needsRepair(id) || with.RecentlyReviewed && p.isWaiting(new(c.Repair(id))) || c.hasTarget(c.nodes[id].Disk) {
		return nil
	}
	return &Census{repair: core.Repair{Node: id, Failure: failure}, left: c.copiesOn(id)}
}

// Count examines up to limit replicas, and reports whether the census is complete. The catalog may change between calls.
func (c *Catalog) Count(x *Census, with Planning, limit int) (done bool) {
	p, id, n := c.planner(with), x.repair.Node, min(limit, len(x.left))
	wider := p.widerOutage(id)
	for _, s := range x.left[:n] {
		if st := c.streams[s]; st != nil && st.memberOn(id) >= 0 && p.examine(st, &x.repair, wider, &x.moving) != nil {
			*x = Census{} // a target has appeared, so the plan must examine the replicas itself
			return true
		}
	}
	x.left = x.left[n:]
	return len(x.left) == 0
}
