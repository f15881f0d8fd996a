package topology

import (
	"slices"

	"trine/internal/core"
)

// Places returns the nodes for a group's replicas, the master first, or nil if they can be anywhere.
// Slaves are spread over zones. Those that a queue already has stay, even while their node is down, so
// that the result does not depend on whether a failure was noticed just before or just after a change.
func (g *Group) Places(nodes []core.NodeInfo, has ...core.NodeID) []core.NodeID {
	policy := g.Policy()
	at := g.place(nodes, policy.Copies, has)
	if want := g.replicas(nodes, policy, at); want > policy.Copies {
		return g.place(nodes, want, has)
	}
	return at
}

// place is Places for a given number of replicas.
func (g *Group) place(p placer, want int, has []core.NodeID) []core.NodeID {
	at := g.ownNodes(p)
	if len(at) == 0 {
		return nil
	}
	if len(has) > 0 && has[0] == at[0] {
		kept := p.fill(slices.Clone(at), want, slices.DeleteFunc(slices.Clone(has), func(id core.NodeID) bool {
			return p.node(id) == nil
		}))
		at = append(at, slices.DeleteFunc(slices.Clone(has), func(id core.NodeID) bool {
			return slices.Contains(at, id) || !slices.Contains(kept, id)
		})...)
	}
	if len(at) < want {
		at = p.fill(at, want, p.ring(at[0]))
	}
	return at[:min(len(at), want)]
}

// ownNodes returns the group's configured nodes, or else its home node. It omits nodes that have left the cluster.
func (g *Group) ownNodes(p placer) []core.NodeID {
	removed := func(id core.NodeID) bool {
		n := p.node(id)
		return n == nil || n.Witness
	}
	at := slices.DeleteFunc(slices.Clone(g.Nodes), removed)
	if len(at) == 0 && !removed(g.Home) {
		return []core.NodeID{g.Home}
	}
	return at
}

// Detached reports whether a group does not depend on its master's node, because that node was removed, is being drained,
// or does not serve RocketMQ. Any node can then serve the group, by forwarding requests to the leaders of its queues.
func (g *Group) Detached(nodes []core.NodeInfo) bool {
	at := g.ownNodes(nodes)
	if len(at) == 0 {
		return true
	}
	master := placer(nodes).node(at[0])
	_, serves := master.Addresses[AddressName]
	return master.Draining || !serves
}

// replicas returns how many replicas the group's queues get if the first ones are on the nodes at.
// A complete list of nodes is kept as given.
func (g *Group) replicas(nodes placer, p core.Policy, at []core.NodeID) int {
	if !p.Raft() || len(g.Nodes) == p.Copies {
		return p.Copies
	}
	spanned := 0
	for i, id := range at {
		if nodes.inZone(at[:i], nodes.zone(id)) == 0 {
			spanned++
		}
	}
	return core.LayoutOf(nodes).Replicas(p, spanned)
}

// placer chooses among the cluster's nodes.
type placer []core.NodeInfo

func (p placer) node(id core.NodeID) *core.NodeInfo {
	if i := slices.IndexFunc(p, func(n core.NodeInfo) bool { return n.Node == id }); i >= 0 {
		return &p[i]
	}
	return nil
}

func (p placer) zone(id core.NodeID) string {
	if n := p.node(id); n != nil {
		return n.Rack
	}
	return ""
}

// inZone counts the nodes of at that are in a zone.
func (p placer) inZone(at []core.NodeID, zone string) (n int) {
	for _, id := range at {
		if p.zone(id) == zone {
			n++
		}
	}
	return n
}

// crowding counts the pairs of nodes in at that share a zone.
func (p placer) crowding(at []core.NodeID) (n int) {
	for i, id := range at {
		n += p.inZone(at[:i], p.zone(id))
	}
	return n
}

