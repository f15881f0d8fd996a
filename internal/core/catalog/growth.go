package catalog

import (
	"slices"

	"trine/internal/core"
)

// growMax bounds the copies that one command adds, beyond those that it defines:
// each has to be filled by somebody.
const growMax = 1000

// choose gives the members of a stream to be: At first, as many as are asked for,
// then the least loaded living nodes, other racks before the same. Nodes that are drained get none.
func (c *Catalog) choose(d *core.Definition, topic spread) []core.Member {
	want := c.replicas(d.Policy, d.At, d.At)
	ms := make([]core.Member, 0, want)
	for _, id := range d.At {
		if len(ms) < want && (!c.nodes[id].draining || c.staysWithOwner(d, id)) {
			ms = append(ms, core.Member{Node: id, Disk: c.nodes[id].Disk})
		}
	}
	pinned := len(ms)
	for c.lacksReplica(d.Policy, d.At, ms) {
		n := c.pickFor(ms, topic)
		if n == nil {
			break
		}
		ms = append(ms, core.Member{Node: n.Node, Disk: n.Disk})
	}
	if c.zoned() && pinned < 2 {
		c.chooseSuccessor(ms)
	}
	for _, id := range c.nodeIDs { // better than nowhere
		if n := c.nodes[id]; len(ms) == 0 && n.alive && n.draining && !c.IsWitness(n.Disk) {
			ms = append(ms, core.Member{Node: id, Disk: n.Disk})
		}
	}
	return ms
}

// canPlace says whether one of the copies that choose would make could lead.
func (c *Catalog) canPlace(d *core.Definition) bool {
	if len(d.At) == 0 && slices.ContainsFunc(c.nodeIDs, c.takes) {
		return true
	}
	return slices.ContainsFunc(c.choose(d, spread{}), func(m core.Member) bool { return c.standing(m.Disk) })
}

// noSecondReplica explains why a definition is refused if beginsAlone is true.
const noSecondReplica = "only one node is available, and a majority of the replicas requires two; start the nodes that are down"

// AwaitsNodes reports whether a stream was not created because too many nodes were down or stopping.
func (res Result) AwaitsNodes() bool {
	return res.Kind == core.Unavailable && res.Detail == noSecondReplica
}

// beginsAlone reports whether a new Raft group would get one replica although the cluster has at least three nodes for
// it. Such a group would acknowledge writes that are on one disk, until two of the other nodes have returned.
func (c *Catalog) beginsAlone(d *core.Definition) bool {
	if c.version < core.SecondReplicaVersion || !d.Policy.Raft() || d.Policy.Copies < 2 {
		return false
	}
	eligible, available := 0, 0
	for _, id := range c.nodeIDs {
		if n := c.nodes[id]; n.Incarnation != 0 && !n.removed && !n.draining && !c.IsWitness(n.Disk) {
			eligible++
		}
		if c.takes(id) {
			available++
		}
	}
	return eligible >= 3 && available < 2 && len(c.choose(d, spread{})) < 2
}

// pick is pickFor without regard to a topic.
func (c *Catalog) pick(ms []core.Member) *node { return c.pickFor(ms, spread{}) }

// pickFor returns the node for one more replica in addition to ms, or nil. It prefers, in this
// order: the rack with the fewest of ms; the fewest preferred leaders of the topic (*); the fewest
// replicas of the topic; the fewest preferred leaders (*); the fewest replicas; the lowest id.
// The criteria with (*) apply only to the first replica, which is the preferred leader.
//
// From core.ZonesVersion on, followers vary (successors.go). In a topic with other partitions, a follower
// goes to the node with the fewest of its followers, then to the one that least often succeeds the leader.
func (c *Catalog) pickFor(ms []core.Member, topic spread) *node {
	var buffer [copiesMax]*node
	chosen := buffer[:0]
	for _, m := range ms {
		chosen = append(chosen, c.nodes[m.Node])
	}
	var best *node
	var bestLoad [6]int
	for _, id := range c.nodeIDs {
		n := c.nodes[id]
		if slices.Contains(chosen, n) || !c.takes(id) {
			continue
		}
		var load [6]int
		for _, other := range chosen {
			if other.rack == n.rack {
				load[0]++
			}
		}
		load[2], load[4], load[5] = topic.replicas[id], c.on[n.Disk].size(), n.firsts
		switch {
		case len(ms) == 0:
			load[1], load[3] = topic.leaders[id], n.firsts
		case !c.zoned():
		case len(topic.replicas) > 0:
			load[2] -= topic.leaders[id]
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

func (c *Catalog) grow() Result {
	if !c.unfinished {
		return Result{}
	}
	c.growStreams()
	return Result{}
}

// growStreams gives streams the copies that they asked for, up to growMax of them.
func (c *Catalog) growStreams() {
	c.unfinished = false
	left := growMax - c.growVotes(growMax)
	if c.plansReplicas() {
		return
	}
	for _, id := range c.short.list() {
		st := c.streams[id]
		if st.to != nil || st.Changing {
			continue
		}
		if left <= 0 {
			c.unfinished = true
			return
		}
		left -= c.growStream(st)
	}
}

// growStream adds replicas to a stream, and returns their number. It adds none while the stream has no leader
// to copy from. From core.PlannedReplicasVersion, the planner does this instead.
func (c *Catalog) growStream(st *stream) int {
	added := 0
	if st.Leader == 0 && !st.Policy.Raft() || c.plansReplicas() {
		return 0
	}
	ms := slices.Clone(st.Members)
	for c.lacksReplica(st.Policy, st.At, ms) {
		n := c.pick(ms)
		if n == nil {
			break
		}
		ms = append(ms, core.Member{Node: n.Node, Disk: n.Disk})
		added++
	}
	if added > 0 {
		c.place(st, ms)
	}
	return added
}

// growVoters makes three nodes vote in the catalog once there are three: two would
// be worse than one, since either's death would stop it.
func (c *Catalog) growVoters() {
	st := c.streams[core.CatalogStream]
	if st.At != nil || len(st.Members) >= votersMax || c.alive < votersMax {
		return
	}
	ms := slices.Clone(st.Members)
	for len(ms) < votersMax {
		n := c.pickVoter(ms)
		if n == nil {
			return
		}
		ms = append(ms, core.Member{Node: n.Node, Disk: n.Disk})
	}
	c.place(st, ms)
}
