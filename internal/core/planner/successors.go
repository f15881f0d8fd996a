package planner

import (
	"slices"

	"trine/internal/core"
)

// A stream's second member is the successor: it takes over when the preferred leader fails. If the
// streams of each leader have different successors, all survivors share the load of a failed node.

// succeeds returns how many of a leader's streams another node takes over, including planned moves.
func (p *planner) succeeds(leader, successor core.NodeID) int {
	return p.Successions(leader, successor) + p.takeovers[[2]core.NodeID{leader, successor}]
}

// countTakeover adds n to the count for a stream on the nodes at.
func (p *planner) countTakeover(st *core.Stream, at []core.NodeID, n int) {
	if len(at) > 1 && st.Elects() {
		p.takeovers[[2]core.NodeID{at[0], at[1]}] += n
	}
}

// evenSuccessors plans steps that each give a stream a successor that its leader uses less. It reorders
// members where that helps. Only a larger difference is worth copying data.
func (p *planner) evenSuccessors(ids []core.NodeID) {
	partners := map[[2]core.NodeID]map[string]*core.Stream{}
	reorder := func(st *core.Stream, _, to core.NodeID) bool { return p.reorder(st, to) }
	swap := func(st *core.Stream, from, to core.NodeID) bool { return p.swap(st, from, to, partners) }
	p.moveSuccessors(ids, func(int) int { return 2 }, false, reorder)
	p.moveSuccessors(ids, func(most int) int { return 2 + most/4 }, true, swap)
}

// moveSuccessors calls move for streams and pairs of successors whose counts differ by at least
// the margin of the higher count, until the plan is exhausted. copies is set if move copies a replica.
func (p *planner) moveSuccessors(ids []core.NodeID, margin func(most int) int, copies bool, move mover) {
	for _, leader := range ids {
		if p.exhausted() {
			return
		}
		led, counts := map[core.NodeID][]hosted{}, map[core.NodeID]int{}
		for _, h := range p.streamsPreferring(leader) {
			if len(h.Members) > 1 && h.Elects() && len(h.At) < 2 {
				successor := h.Members[1].Node
				if copies {
					h.closed = p.closedZones(h.Stream, successor)
				}
				led[successor] = append(led[successor], h)
			}
		}
		others := slices.DeleteFunc(slices.Clone(ids), func(id core.NodeID) bool { return id == leader })
		for moved := true; moved && !p.exhausted(); {
			for _, id := range others {
				counts[id] = p.succeeds(leader, id)
			}
			moved = pairs(others, counts, func(from, to core.NodeID) bool {
				zone := p.zoneOf(to)
				return counts[from]-counts[to] >= margin(counts[from]) &&
					slices.ContainsFunc(led[from], func(h hosted) bool { return h.closed&zone == 0 && move(h.Stream, from, to) })
			})
		}
	}
}

// reorder plans to make another member the successor.
func (p *planner) reorder(st *core.Stream, to core.NodeID) bool {
	i := st.MemberOn(to)
	if i < 2 || !p.settled(st) || !p.avoidsPenalties(st, core.NodesOf(st.Members)) {
		return false
	}
	at := core.NodesOf(st.Members)
	at[1], at[i] = at[i], at[1]
	p.move(st, at)
	return true
}

// swap plans to move a stream's successor to another node, and a follower of a second stream in the
// opposite direction, so that both nodes keep their number of replicas. It caches its search in partners.
func (p *planner) swap(st *core.Stream, from, to core.NodeID, partners map[[2]core.NodeID]map[string]*core.Stream) bool {
	if p.Most-len(p.moves) < 2 {
		p.waits = true
		return false
	}
	if !p.replaceable(st, from, to) {
		return false
	}
	key := [2]core.NodeID{to, from}
	if partners[key] == nil {
		partners[key] = p.partners(to, from)
	}
	// Earlier steps of this plan may have outdated what is cached.
	topic := core.TopicOf(&st.Definition)
	partner := partners[key][topic]
	if partner == nil || !p.mayPartner(partner, to, from) {
		partner = partners[key][""]
		if partner == nil || !p.mayPartner(partner, to, from) ||
			!p.keepsTopicEven(st, from, to) || !p.keepsTopicEven(partner, to, from) {
			return false
		}
	} else if topic == "" && !p.keepsTopicEven(partner, to, from) {
		return false
	}
	p.move(st, replaced(st, from, to))
	p.move(partner, replaced(partner, to, from))
	return true
}

// partners returns, by topic, a stream for which mayPartner is true. The one under "" does not make
// its topic less even either.
func (p *planner) partners(from, to core.NodeID) map[string]*core.Stream {
	found := map[string]*core.Stream{}
	for _, h := range p.streamsOn(from) {
		topic := core.TopicOf(&h.Definition)
		neutral := found[""] == nil && p.keepsTopicEven(h.Stream, from, to)
		if !neutral && found[topic] != nil || !p.mayPartner(h.Stream, from, to) {
			continue
		}
		if found[topic] = h.Stream; neutral {
			found[""] = h.Stream
		}
	}
	return found
}

// mayPartner reports whether a stream's follower can move between two nodes without making successors less even.
func (p *planner) mayPartner(st *core.Stream, from, to core.NodeID) bool {
	i, leader := st.MemberOn(from), st.Members[0].Node
	if i == 0 || i == 1 && st.Elects() && p.succeeds(leader, from) <= p.succeeds(leader, to) {
		return false
	}
	return p.replaceable(st, from, to)
}

// keepsTopicEven reports whether moving a replica leaves the stream's topic at least as evenly spread.
func (p *planner) keepsTopicEven(st *core.Stream, from, to core.NodeID) bool {
	has := p.spreadOf(st).Replicas
	return has == nil || has[from] > has[to]
}
