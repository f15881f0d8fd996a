package catalog

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// Admission is the planner's decision about the replicas that a stream has requested; see admission.go. It applies only
// to the stream as it was at Revision. Without Add and Withdraw, it begins the move that is waiting.
type Admission struct {
	Stream   core.StreamID
	Revision core.Revision
	Add      []core.NodeID // get a replica
	Withdraw bool          // removes the new replicas that are not in sync yet
}

func (a *Admission) fields(w *wire.Coder) {
	wire.Uint(w, 1, &a.Stream)
	wire.Int(w, 2, &a.Revision)
	nodes(w, 3, &a.Add)
	w.Flag(4, &a.Withdraw)
}

func (c *Catalog) plansReplicas() bool { return c.version >= core.PlannedReplicasVersion }

// awaitsAdmission reports whether a stream's move has targets that have no replica yet. The order of the members does not
// reflect the move until they have.
func (c *Catalog) awaitsAdmission(st *stream) bool {
	return c.plansReplicas() && st.ID != core.CatalogStream &&
		slices.ContainsFunc(st.to, func(id core.NodeID) bool { return st.memberOn(id) < 0 })
}

// admit applies an admission, and reports whether it was still valid.
func (c *Catalog) admit(a *Admission) bool {
	st := c.streams[a.Stream]
	if st == nil || !c.plansReplicas() || st.ID == core.CatalogStream || st.Revision != a.Revision || !c.hasSource(st) {
		return false
	}
	switch {
	case a.Withdraw:
		c.place(st, slices.DeleteFunc(slices.Clone(st.Members), st.isCopying))
	case len(a.Add) > 0:
		if st.to != nil || !c.mayMove(st, append(nodesOf(st.Members), a.Add...)) {
			return false
		}
		members := slices.Clone(st.Members)
		for _, id := range a.Add {
			members = append(members, core.Member{Node: id, Disk: c.nodes[id].Disk})
		}
		c.place(st, members)
	case c.awaitsAdmission(st):
		c.placeForMove(st)
	default:
		return false
	}
	return true
}

// dropWaitingMoves ends the moves that have yet to give a replica to a node that can no longer get one. Their streams
// keep their replication factor, so the planner chooses other nodes for any missing replicas.
func (c *Catalog) dropWaitingMoves(target core.NodeID) {
	for _, id := range slices.Clone(c.moving.list()) {
		if st := c.streams[id]; c.awaitsAdmission(st) && slices.Contains(st.to, target) && st.memberOn(target) < 0 {
			c.heads(st, nil)
			c.edit(st).At = nil
		}
	}
}

// isCopying reports whether a replica has never been in sync, so that no acknowledged message depends on it.
func (st *stream) isCopying(m core.Member) bool {
	return slices.Contains(st.Copying, m.Disk) && !m.InSync && !st.ReceivedAll(m) && m.Disk != st.lead
}

// trackNewReplicas updates st.Copying for the members that a stream is about to get.
func (c *Catalog) trackNewReplicas(st *stream, members []core.Member) {
	if !c.plansReplicas() || st.ID == core.CatalogStream {
		return
	}
	var added []core.DiskID
	for _, m := range members {
		if !m.InSync && (st.member(m.Disk) < 0 || slices.Contains(st.Copying, m.Disk)) {
			added = append(added, m.Disk)
		}
	}
	c.edit(st).Copying = added
	c.copying.set(st.ID, len(added) > 0)
}
