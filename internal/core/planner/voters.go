package planner

import (
	"slices"

	"trine/internal/core"
)

// voters returns the nodes that shall vote in the catalog, or nil if they do already or a change is
// in progress. It spreads the votes over zones, and within that keeps the present voters.
// Where that leaves a choice, it prefers nodes with healthy disks.
func (p *planner) voters() []core.NodeID {
	st := p.Stream(core.CatalogStream)
	if st.To != nil && !slices.ContainsFunc(st.To, func(id core.NodeID) bool { return !p.stays(id) }) {
		return nil
	}
	members := p.votersFirst(st)
	var running, down, spare, absent []core.NodeID
	for _, id := range members {
		n, votes := p.nodes[id], st.MemberOn(id) >= 0
		switch {
		case votes && n.Alive && p.Living(id):
			running = append(running, id)
		case votes && (n.Alive || !p.Absent(id)):
			down = append(down, id)
		case p.MayVote(id) && p.Living(id):
			spare = append(spare, id)
		case votes:
			absent = append(absent, id)
		}
	}
	want := p.voterCount(members)
	if want == 1 { // the only voter must be able to lead
		witness := func(id core.NodeID) bool { return p.nodes[id].Witness }
		running, spare = slices.DeleteFunc(running, witness), slices.DeleteFunc(spare, witness)
	}
	to := p.addVoters(p.addVoters(nil, slices.Concat(p.healthyDisksFirst(running), down, p.healthyDisksFirst(spare)), want), absent, want)
	switch {
	case len(to) == 0 || len(to)%2 == 0 && len(to) < len(st.Members):
		return nil // no node is available to make the number odd
	case len(to) < len(st.Members) && slices.ContainsFunc(p.nodeIDs, p.holdsOn):
		return nil // a drain reduces the number of voters only when it is about to end
	case len(to) == 1 && slices.ContainsFunc(st.Members, func(m core.Member) bool { return p.hasReplicasToDrain(m.Node) }):
		return nil // a drained node that is down may only be restarting: the metadata must not depend on one disk
	case p.writable(to) <= len(to)/2:
		return nil // the new voters could commit nothing, not even another change of the voters
	case !slices.ContainsFunc(to, func(id core.NodeID) bool { return p.Stores(id) && !p.nodes[id].Witness }):
		return nil // none of the new voters could lead
	case len(to) == len(st.Members) && !slices.ContainsFunc(to, func(id core.NodeID) bool { return st.MemberOn(id) < 0 }):
		return nil
	}
	return slices.DeleteFunc(members, func(id core.NodeID) bool { return !slices.Contains(to, id) })
}

// addVoters adds candidates to chosen until it has want nodes. Each is the first candidate among those
// whose zone has the fewest votes. A node that has never started has no known zone, and comes last.
func (p *planner) addVoters(chosen, candidates []core.NodeID, want int) []core.NodeID {
	votes := func(id core.NodeID) int {
		if p.nodes[id].Incarnation == 0 {
			return want
		}
		return p.InZone(chosen, id)
	}
	for len(chosen) < want && len(candidates) > 0 {
		best := 0
		for i, id := range candidates {
			if votes(id) < votes(candidates[best]) {
				best = i
			}
		}
		chosen = append(chosen, candidates[best])
		candidates = slices.Delete(candidates, best, best+1)
	}
	return chosen
}

// voterCount returns how many of the members vote. Three are better than five where only three survive
// the loss of any zone, as with four nodes in one zone and one in each of two others.
func (p *planner) voterCount(members []core.NodeID) int {
	want, spread := votersFor(len(members)), 0
	for i, id := range members {
		if p.nodes[id].Incarnation == 0 {
			return want
		}
		if p.InZone(members[:i], id) <= want/2-1 {
			spread++
		}
	}
	if spread < want && p.CountZones(members) >= 3 {
		return 3
	}
	return want
}

// votersFor returns how many of so many nodes vote: an even number would be worse than one less.
func votersFor(members int) int {
	switch {
	case members < 3:
		return 1
	case members < 5:
		return 3
	}
	return 5
}

// healthyDisksFirst sorts nodes in place: healthy disks, slow or almost full ones, witnesses, which cannot lead, and
// finally disks that accept no writes.
func (p *planner) healthyDisksFirst(ids []core.NodeID) []core.NodeID {
	rank := func(id core.NodeID) int {
		switch {
		case !p.Stores(id):
			return 3
		case p.nodes[id].Witness:
			return 2
		case !p.Roomy(id):
			return 1
		}
		return 0
	}
	slices.SortStableFunc(ids, func(a, b core.NodeID) int { return rank(a) - rank(b) })
	return ids
}

// writable counts the nodes that respond, and whose disks accept writes.
func (p *planner) writable(ids []core.NodeID) (n int) {
	for _, id := range ids {
		if p.Stores(id) {
			n++
		}
	}
	return n
}

// holdsOn reports whether a running node is being drained and still has replicas.
func (p *planner) holdsOn(id core.NodeID) bool { return p.nodes[id].Alive && p.hasReplicasToDrain(id) }

func (p *planner) hasReplicasToDrain(id core.NodeID) bool {
	return p.nodes[id].Draining && len(p.ReplicasToDrain(id)) > 0
}

// stays reports whether a node is a member and not about to leave.
func (p *planner) stays(id core.NodeID) bool { return !p.nodes[id].Removed && !p.nodes[id].Draining }

// votersFirst returns the nodes that stay in the cluster: the voters in their order, then the others.
func (p *planner) votersFirst(st *core.Stream) []core.NodeID {
	ids := core.NodesOf(st.Members)
	for _, id := range p.nodeIDs {
		if st.MemberOn(id) < 0 && p.nodes[id].Incarnation != 0 {
			ids = append(ids, id)
		}
	}
	return slices.DeleteFunc(ids, func(id core.NodeID) bool { return !p.stays(id) })
}
