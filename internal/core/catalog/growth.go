package catalog

import (
	"slices"

	"trine/internal/core"
)

// placement chooses the nodes that commands do not specify, such as those of a new stream. Every node computes the
// result, so a change of these rules requires a new cluster version, unlike a change in package planner.
type placement struct{ *Catalog }

func (c *Catalog) placement() placement { return placement{c} }

// growMax bounds the copies that one command adds, beyond those that it defines:
// each has to be filled by somebody.
const growMax = 1000

// successorWeight is how many replicas one stream with the same leader and successor counts for when
// a stream is placed. Totals alone would repeat the same few pairs.
const successorWeight = 4

// choose gives the members of a stream to be: At first, as many as are asked for,
// then the least loaded living nodes, other racks before the same. Nodes that are drained get none.
func (pl placement) choose(d *core.Definition, topic core.Spread) []core.Member {
	want := pl.replicas(d.Policy, d.At, d.At)
	ms := make([]core.Member, 0, want)
	for _, id := range d.At {
		if len(ms) < want && (!pl.nodes[id].draining || pl.staysWithOwner(d, id)) {
			ms = append(ms, core.Member{Node: id, Disk: pl.nodes[id].Disk})
		}
	}
	pinned := len(ms)
	for pl.lacksReplica(d.Policy, d.At, ms) {
		n := pl.pickFor(ms, topic)
		if n == nil {
			break
		}
		ms = append(ms, core.Member{Node: n.Node, Disk: n.Disk})
	}
	if pl.has(ruleZones) && pinned < 2 {
		pl.chooseSuccessor(ms)
	}
	for _, id := range pl.nodeIDs { // better than nowhere
		if n := pl.nodes[id]; len(ms) == 0 && n.alive && n.draining && !pl.IsWitness(n.Disk) {
			ms = append(ms, core.Member{Node: id, Disk: n.Disk})
		}
	}
	return ms
}

// canPlace says whether one of the copies that choose would make could lead.
func (pl placement) canPlace(d *core.Definition) bool {
	if len(d.At) == 0 && slices.ContainsFunc(pl.nodeIDs, pl.takes) {
		return true
	}
	return slices.ContainsFunc(pl.choose(d, core.Spread{}), func(m core.Member) bool { return pl.standing(m.Disk) })
}

// noSecondReplica explains why a definition is refused if beginsAlone is true.
const noSecondReplica = "only one node is available, and a majority of the replicas requires two; start the nodes that are down"

// AwaitsNodes reports whether a stream was not created because too many nodes were down or stopping.
func (res Result) AwaitsNodes() bool {
	return res.Kind == core.Unavailable && res.Detail == noSecondReplica
}

// beginsAlone reports whether a new Raft group would get one replica although the cluster has at least three nodes for
// it. Such a group would acknowledge writes that are on one disk, until two of the other nodes have returned.
func (pl placement) beginsAlone(d *core.Definition) bool {
	if !pl.has(ruleSecondReplica) || !d.Policy.Raft() || d.Policy.Copies < 2 {
		return false
	}
	eligible, available := 0, 0
	for _, id := range pl.nodeIDs {
		if n := pl.nodes[id]; n.Incarnation != 0 && !n.removed && !n.draining && !pl.IsWitness(n.Disk) {
			eligible++
		}
		if pl.takes(id) {
			available++
		}
	}
	return eligible >= 3 && available < 2 && len(pl.choose(d, core.Spread{})) < 2
}

// pick is pickFor without regard to a topic.
func (pl placement) pick(ms []core.Member) *node { return pl.pickFor(ms, core.Spread{}) }

// pickFor returns the node for one more replica in addition to ms, or nil. It prefers, in this
// order: the rack with the fewest of ms; the fewest preferred leaders of the topic (*); the fewest
// replicas of the topic; the fewest preferred leaders (*); the fewest replicas; the lowest id.
// The criteria with (*) apply only to the first replica, which is the preferred leader.
//
// Followers vary, so that a failed leader has many successors. In a topic with other partitions, a follower
// goes to the node with the fewest of its followers, then to the one that least often succeeds the leader.
func (pl placement) pickFor(ms []core.Member, topic core.Spread) *node {
	var buffer [copiesMax]*node
	chosen := buffer[:0]
	for _, m := range ms {
		chosen = append(chosen, pl.nodes[m.Node])
	}
	var best *node
	var bestLoad [6]int
	for _, id := range pl.nodeIDs {
		n := pl.nodes[id]
		if slices.Contains(chosen, n) || !pl.takes(id) {
			continue
		}
		var load [6]int
		for _, other := range chosen {
			if other.rack == n.rack {
				load[0]++
			}
		}
		load[2], load[4], load[5] = topic.Replicas[id], pl.on[n.Disk].size(), n.firsts
		switch {
		case len(ms) == 0:
			load[1], load[3] = topic.Leaders[id], n.firsts
		case !pl.has(ruleZones):
		case len(topic.Replicas) > 0:
			load[2] -= topic.Leaders[id]
			load[3] = chosen[0].successors[id]
		case len(ms) == 1:
			load[4] += successorWeight * chosen[0].successors[id]
		}
		if best == nil || slices.Compare(load[:], bestLoad[:]) < 0 {
			best, bestLoad = n, load
		}
	}
	return best
}

func (pl placement) applyGrow(r *reader) Result {
	if r.bad() {
		return r.invalid()
	}
	if pl.unfinished {
		pl.growStreams()
	}
	return Result{}
}

// growStreams gives streams the copies that they asked for, up to growMax of them.
func (pl placement) growStreams() {
	pl.unfinished = false
	left := growMax - pl.growVotes(growMax)
	if !pl.has(rulePlannedReplicas) {
		pl.growShortStreams(left)
	}
}

// growVoters makes three nodes vote in the catalog once there are three: two would
// be worse than one, since either's death would stop it.
func (pl placement) growVoters() {
	st := pl.streams[core.CatalogStream]
	if st.At != nil || len(st.Members) >= votersMax || pl.alive < votersMax {
		return
	}
	ms := slices.Clone(st.Members)
	for len(ms) < votersMax {
		n := pl.pickVoter(ms)
		if n == nil {
			return
		}
		ms = append(ms, core.Member{Node: n.Node, Disk: n.Disk})
	}
	pl.place(st, ms)
}

// chooseSuccessor moves the follower that least often succeeds ms[0] to the second position.
func (pl placement) chooseSuccessor(ms []core.Member) {
	for i := 2; i < len(ms); i++ {
		if counts := pl.nodes[ms[0].Node].successors; counts[ms[i].Node] < counts[ms[1].Node] {
			ms[1], ms[i] = ms[i], ms[1]
		}
	}
}

// spread counts the replicas of a topic. A partition that is being moved counts for its targets.
func (c *Catalog) spread(topic string) core.Spread {
	s := core.Spread{Replicas: map[core.NodeID]int{}, Leaders: map[core.NodeID]int{}}
	c.names.Each(topic, func(_ string, st *stream) {
		switch {
		case core.TopicOf(&st.Definition) != topic:
		case st.to != nil:
			s.Add(st.to, 1)
		default:
			s.Add(core.NodesOf(st.Members), 1)
		}
	})
	return s
}
