package catalog

import (
	"slices"

	"trine/internal/core"
)

// A stream's second member is the successor: it takes over when the preferred leader fails. If the
// streams of each leader have different successors, all survivors share the load of a failed node.

// successorWeight is how many replicas one stream with the same leader and successor counts for when
// a stream is placed. Totals alone would repeat the same few pairs.
const successorWeight = 4

// chooseSuccessor moves the follower that least often succeeds ms[0] to the second position.
func (c *Catalog) chooseSuccessor(ms []core.Member) {
	for i := 2; i < len(ms); i++ {
		if counts := c.nodes[ms[0].Node].successors; counts[ms[i].Node] < counts[ms[1].Node] {
			ms[1], ms[i] = ms[i], ms[1]
		}
	}
}

// succeeds returns how many of a leader's streams another node takes over, including planned moves.
func (p *planner) succeeds(leader, successor core.NodeID) int {
	return p.nodes[leader].successors[successor] + p.takeovers[[2]core.NodeID{leader, successor}]
}

// countTakeover adds n to the count for a stream on the nodes at.
func (p *planner) countTakeover(st *stream, at []core.NodeID, n int) {
	if len(at) > 1 && st.elects() {
		p.takeovers[[2]core.NodeID{at[0], at[1]}] += n
	}
}

// evenSuccessors plans steps that each give a stream a successor that its leader uses less. It reorders
// members where that helps. Only a larger difference is worth copying data.
func (p *planner) evenSuccessors(ids []core.NodeID) {
	partners := map[[2]core.NodeID]map[string]*stream{}
	reorder := func(st *stream, _, to core.NodeID) bool { return p.reorder(st, to) }
	swap := func(st *stream, from, to core.NodeID) bool { return p.swap(st, from, to, partners) }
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
			if len(h.Members) > 1 && h.elects() && len(h.At) < 2 {
				successor := h.Members[1].Node
				if copies {
					h.closed = p.closedZones(h.stream, successor)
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
					slices.ContainsFunc(led[from], func(h hosted) bool { return h.closed&zone == 0 && move(h.stream, from, to) })
			})
		}
	}
}

// reorder plans to make another member the successor.
func (p *planner) reorder(st *stream, to core.NodeID) bool {
	i := st.memberOn(to)
	if i < 2 || !p.settled(st) || !p.avoidsPenalties(st, nodesOf(st.Members)) {
		return false
	}
	at := nodesOf(st.Members)
	at[1], at[i] = at[i], at[1]
	p.move(st, at)
	return true
}

// swap plans to move a stream's successor to another node, and a follower of a second stream in the
// opposite direction, so that both nodes keep their number of replicas. It caches its search in partners.
func (p *planner) swap(st *stream, from, to core.NodeID, partners map[[2]core.NodeID]map[string]*stream) bool {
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
	topic := topicOf(&st.Definition)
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
func (p *planner) partners(from, to core.NodeID) map[string]*stream {
	found := map[string]*stream{}
	for _, h := range p.streamsOn(from) {
		topic := topicOf(&h.Definition)
		neutral := found[""] == nil && p.keepsTopicEven(h.stream, from, to)
		if !neutral && found[topic] != nil || !p.mayPartner(h.stream, from, to) {
			continue
		}
		if found[topic] = h.stream; neutral {
			found[""] = h.stream
		}
	}
	return found
}

// mayPartner reports whether a stream's follower can move between two nodes without making successors less even.
func (p *planner) mayPartner(st *stream, from, to core.NodeID) bool {
	i, leader := st.memberOn(from), st.Members[0].Node
	if i == 0 || i == 1 && st.elects() && p.succeeds(leader, from) <= p.succeeds(leader, to) {
		return false
	}
	return p.replaceable(st, from, to)
}

// keepsTopicEven reports whether moving a replica leaves the stream's topic at least as evenly spread.
func (p *planner) keepsTopicEven(st *stream, from, to core.NodeID) bool {
	has := p.topics.of(p.Catalog, &st.Definition).replicas
	return has == nil || has[from] > has[to]
}
