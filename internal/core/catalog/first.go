package catalog

import "trine/internal/core"

// A new stream under Raft is led from its making on, and every node that sees it being made
// knows by whom without being told (core/replica/first.go). Who sees it later is told by the
// leader, once linked and registered.

// FirstLeader gives who leads such a stream at first: the first of those that began it. Any
// other stream has none: a kind that it takes later begins with an election.
func (c *Catalog) FirstLeader(st *core.Stream) core.Member {
	if st.Policy.Raft() && st.Gen == 1 {
		for _, m := range c.First(st.ID) {
			if m.InSync && !c.IsWitness(m.Disk) {
				return m
			}
		}
	}
	return core.Member{}
}

// Saw says whether a run was in the cluster when a stream was made, without a break since.
func (c *Catalog) Saw(p core.Peer, st *core.Stream) bool {
	n := c.nodes[p.Node]
	return n != nil && n.alive && n.Peer == p && n.revision < st.Created
}

// setFirst records the members with which a Raft group begins. The stream must be new or being edited.
func (st *stream) setFirst(ms []core.Member) {
	st.first, st.WasReplicated = ms, len(ms) > 1
}
