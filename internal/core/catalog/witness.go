package catalog

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// A witness is a node that votes and keeps no messages. What it is goes with its disk, for ever, and
// is said before its first run registers, so that nobody ever puts a copy there.
//
// A stream under Raft with an even number of copies gets a witness's vote beside them: two copies and
// a witness go on whichever one fails. With a third copy the vote goes.

// asWitness notes that a disk is a witness's before its first run begins, or refuses it: what a disk is
// it stays.
func (mb membership) asWitness(p core.Peer, witness bool) Result {
	i, is := slices.BinarySearch(mb.witnesses, p.Disk)
	switch {
	case is && !witness:
		return refused(core.Denied, "", "the data directory of node %d belongs to a witness; start the node with "+
			"--roles witness, or with an empty data directory", p.Node)
	case is || !witness:
		return Result{}
	}
	res := mb.mayWitness(p)
	if res.Kind == core.OK {
		mb.witnesses = slices.Insert(slices.Clone(mb.witnesses), i, p.Disk)
	}
	return res
}

// mayWitness refuses a disk that others count on for messages, or a node that left some elsewhere.
func (mb membership) mayWitness(p core.Peer) Result {
	n := mb.nodes[p.Node]
	if n == nil {
		return Result{}
	}
	if n.Disk == p.Disk && n.Incarnation != 0 {
		return refused(core.Denied, "", "the data directory of node %d has already been used in this cluster; "+
			"a witness requires an empty data directory", p.Node)
	}
	left := 0
	for d, owner := range mb.disks {
		// A last in-sync replica stays on a replaced disk, and a forced election moves it to the node's current one.
		if d == n.Disk || owner == p.Node && mb.has(ruleReplacedDisksCount) {
			left += mb.on[d].size()
			if mb.streams[core.CatalogStream].member(d) >= 0 {
				left--
			}
		}
	}
	if left > 0 && !n.alive {
		return refused(core.Denied, "", "node %d still has %d replicas assigned to its previous data directory; "+
			"start the witness with a new node ID, or remove node %d first", p.Node, left, p.Node)
	}
	return Result{}
}

// IsWitness says whether a disk is a witness's.
func (c *Catalog) IsWitness(d core.DiskID) bool {
	_, is := slices.BinarySearch(c.witnesses, d)
	return is
}

// Witnesses gives the disks of all witnesses. It is read only.
func (c *Catalog) Witnesses() []core.DiskID { return c.witnesses }

// witness gives a stream the vote that it shall have beside its copies, or takes it, and says whether
// that was a change. While copies move or another kind begins it stays as it is.
func (pl placement) witness(st *stream) bool {
	if st.ID == core.CatalogStream || st.to != nil || st.Changing {
		return false
	}
	m := core.Member{}
	if st.Policy.Raft() && len(st.Members)%2 == 0 && len(pl.witnesses) > 0 {
		if m = pl.pickWitness(st.Witness); pl.has(ruleZones) && len(pl.witnesses) > 1 {
			m = pl.remoteWitness(st, m)
		}
	}
	if m.Disk == st.Witness.Disk {
		return false
	}
	pl.edit(st).Witness = m
	return true
}

// streamsThatNeedWitness returns the streams that would lose their majority if n were drained, because half of their
// replicas are down and no other witness can take over.
func (mb membership) streamsThatNeedWitness(n *node) (ids []core.StreamID) {
	replaces := func(id core.NodeID) bool { return id != n.Node && mb.mayVote(id) && mb.IsWitness(mb.nodes[id].Disk) }
	if !mb.has(ruleNeededWitnessStays) || !n.alive || !mb.IsWitness(n.Disk) || slices.ContainsFunc(mb.nodeIDs, replaces) {
		return nil
	}
	for _, id := range mb.ids.list() {
		st, running := mb.streams[id], 0
		for _, m := range st.Members {
			if mb.standing(m.Disk) {
				running++
			}
		}
		if st.Witness.Disk == n.Disk && 2*running == len(st.Members) {
			ids = append(ids, id)
		}
	}
	return ids
}

