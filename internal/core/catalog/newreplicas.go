package catalog

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

func admissionFields(a *core.Admission, w *wire.Coder) {
	wire.Uint(w, 1, &a.Stream)
	wire.Int(w, 2, &a.Revision)
	nodes(w, 3, &a.Add)
	w.Flag(4, &a.Withdraw)
}

// awaitsAdmission reports whether a stream's move has targets that have no replica yet. The order of the members does not
// reflect the move until they have.
func (c *Catalog) awaitsAdmission(st *stream) bool {
	return c.has(rulePlannedReplicas) && st.ID != core.CatalogStream &&
		slices.ContainsFunc(st.to, func(id core.NodeID) bool { return st.MemberOn(id) < 0 })
}

// admit applies an admission, and reports whether it was still valid.
func (mv moves) admit(a *core.Admission) bool {
	st := mv.streams[a.Stream]
	if st == nil || !mv.has(rulePlannedReplicas) || st.ID == core.CatalogStream || st.Revision != a.Revision || !mv.hasSource(st) {
		return false
	}
	switch {
	case a.Withdraw:
		mv.place(st, slices.DeleteFunc(slices.Clone(st.Members), st.isCopying))
	case len(a.Add) > 0:
		if st.to != nil || !mv.mayMove(st, append(core.NodesOf(st.Members), a.Add...)) {
			return false
		}
		members := slices.Clone(st.Members)
		for _, id := range a.Add {
			members = append(members, core.Member{Node: id, Disk: mv.nodes[id].Disk})
		}
		mv.place(st, members)
	case mv.awaitsAdmission(st):
		mv.placeForMove(st)
	default:
		return false
	}
	return true
}

// dropWaitingMoves ends the moves that have yet to give a replica to a node that can no longer get one. Their streams
// keep their replication factor, so the planner chooses other nodes for any missing replicas.
func (mv moves) dropWaitingMoves(target core.NodeID) {
	for _, id := range slices.Clone(mv.moving.list()) {
		if st := mv.streams[id]; mv.awaitsAdmission(st) && slices.Contains(st.to, target) && st.MemberOn(target) < 0 {
			mv.heads(st, nil)
			mv.edit(st).At = nil
		}
	}
}

// isCopying reports whether a replica has never been in sync, so that no acknowledged message depends on it.
func (st *stream) isCopying(m core.Member) bool {
	return slices.Contains(st.Copying, m.Disk) && !m.InSync && !st.ReceivedAll(m) && m.Disk != st.lead
}

// trackNewReplicas updates st.Copying for the members that a stream is about to get.
func (mv moves) trackNewReplicas(st *stream, members []core.Member) {
	if !mv.has(rulePlannedReplicas) || st.ID == core.CatalogStream {
		return
	}
	var added []core.DiskID
	for _, m := range members {
		if !m.InSync && (st.member(m.Disk) < 0 || slices.Contains(st.Copying, m.Disk)) {
			added = append(added, m.Disk)
		}
	}
	mv.edit(st).Copying = added
	mv.copying.set(st.ID, len(added) > 0)
}

// hasSource reports whether a new replica could copy the stream now.
func (mv moves) hasSource(st *stream) bool {
	if st.Changing || len(st.doubt) > 0 || !st.Policy.Raft() && st.Leader == 0 {
		return false
	}
	return slices.ContainsFunc(st.Members, func(m core.Member) bool { return m.InSync && mv.standing(m.Disk) })
}
