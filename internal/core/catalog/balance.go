package catalog

import (
	"cmp"
	"slices"

	"trine/internal/core"
)

// balance plans steps that each make two nodes more alike. An even spread of each topic takes
// precedence over even totals. Balancing ends, because every step lowers one of these sums of
// squares and raises none before it: replicas by topic and node, replicas by node, preferred
// leaders by topic and node, preferred leaders by node, successors by leader and node. No step
// raises the sum that repairZones lowers: each stream's replicas by zone.
func (p *planner) balance() {
	var ids []core.NodeID
	for _, id := range p.nodeIDs {
		if p.usable(id) {
			ids = append(ids, id)
		}
	}
	for len(p.moves) < p.Most &&
		(p.evenTopics(ids, replicasOf, p.moveReplica) || p.evenTotals(ids, p.copies, replicasOf, p.moveReplica) ||
			p.evenTopics(ids, leadersOf, p.moveLeader) || p.evenTotals(ids, p.firsts, leadersOf, p.moveLeader) ||
			p.evenSuccessors(ids)) {
	}
}

// pairs calls step with two nodes of which the first has two more of something at least, the most
// different first, until it says true.
func pairs(ids []core.NodeID, has map[core.NodeID]int, step func(from, to core.NodeID) bool) bool {
	up := slices.Clone(ids)
	slices.SortStableFunc(up, func(a, b core.NodeID) int { return cmp.Compare(has[a], has[b]) })
	for i := len(up) - 1; i > 0; i-- {
		for _, to := range up[:i] {
			if has[up[i]]-has[to] < 2 {
				break
			}
			if step(up[i], to) {
				return true
			}
		}
	}
	return false
}

// counts selects what a balancing step compares.
type counts func(spread) map[core.NodeID]int

func replicasOf(s spread) map[core.NodeID]int { return s.replicas }
func leadersOf(s spread) map[core.NodeID]int  { return s.leaders }

// mover plans to move something of a stream between two nodes, and reports whether it could.
type mover func(st *stream, from, to core.NodeID) bool

// evenTopics plans one move between two nodes that differ by two or more within a topic.
func (p *planner) evenTopics(ids []core.NodeID, count counts, move mover) bool {
	for _, from := range ids {
		for _, s := range p.on[p.nodes[from].Disk].list() {
			st := p.streams[s]
			has := count(p.topics.of(p.Catalog, &st.Definition))
			for _, to := range ids {
				if has[from]-has[to] >= 2 && move(st, from, to) {
					return true
				}
			}
		}
	}
	return false
}

// evenTotals plans one move between two nodes whose totals differ by two or more, unless it would
// make a topic less even.
func (p *planner) evenTotals(ids []core.NodeID, totals map[core.NodeID]int, count counts, move mover) bool {
	return pairs(ids, totals, func(from, to core.NodeID) bool {
		for _, s := range p.on[p.nodes[from].Disk].list() {
			st := p.streams[s]
			has := count(p.topics.of(p.Catalog, &st.Definition))
			if (has == nil || has[from] > has[to]) && move(st, from, to) {
				return true
			}
		}
		return false
	})
}

// moveReplica is the mover for a replica.
func (p *planner) moveReplica(st *stream, from, to core.NodeID) bool {
	if !p.replaceable(st, from, to) {
		return false
	}
	p.replace(st, from, to)
	return true
}

// replaceable reports whether a replica may move between two nodes for the sake of balance.
func (p *planner) replaceable(st *stream, from, to core.NodeID) bool {
	if slices.Contains(st.At, from) || st.memberOn(to) >= 0 {
		return false
	}
	at, i := nodesOf(st.Members), st.memberOn(from)
	others := slices.Delete(at, i, i+1)
	return p.settled(st) && p.inZone(others, to) <= p.inZone(others, from)
}

// replace plans to move a replica, which keeps its position among the members.
func (p *planner) replace(st *stream, from, to core.NodeID) {
	at := nodesOf(st.Members)
	at[st.memberOn(from)] = to
	p.move(st, at)
}

// moveLeader is the mover for the preferred leadership.
func (p *planner) moveLeader(st *stream, from, to core.NodeID) bool {
	i := st.memberOn(to)
	if i <= 0 || st.Members[0].Node != from || len(st.At) > 0 || !p.settled(st) {
		return false
	}
	at := nodesOf(st.Members)
	at[0], at[i] = at[i], at[0]
	p.move(st, at)
	return true
}

// settled says whether a stream may be moved for balance's sake: all its copies are there and in sync,
// and nothing else is planned for it.
func (p *planner) settled(st *stream) bool {
	if st.ID == core.CatalogStream || st.to != nil || st.Changing || len(st.doubt) > 0 ||
		!st.Policy.Raft() && st.Leader == 0 || p.planned(st.ID) {
		return false
	}
	for _, m := range st.Members {
		if !p.standing(m.Disk) || !p.Living(m.Node) {
			return false
		}
		if !m.InSync {
			p.waits = true
			return false
		}
	}
	return true
}
