package catalog

import (
	"fmt"
	"slices"

	"trine/internal/core"
)

// Zone returns the zone of a node, which is its rack.
func (c *Catalog) Zone(id core.NodeID) string {
	if n := c.nodes[id]; n != nil {
		return n.rack
	}
	return ""
}

// layout is not cached, because a command may place streams while it changes nodes.
func (c *Catalog) layout() (l core.Layout) {
	for _, id := range c.nodeIDs {
		if n := c.nodes[id]; n.Incarnation != 0 && !n.removed {
			l.Add(n.rack, c.IsWitness(n.Disk))
		}
	}
	return l
}

// inZone counts the nodes of at that are in the zone of node id.
func (c *Catalog) inZone(at []core.NodeID, id core.NodeID) (n int) {
	for _, other := range at {
		if c.nodes[other].rack == c.nodes[id].rack {
			n++
		}
	}
	return n
}

// countZones returns the number of zones among the nodes at.
func (c *Catalog) countZones(at []core.NodeID) (n int) {
	for i, id := range at {
		if c.inZone(at[:i], id) == 0 {
			n++
		}
	}
	return n
}

// replicas returns how many replicas a stream gets that has those on the nodes at, of which pinned were
// specified. It is p.Copies except in two sites; see core.Layout.Replicas. A complete placement is kept as given.
func (c *Catalog) replicas(p core.Policy, pinned, at []core.NodeID) int {
	if len(c.witnesses) == 0 || !p.Raft() || !c.has(ruleZones) || len(pinned) == p.Copies {
		return p.Copies
	}
	return c.layout().Replicas(p, c.countZones(at))
}

// lacksReplica reports whether a stream with the members ms gets another one.
func (pl placement) lacksReplica(p core.Policy, pinned []core.NodeID, ms []core.Member) bool {
	return len(ms) < p.Copies || p.Raft() && len(ms) < pl.replicas(p, pinned, core.NodesOf(ms))
}

// reviewZones makes the planner check the spread of all streams, if the cluster has several zones.
// Streams that were created during an outage, for example, can be repaired when a node returns.
func (c *Catalog) reviewZones() {
	if c.has(ruleZones) && !c.uneven && c.layout().Zones() > 1 {
		c.uneven = true
	}
}

// mostCrowded returns the index of the node that shares its zone with the most other nodes of at,
// the last among equals. It considers only the indexes that eligible accepts, and returns -1 for none.
func (c *Catalog) mostCrowded(at []core.NodeID, eligible func(i int) bool) int {
	best, most := -1, 0
	for i, id := range at {
		if n := c.inZone(at, id); n >= most && eligible(i) {
			best, most = i, n
		}
	}
	return best
}

// dropCrowded removes members until n are left, so that those remain spread over zones. It removes
// out-of-sync replicas first, and never the leader, an in-sync preferred leader or a replica in doubt.
func (mv moves) dropCrowded(st *stream, ms []core.Member, n int) []core.Member {
	for _, inSync := range []bool{false, true} {
		for len(ms) > n {
			i := mv.mostCrowded(core.NodesOf(ms), func(i int) bool {
				m := ms[i]
				return (i > 0 || !inSync) && m.InSync == inSync && m.Disk != st.lead && !slices.Contains(st.doubt, m.Disk)
			})
			if i < 0 {
				break
			}
			ms = slices.Delete(ms, i, i+1)
		}
	}
	return ms
}

// checkPolicy rejects an invalid policy. With needZones, it also rejects a minimum number of zones
// that the cluster does not have.
func (up updates) checkPolicy(name string, p core.Policy, needZones bool) Result {
	if err, invalid := p.Check().(*core.Error); invalid {
		return refused(core.Invalid, name, "%s", err.Detail)
	}
	if p.MinZones > 0 && !up.has(ruleZones) {
		return tooEarly(name, int(ruleZones))
	}
	if p.MinZones == 0 || !needZones {
		return Result{}
	}
	if err := up.layout().CheckMinZones(p.MinZones); err != nil {
		return refused(core.Invalid, name, "%s", err.Detail)
	}
	return Result{}
}

// checkZones rejects a placement whose replicas cannot reach the policy's minimum number of zones.
// The first replicas are on the nodes at, and the others can be anywhere.
func (mv moves) checkZones(name string, p core.Policy, at []core.NodeID, replicas int) Result {
	if p.MinZones == 0 || slices.ContainsFunc(at, func(id core.NodeID) bool { return mv.nodes[id] == nil }) {
		return Result{}
	}
	if zones := mv.countZones(at); zones+max(0, replicas-len(at)) < p.MinZones {
		return refused(core.Invalid, name, "a minimum of %d zones is required, but nodes %s span only %d; "+
			"choose nodes in more zones, or lower the minimum", p.MinZones, list(at), zones)
	}
	return Result{}
}

// checkAlteration checks the policy and the zones that a stream with the policy was has after ch.
// A restore, which renames its streams, and the end of a forced election may put back a minimum
// that the cluster does not meet yet. An earlier placement is no reason to reject a minimum: a front
// end may have accepted it for many streams already, so those that cannot meet it must refuse writes.
func (up updates) checkAlteration(ch *core.Change, was core.Policy) Result {
	p, at, replicas := was, ch.Alter.At, len(ch.Alter.At)
	if ch.Alter.Policy != nil {
		p, replicas = *ch.Alter.Policy, ch.Alter.Policy.Copies
		raised := p.MinZones > was.MinZones && ch.To == "" && !up.forcedElection(ch.IfID)
		if res := up.checkPolicy(ch.Stream, p, raised); res.Kind != core.OK {
			return res
		}
	}
	if at == nil || ch.To != "" {
		return Result{}
	}
	return up.moves().checkZones(ch.Stream, p, at, replicas)
}

// forcedElection reports whether a stream has one replica until its policy is restored; see GoesAlone.
func (up updates) forcedElection(id core.StreamID) bool {
	_, ok := up.documents.Get(fmt.Sprint(alonePrefix, id))
	return ok
}
