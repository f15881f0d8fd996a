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
func (c *Catalog) asWitness(p core.Peer, witness bool) Result {
	i, is := slices.BinarySearch(c.witnesses, p.Disk)
	switch {
	case is && !witness:
		return refused(core.Denied, "", "the data directory of node %d belongs to a witness; start the node with "+
			"--roles witness, or with an empty data directory", p.Node)
	case is || !witness:
		return Result{}
	}
	res := c.mayWitness(p)
	if res.Kind == core.OK {
		c.witnesses = slices.Insert(slices.Clone(c.witnesses), i, p.Disk)
	}
	return res
}

// replacedDisksCountFrom is the cluster version from which replicas on any earlier disk keep a node from becoming a witness.
const replacedDisksCountFrom = 14

// mayWitness refuses a disk that others count on for messages, or a node that left some elsewhere.
func (c *Catalog) mayWitness(p core.Peer) Result {
	n := c.nodes[p.Node]
	if n == nil {
		return Result{}
	}
	if n.Disk == p.Disk && n.Incarnation != 0 {
		return refused(core.Denied, "", "the data directory of node %d has already been used in this cluster; "+
			"a witness requires an empty data directory", p.Node)
	}
	left := 0
	for d, owner := range c.disks {
		// A last in-sync replica stays on a replaced disk, and a forced election moves it to the node's current one.
		if d == n.Disk || owner == p.Node && c.version >= replacedDisksCountFrom {
			left += c.on[d].size()
			if c.streams[core.CatalogStream].member(d) >= 0 {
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
func (c *Catalog) witness(st *stream) bool {
	if st.ID == core.CatalogStream || st.to != nil || st.Changing {
		return false
	}
	m := core.Member{}
	if st.Policy.Raft() && len(st.Members)%2 == 0 && len(c.witnesses) > 0 {
		if m = c.pickWitness(st.Witness); c.zoned() && len(c.witnesses) > 1 {
			m = c.remoteWitness(st, m)
		}
	}
	if m.Disk == st.Witness.Disk {
		return false
	}
	c.edit(st).Witness = m
	return true
}

// neededWitnessStaysFrom is the cluster version from which a witness cannot be drained while streams depend on its vote.
const neededWitnessStaysFrom = 16

// streamsThatNeedWitness returns the streams that would lose their majority if n were drained, because half of their
// replicas are down and no other witness can take over.
func (c *Catalog) streamsThatNeedWitness(n *node) (ids []core.StreamID) {
	replaces := func(id core.NodeID) bool { return id != n.Node && c.mayVote(id) && c.IsWitness(c.nodes[id].Disk) }
	if c.version < neededWitnessStaysFrom || !n.alive || !c.IsWitness(n.Disk) || slices.ContainsFunc(c.nodeIDs, replaces) {
		return nil
	}
	for _, id := range c.ids.list() {
		st, running := c.streams[id], 0
		for _, m := range st.Members {
			if c.standing(m.Disk) {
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
func (c *Catalog) pickWitness(now core.Member) core.Member {
	if c.IsWitness(now.Disk) && c.bound(now.Disk) && !c.nodes[now.Node].draining {
		return now
	}
	for _, id := range c.nodeIDs {
		if n := c.nodes[id]; n.alive && !n.draining && c.IsWitness(n.Disk) {
			return core.Member{Node: id, Disk: n.Disk}
		}
	}
	return core.Member{}
}

// remoteWitness returns the running witness whose zone has the fewest of the stream's replicas. It
// returns now unless another is better.
func (c *Catalog) remoteWitness(st *stream, now core.Member) core.Member {
	at := nodesOf(st.Members)
	for _, id := range c.nodeIDs {
		n := c.nodes[id]
		if now.Disk != 0 && c.mayVote(id) && c.IsWitness(n.Disk) && c.inZone(at, id) < c.inZone(at, now.Node) {
			now = core.Member{Node: id, Disk: n.Disk}
		}
	}
	return now
}

// pickVoter gives the node for one more vote in the catalog beside ms: a witness where no other is left.
func (c *Catalog) pickVoter(ms []core.Member) *node {
	if n := c.pick(ms); n != nil || len(c.witnesses) == 0 {
		return n
	}
	w := c.pickWitness(core.Member{})
	if w.Disk == 0 || slices.ContainsFunc(ms, func(m core.Member) bool { return m.Node == w.Node }) {
		return nil
	}
	return c.nodes[w.Node]
}

// forgetWitnesses takes the votes of witnesses that are gone for good.
func (c *Catalog) forgetWitnesses(gone func(core.NodeID) bool) {
	c.witnesses = slices.DeleteFunc(slices.Clone(c.witnesses), func(d core.DiskID) bool { return gone(c.disks[d]) })
	for _, id := range c.ids.list() {
		if st := c.streams[id]; st.Witness.Disk != 0 && !c.IsWitness(st.Witness.Disk) {
			c.edit(st).Witness = core.Member{}
			c.witness(st)
		}
	}
}

// growVotes gives streams the votes that they shall have, most of them at a time, and counts them.
func (c *Catalog) growVotes(most int) (n int) {
	if len(c.witnesses) == 0 {
		return 0
	}
	for _, id := range c.ids.list() {
		if n == most {
			c.unfinished = true
			break
		}
		if c.witness(c.streams[id]) {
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
func (c *Catalog) votesOfWitnesses(w *wire.Coder, n wire.Number, streams []*stream) {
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
		st, of := c.streams[a.stream], c.disks[a.disk]
		if st == nil || of == 0 || !c.IsWitness(a.disk) {
			w.Fail(fmt.Errorf("witness assignment refers to an unknown disk (%x) or stream (%d)", uint64(a.disk), a.stream))
			return
		}
		st.Witness = core.Member{Node: of, Disk: a.disk, InSync: a.votes}
	}
}