// pickWitness gives the witness that votes now, if its node still has that disk, else the first living one.
func (pl placement) pickWitness(now core.Member) core.Member {
	if pl.IsWitness(now.Disk) && pl.bound(now.Disk) && !pl.nodes[now.Node].draining {
		return now
	}
	for _, id := range pl.nodeIDs {
		if n := pl.nodes[id]; n.alive && !n.draining && pl.IsWitness(n.Disk) {
			return core.Member{Node: id, Disk: n.Disk}
		}
	}
	return core.Member{}
}

// remoteWitness returns the running witness whose zone has the fewest of the stream's replicas. It
// returns now unless another is better.
func (pl placement) remoteWitness(st *stream, now core.Member) core.Member {
	at := core.NodesOf(st.Members)
	for _, id := range pl.nodeIDs {
		n := pl.nodes[id]
		if now.Disk != 0 && pl.mayVote(id) && pl.IsWitness(n.Disk) && pl.inZone(at, id) < pl.inZone(at, now.Node) {
			now = core.Member{Node: id, Disk: n.Disk}
		}
	}
	return now
}

// pickVoter gives the node for one more vote in the catalog beside ms: a witness where no other is left.
func (pl placement) pickVoter(ms []core.Member) *node {
	if n := pl.pick(ms); n != nil || len(pl.witnesses) == 0 {
		return n
	}
	w := pl.pickWitness(core.Member{})
	if w.Disk == 0 || slices.ContainsFunc(ms, func(m core.Member) bool { return m.Node == w.Node }) {
		return nil
	}
	return pl.nodes[w.Node]
}

// forgetWitnesses takes the votes of witnesses that are gone for good.
func (mb membership) forgetWitnesses(gone func(core.NodeID) bool) {
	mb.witnesses = slices.DeleteFunc(slices.Clone(mb.witnesses), func(d core.DiskID) bool { return gone(mb.disks[d]) })
	for _, id := range mb.ids.list() {
		if st := mb.streams[id]; st.Witness.Disk != 0 && !mb.IsWitness(st.Witness.Disk) {
			mb.edit(st).Witness = core.Member{}
			mb.placement().witness(st)
		}
	}
}

// growVotes gives streams the votes that they shall have, most of them at a time, and counts them.
func (pl placement) growVotes(most int) (n int) {
	if len(pl.witnesses) == 0 {
		return 0
	}
	for _, id := range pl.ids.list() {
		if n == most {
			pl.unfinished = true
			break
		}
		if pl.witness(pl.streams[id]) {
			n++
		}
	}
	return n
}

// voters gives who votes in a stream from its beginning on.
func (st *stream) voters() []core.Member {
	ms := slices.Clone(st.Members)
	if st.Witness.Disk != 0 {
		ms = append(ms, st.Witness)
	}
	return ms
}

// attested is a witness's vote in a checkpoint.
type attested struct {
	stream core.StreamID
	disk   core.DiskID
	votes  bool
}

func (a *attested) fields(w *wire.Coder) {
	wire.Uint(w, 1, &a.stream)
	wire.Name(w, 2, &a.disk)
	w.Flag(3, &a.votes)
}

// votesOfWitnesses writes or reads in which streams witnesses vote.
func (cp checkpoint) votesOfWitnesses(w *wire.Coder, n wire.Number, streams []*stream) {
	var all []attested
	for _, st := range streams {
		if m := st.Witness; m.Disk != 0 {
			all = append(all, attested{st.ID, m.Disk, m.InSync})
		}
	}
	if wire.List(w, n, &all, (*attested).fields); !w.Reading() {
		return
	}
	for _, a := range all {
		st, of := cp.streams[a.stream], cp.disks[a.disk]
		if st == nil || of == 0 || !cp.IsWitness(a.disk) {
			w.Fail(fmt.Errorf("witness assignment refers to an unknown disk (%x) or stream (%d)", uint64(a.disk), a.stream))
			return
		}
		st.Witness = core.Member{Node: of, Disk: a.disk, InSync: a.votes}
	}
}
