package planner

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
//
// Each kind of step searches once per plan; what a later kind makes possible is left to the next plan.
// A node that is low on space or demoted gives up replicas, but takes none.
func (p *planner) balance() {
	var ids []core.NodeID
	for _, id := range p.nodeIDs {
		if p.Takes(id) && p.Living(id) {
			ids = append(ids, id)
			p.waits = p.waits || p.penalties || !p.Roomy(id) // its recovery starts no review
		}
	}
	p.evenTopics(ids, p.streamsOn, replicasOf, p.moveReplica)
	p.evenTotals(ids, p.streamsOn, p.copies, replicasOf, p.moveReplica)
	p.evenTopics(ids, p.streamsPreferring, leadersOf, p.moveLeader)
	p.evenTotals(ids, p.streamsPreferring, p.firsts, leadersOf, p.moveLeader)
	p.evenSuccessors(slices.DeleteFunc(ids, func(id core.NodeID) bool { return !p.Roomy(id) }))
}

// exhausted reports whether the plan has as many moves as it may have.
func (p *planner) exhausted() bool { return len(p.moves) >= p.Most }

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
type counts func(core.Spread) map[core.NodeID]int

func replicasOf(s core.Spread) map[core.NodeID]int { return s.Replicas }
func leadersOf(s core.Spread) map[core.NodeID]int  { return s.Leaders }

// mover plans to move something of a stream between two nodes, and reports whether it could.
type mover func(st *core.Stream, from, to core.NodeID) bool

// evenTopics plans moves between nodes that differ by two or more within a topic.
func (p *planner) evenTopics(ids []core.NodeID, streams selector, count counts, move mover) {
	type target struct {
		id   core.NodeID
		zone zoneSet
	}
	targets := map[string][]target{} // by topic: the nodes that have two fewer than from
	for _, from := range ids {
		if p.exhausted() {
			return
		}
		clear(targets)
		for _, h := range streams(from) {
			has := count(h.topic)
			most := has[from]
			if most < 2 {
				continue
			}
			topic := core.TopicOf(&h.Definition)
			fewer, known := targets[topic]
			if !known {
				for _, to := range ids {
					if most-has[to] >= 2 && p.Roomy(to) {
						fewer = append(fewer, target{to, p.zoneOf(to)})
					}
				}
				targets[topic] = fewer
			}
			if slices.ContainsFunc(fewer, func(to target) bool { return h.closed&to.zone == 0 && move(h.Stream, from, to.id) }) {
				if delete(targets, topic); p.exhausted() {
					return
				}
			}
		}
	}
}

// evenTotals plans moves between nodes whose totals differ by two or more, unless they would make a
// topic less even.
func (p *planner) evenTotals(ids []core.NodeID, streams selector, totals map[core.NodeID]int, count counts, move mover) {
	failed := map[[2]core.NodeID]bool{}
	step := func(from, to core.NodeID) bool {
		pair, zone := [2]core.NodeID{from, to}, p.zoneOf(to)
		failed[pair] = failed[pair] || !p.Roomy(to) || !slices.ContainsFunc(streams(from), func(h hosted) bool {
			has := count(h.topic)
			return h.closed&zone == 0 && (has == nil || has[from] > has[to]) && move(h.Stream, from, to)
		})
		return !failed[pair]
	}
	for !p.exhausted() && pairs(ids, totals, step) {
	}
}

// moveReplica is the mover for a replica.
func (p *planner) moveReplica(st *core.Stream, from, to core.NodeID) bool {
	if p.returned != nil && !slices.Contains(p.returned, to) || !p.replaceable(st, from, to) {
		return false
	}
	if short := (shortage{}); !p.withRoom(st, p.Takes, &short)(to) {
		p.waits = true
		p.blockRebalancing(st, short)
		return false
	}
	p.move(st, replaced(st, from, to))
	return true
}

// replaceable reports whether a replica may move between two nodes for the sake of balance.
func (p *planner) replaceable(st *core.Stream, from, to core.NodeID) bool {
	if slices.Contains(st.At, from) || st.MemberOn(to) >= 0 {
		return false
	}
	if source, target := p.nodes[from].Rack, p.nodes[to].Rack; source != target {
		surplus := 0 // of the source zone over the target zone
		for _, m := range st.Members {
			switch p.nodes[m.Node].Rack {
			case source:
				surplus++
			case target:
				surplus--
			}
		}
		if surplus < 1 {
			return false
		}
	}
	return p.settled(st) && (!p.penalties || p.avoidsPenalties(st, replaced(st, from, to)))
}

// replaced returns a stream's nodes after a replica has moved. It keeps its position among the members.
func replaced(st *core.Stream, from, to core.NodeID) []core.NodeID {
	at := core.NodesOf(st.Members)
	at[st.MemberOn(from)] = to
	return at
}

// moveLeader is the mover for the preferred leadership.
func (p *planner) moveLeader(st *core.Stream, from, to core.NodeID) bool {
	i := st.MemberOn(to)
	if i <= 0 || st.Members[0].Node != from || len(st.At) > 0 || !p.settled(st) {
		return false
	}
	at := core.NodesOf(st.Members)
	at[0], at[i] = at[i], at[0]
	if !p.avoidsPenalties(st, at) {
		return false
	}
	p.move(st, at)
	return true
}

// settled says whether a stream may be moved for balance's sake: all its copies are there and in sync,
// and nothing else is planned for it.
func (p *planner) settled(st *core.Stream) bool {
	if st.ID == core.CatalogStream || st.To != nil || st.Changing || st.ComparingLogs ||
		!st.Policy.Raft() && st.Leader == 0 || p.planned(st.ID) {
		return false
	}
	for _, m := range st.Members {
		if !p.Running(m.Disk) || !p.Living(m.Node) {
			return false
		}
		if !m.InSync || st.IsPartial(m.Disk) {
			p.waits = true
			return false
		}
	}
	return true
}