// ring returns the nodes that can take a slave, in the order in which a master prefers them: those with
// higher ids first, so that masters have different slaves. For the same reason, the second master of a
// zone starts with the second node of each other zone, and so on.
func (p placer) ring(master core.NodeID) []core.NodeID {
	var ids []core.NodeID
	for i := range p {
		if _, serves := p[i].Addresses[AddressName]; serves && p[i].Alive && !p[i].Draining && p[i].Node != master {
			ids = append(ids, p[i].Node)
		}
	}
	slices.Sort(ids)
	start, _ := slices.BinarySearch(ids, master)
	home := p.zone(master)
	rank := p.inZone(ids[:start], home)
	var preferred, others []core.NodeID
	for k := range ids {
		i := (start + k) % len(ids)
		if zone := p.zone(ids[i]); zone != home && p.inZone(ids[:i], zone) == rank%p.inZone(ids, zone) {
			preferred = append(preferred, ids[i])
		} else {
			others = append(others, ids[i])
		}
	}
	return append(preferred, others...)
}

// fill adds candidates to at until it has want nodes: each time the first whose zone has the fewest.
func (p placer) fill(at []core.NodeID, want int, candidates []core.NodeID) []core.NodeID {
	for len(at) < want {
		best, fewest := core.NodeID(0), want
		for _, id := range candidates {
			if n := p.inZone(at, p.zone(id)); n < fewest && !slices.Contains(at, id) {
				best, fewest = id, n
			}
		}
		if best == 0 {
			break
		}
		at = append(at, best)
	}
	return at
}

// repairsMax is how many queues of one group move at a time.
const repairsMax = 8

// ZoneRepairs returns the next changes that spread a group's queues better over zones. It does not move
// masters, the group's configured nodes, or queues that an operator has moved.
func (v *View) ZoneRepairs(g *Group) (changes []core.Change) {
	nodes, moving := v.core.Cluster().Nodes(), 0
	for _, name := range v.Topics() {
		t := v.Topic([]byte(name))
		if t == nil || t.Shared != nil || t.Part(g.Name) == nil {
			continue
		}
		for _, q := range t.Part(g.Name).Queues {
			switch s := q.Stream.Load(); {
			case s == nil || s.Role != core.RoleOwn:
			case placer(nodes).copying(s):
				moving++
			case len(changes) < repairsMax:
				if a := g.zoneRepair(nodes, s); a != nil {
					changes = append(changes, core.Change{Stream: s.Name, IfID: s.ID, Alter: a})
				}
			}
		}
	}
	return changes[:min(len(changes), max(0, repairsMax-moving))]
}

// copying reports whether a queue counts against repairsMax. A move that only adds a replica to a Raft
// group ends at once, so the group counts until the replica has caught up. A move to a failed node does not.
func (p placer) copying(s *core.Stream) bool {
	waits := false
	for _, m := range s.Members {
		switch n := p.node(m.Node); {
		case m.InSync:
		case n == nil || !n.Alive:
			waits = true
		case n.Reachable() && !n.Cramped && (s.To != nil || s.Policy.Raft()):
			return true
		}
	}
	return s.To != nil && !waits
}

// zoneRepair returns the change that spreads one queue better, or nil.
func (g *Group) zoneRepair(p placer, s *core.Stream) *core.Alteration {
	if s.Manual || s.Changing || s.To != nil || len(s.At) < 2 || len(s.Members) < s.Policy.Copies {
		return nil
	}
	var now []core.NodeID
	for _, m := range s.Members {
		if n := p.node(m.Node); !m.InSync || n == nil || !n.Reachable() || n.Draining {
			return nil
		}
		now = append(now, m.Node)
	}
	fixed := slices.DeleteFunc(slices.Clone(now), func(id core.NodeID) bool { return id != now[0] && !slices.Contains(g.Nodes, id) })
	usable := slices.DeleteFunc(p.ring(now[0]), func(id core.NodeID) bool {
		n := p.node(id)
		return n.Doubted || n.Leaving || n.Cramped
	})
	candidates := slices.Concat(now, usable)
	at := p.fill(fixed, s.Policy.Copies, candidates)
	want := g.replicas(p, s.Policy, at)
	at = p.fill(at, want, candidates)
	switch {
	case len(at) != want:
	case want == len(now) && p.crowding(at) < p.crowding(now):
		return &core.Alteration{At: at}
	case want < len(now), want > len(now) && p.inZone(at, p.zone(at[0])) == want/2: // no longer two sites, or now two
		return &core.Alteration{At: at, Policy: &s.Policy} // without the policy, At would change its replica count
	}
	return nil
}
