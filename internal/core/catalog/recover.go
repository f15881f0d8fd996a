package catalog

import (
	"slices"

	"trine/internal/core"
)

// survivors adapts a catalog to the nodes that remain after the loss of a majority.
type survivors struct{ *Catalog }

func (c *Catalog) survivors() survivors { return survivors{c} }

// Remain is what is left of a stream on the disks of the survivors.
type Remain struct {
	Disk  core.DiskID    // of the copy that continues; 0: there is none
	Index core.Index     // of its last entry
	Epoch core.Epoch     // the highest that any of the survivors' copies has seen
	Loss  core.LossCause // 0 if the survivors have all acknowledged messages
}

// Recovery takes the place of a majority of the voters that is lost for good.
type Recovery struct {
	Cluster uint64     // the id of what the survivors are from now on
	Index   core.Index // of the catalog's first checkpoint in it
	Epochs  core.Epoch // by how much epochs rise: clients may know some that no survivor does
	Nodes   []core.Member
	Voter   core.DiskID // has the longest catalog, and votes alone until others have it too
	Remains func(core.StreamID) Remain
}

// Recover gives the catalog with which the survivors go on. Only they are in it. Of each
// stream that had a copy elsewhere one copy leads, and the others are filled by it; a stream
// of which nothing is left begins anew, empty. renewed are all these. c stays as it is.
func (c *Catalog) Recover(r *Recovery) (n *Catalog, renewed []core.StreamID, err error) {
	if n, err = Decode(c.Encode()); err != nil {
		return nil, nil, err
	}
	n.cluster, n.applied, n.unfinished, n.uneven = r.Cluster, r.Index, false, n.has(ruleMembership)
	for _, m := range r.Nodes {
		n.survivors().survives(m)
	}
	lost := func(id core.NodeID) bool {
		return !slices.ContainsFunc(r.Nodes, func(m core.Member) bool { return m.Node == id })
	}
	for _, id := range slices.Clone(n.nodeIDs) {
		if lost(id) {
			n.end(run{id, n.nodes[id].Incarnation})
		}
	}
	n.membership().forgetWitnesses(lost)
	n.survivors().votesAlone(r.Voter)
	for _, id := range slices.Clone(n.ids.list()) {
		st := n.streams[id]
		if id != core.CatalogStream && r.Remains(id).Loss != 0 {
			n.lossRecords().noteLoss(st, 0, r.Remains(id).Loss)
		}
		switch {
		case id == core.CatalogStream:
		case n.survivors().concerns(st, lost):
			n.survivors().goesOn(st, r, lost)
			renewed = append(renewed, id)
		case !st.Policy.Raft(): // the lost nodes may have agreed on other leaders
			n.edit(st).Epoch = r.beyond(st.Epoch)
			n.elections().clearEligible(st)
			n.elections().allowTruncation(st, st.Epoch)
		case n.has(ruleLinks): // its new revision outranks any role that only its log remembers
			n.edit(st)
		}
	}
	for _, id := range slices.Clone(n.nodeIDs) {
		if lost(id) {
			n.survivors().forgetNode(id)
		}
	}
	n.lossRecords().recordLosses(n.changed.losses)
	n, err = Decode(n.Encode()) // which validates it, and rebuilds the counts and indexes
	return n, renewed, err
}

// beyond gives an epoch above all that anybody may know.
func (r *Recovery) beyond(e core.Epoch) core.Epoch { return min(e, epochMax-1-r.Epochs) + r.Epochs }

// survives makes a survivor known with the disk that it has.
func (sv survivors) survives(m core.Member) {
	n := sv.nodes[m.Node]
	if n == nil {
		n = sv.addNode(m.Node)
	}
	if n.alive && n.Disk != m.Disk {
		sv.end(run{m.Node, n.Incarnation})
	}
	if n.Disk != m.Disk {
		sv.membership().endSuspension(n)
		n.Disk, n.Incarnation, n.alive = m.Disk, 0, false
	}
	n.leaving, n.decided = false, decided{}
	sv.disks[m.Disk] = m.Node
}

// votesAlone makes one disk the catalog's only voter; others join it as in a new cluster.
func (sv survivors) votesAlone(d core.DiskID) {
	st := sv.streams[core.CatalogStream]
	s := sv.edit(st)
	s.Policy, s.At, st.seen = core.Majority(votersMax), nil, 0
	st.setFirst(nil)
	sv.moves().heads(st, nil)
	sv.place(st, []core.Member{{Node: sv.disks[d], Disk: d, InSync: true}})
}

// concerns reports whether a stream has, had or shall have a copy on a node or disk that is lost.
func (sv survivors) concerns(st *stream, lost func(core.NodeID) bool) bool {
	return slices.ContainsFunc(st.Members, func(m core.Member) bool { return !sv.bound(m.Disk) || lost(m.Node) }) ||
		slices.ContainsFunc(slices.Concat(st.At, st.to, st.From), lost)
}

// goesOn has a stream go on with what is left of it.
func (sv survivors) goesOn(st *stream, r *Recovery, lost func(core.NodeID) bool) {
	left := r.Remains(st.ID)
	s := sv.edit(st)
	s.At = slices.DeleteFunc(slices.Clone(s.At), lost)
	if len(s.At) == 0 {
		s.At = nil
	}
	sv.moves().heads(st, nil)
	ms := slices.DeleteFunc(slices.Clone(s.Members),
		func(m core.Member) bool { return lost(m.Node) || !sv.bound(m.Disk) })
	if left.Disk == 0 { // who is a member had nothing yet
		left.Disk = firstDisk(ms, sv.leastLoaded(r))
	}
	if !slices.ContainsFunc(ms, func(m core.Member) bool { return m.Disk == left.Disk }) {
		ms = append(ms, core.Member{Node: sv.disks[left.Disk], Disk: left.Disk})
	}
	for i := range ms {
		ms[i].InSync = ms[i].Disk == left.Disk
	}
	st.doubt, st.told = nil, nil
	st.setFirst(nil)
	sv.elections().clearEligible(st)
	sv.elections().noteFailover(st, left.Disk)
	sv.leads(st, 0)
	sv.place(st, ms)
	s.Epoch = r.beyond(max(s.Epoch, st.seen, left.Epoch))
	sv.elections().recordTruncation(st, s.Epoch)
	if s.Policy.Raft() { // its group begins anew, with one voter that has all of the log
		s.Gen++
		st.seal, st.seen = left.Index, 0
		st.setFirst(slices.Clone(ms))
		return
	}
	sv.leads(st, left.Disk)
	if s.Leader = 0; sv.standing(left.Disk) {
		s.Leader = sv.disks[left.Disk]
	}
}

func firstDisk(ms []core.Member, none core.DiskID) core.DiskID {
	if len(ms) > 0 {
		return ms[0].Disk
	}
	return none
}

// leastLoaded gives the survivor with the fewest copies.
func (sv survivors) leastLoaded(r *Recovery) core.DiskID {
	best := r.Voter
	for _, m := range r.Nodes {
		if sv.on[m.Disk].size() < sv.on[best].size() {
			best = m.Disk
		}
	}
	return best
}

// forgetNode takes a node out of which no stream has a copy any more.
func (sv survivors) forgetNode(id core.NodeID) {
	for d, of := range sv.disks {
		if of == id {
			delete(sv.disks, d)
		}
	}
	delete(sv.nodes, id)
	sv.nodeIDs = slices.DeleteFunc(sv.nodeIDs, func(o core.NodeID) bool { return o == id })
}

// Home gives the copy that leads a leader-follower stream, or for which it waits; 0 under Raft.
func (c *Catalog) Home(id core.StreamID) core.DiskID {
	if st := c.streams[id]; st != nil {
		return st.lead
	}
	return 0
}
