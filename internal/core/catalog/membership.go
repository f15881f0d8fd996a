package catalog

import (
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// A node leaves in two steps, and both may be taken back until the second is done:
//
//	member ── drain ──▶ draining: leads and gets nothing new, its copies and votes go elsewhere
//	  ▲  ◀── undrain ──     │ remove, once nothing is left there, or by force
//	  │                     ▼
//	  └── with an empty  removed: its disks are refused for ever
//	      disk

// decided is what an operator decided about a node.
type decided struct {
	draining bool
	fewer    bool // streams may keep fewer copies than they ask for, where no other node can take one
	removed  bool
	former   []core.DiskID // that were removed with it, sorted
}

// decidedFor is decided in a checkpoint.
type decidedFor struct {
	node core.NodeID
	decided
}

func (d *decidedFor) fields(w *wire.Coder) {
	wire.Int(w, 1, &d.node)
	w.Flag(2, &d.draining)
	w.Flag(3, &d.fewer)
	w.Flag(4, &d.removed)
	wire.Uints(w, 5, &d.former)
}

// decisions writes or reads what was decided about all nodes.
func (cp checkpoint) decisions(w *wire.Coder, n wire.Number) {
	var all []decidedFor
	for _, id := range cp.nodeIDs {
		if d := cp.nodes[id].decided; d.draining || d.removed || d.former != nil {
			all = append(all, decidedFor{id, d})
		}
	}
	if wire.List(w, n, &all, (*decidedFor).fields); !w.Reading() {
		return
	}
	for _, d := range all {
		if cp.nodes[d.node] == nil {
			w.Fail(fmt.Errorf("membership state refers to unknown node %d", d.node))
			return
		}
		cp.nodes[d.node].decided = d.decided
	}
}

type draining core.Draining

func (d *draining) fields(w *wire.Coder) {
	wire.Int(w, 1, &d.Node)
	w.Flag(2, &d.Back)
	w.Flag(3, &d.Fewer)
}

// Drain begins or ends the draining of a node.
func Drain(d core.Draining) []byte { return later(kindDrain, (*draining)(&d).fields) }

func (mb membership) applyDrain(r *reader) Result {
	var d draining
	if !r.fields(d.fields) {
		return r.invalid()
	}
	if res := mb.checkDrain(core.Draining(d)); res.Kind != core.OK {
		return res
	}
	n := mb.nodes[d.Node]
	if d.Back {
		if n.draining {
			n.draining, n.fewer, mb.uneven, mb.returned = false, false, true, nil
			mb.changedNodes()
			mb.placement().growStreams()
			mb.placement().growVotes(growMax)
		}
		return Result{}
	}
	n.draining, n.fewer = true, d.Fewer
	mb.moves().dropWaitingMoves(d.Node)
	mb.changedNodes()
	mb.placement().growVotes(growMax) // a witness's go to another, if there is one
	return Result{}
}

func (mb membership) checkDrain(d core.Draining) Result {
	n := mb.nodes[d.Node]
	switch {
	case n == nil || n.removed:
		return refused(core.NotExist, "", "node %d is not a member of the cluster", d.Node)
	case d.Back:
		return Result{}
	case !slices.ContainsFunc(mb.nodeIDs, func(id core.NodeID) bool { return id != d.Node && mb.takes(id) }):
		return refused(core.Unavailable, "", "no other node is available to take over from node %d", d.Node)
	}
	if needing := mb.streamsThatNeedWitness(n); len(needing) > 0 {
		return refused(core.Unavailable, "", "witness %d is required for the majority of %s; "+
			"first restart or remove the nodes that are down", d.Node, mb.namesOf(needing))
	}
	return Result{}
}

// takes says whether a node may be given copies and leaderships.
func (c *Catalog) takes(id core.NodeID) bool {
	n := c.nodes[id]
	return c.mayVote(id) && !c.IsWitness(n.Disk)
}

// mayVote says whether a node may be given a vote in the catalog.
func (c *Catalog) mayVote(id core.NodeID) bool {
	n := c.nodes[id]
	return n != nil && n.alive && !n.leaving && !n.draining
}

type removal core.Removal

func (r *removal) fields(w *wire.Coder) {
	wire.Int(w, 1, &r.Node)
	w.Flag(2, &r.Force)
	wire.Name(w, 3, &r.Run.Disk)
	wire.Name(w, 4, &r.Run.Incarnation)
	r.Run.Node = r.Node
}

// Remove ends a node's membership.
func Remove(r core.Removal) []byte { return later(kindRemove, (*removal)(&r).fields) }

func (mb membership) applyRemove(from *reader) Result {
	var r removal
	if !from.fields(r.fields) {
		return from.invalid()
	}
	n := mb.nodes[r.Node]
	if n == nil || n.removed {
		return refused(core.NotExist, "", "node %d is not a member of the cluster", r.Node)
	}
	if n.alive && n.Peer != r.Run {
		return refused(core.Conflict, "", "a different process is registered as node %d", r.Node)
	}
	left := mb.replicasToDrain(r.Node)
	if len(left) > 0 && !r.Force {
		return refused(core.Unavailable, "", "node %d still has replicas of %s", r.Node, mb.namesOf(left))
	}
	voters := mb.streams[core.CatalogStream]
	if at := voters.MemberOn(r.Node); at >= 0 {
		if !r.Force || len(voters.Members) == 1 {
			return refused(core.Unavailable, "", "node %d is still a metadata voter", r.Node)
		}
		if slices.Contains(voters.to, r.Node) {
			mb.moves().heads(voters, nil)
		}
		mb.place(voters, slices.Delete(slices.Clone(voters.Members), at, at+1))
	}
	if n.alive {
		n.alive, n.leaving = false, false
		mb.alive--
	}
	n.decided = decided{removed: true}
	n.former = mb.DisksOf(r.Node)
	mb.forgetWitnesses(func(id core.NodeID) bool { return id == r.Node })
	mb.end(run{r.Node, n.Incarnation})
	n.revision, mb.uneven, mb.returned = mb.revision(), true, nil
	mb.moves().dropWaitingMoves(r.Node)
	for _, id := range left {
		if st := mb.streams[id]; st != nil {
			mb.abandon(st, r.Node)
		}
	}
	mb.changedNodes()
	mb.placement().growStreams()
	return Result{IDs: left}
}

// copiesOn gives the streams that have a copy on any disk of a node, in order.
func (c *Catalog) copiesOn(id core.NodeID) (ids []core.StreamID) {
	for _, d := range c.DisksOf(id) {
		ids = append(ids, c.on[d].list()...)
	}
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), func(id core.StreamID) bool { return id == core.CatalogStream })
}

// replicasToDrain returns the streams that must leave a node before it can be removed. That excludes
// the queues of the node's own connections, which end with its process.
func (c *Catalog) replicasToDrain(id core.NodeID) []core.StreamID {
	return slices.DeleteFunc(c.copiesOn(id), func(s core.StreamID) bool { return c.staysWithOwner(&c.streams[s].Definition, id) })
}

// staysWithOwner excludes the streams of the process itself. Their move tells a protocol to send its clients away.
func (c *Catalog) staysWithOwner(d *core.Definition, id core.NodeID) bool {
	return c.has(rulePlannedReplicas) && d.Owner.Node == id && d.Owner.Conn != 0 && d.Policy.Copies == 1
}

// DisksOf gives every disk that a node ever had.
func (c *Catalog) DisksOf(id core.NodeID) (ds []core.DiskID) {
	for d, of := range c.disks {
		if of == id {
			ds = append(ds, d)
		}
	}
	slices.Sort(ds)
	return ds
}

// namesOf names a few streams and counts the others.
func (mb membership) namesOf(ids []core.StreamID) string {
	const most = 5
	names := make([]string, 0, most)
	for _, id := range ids[:min(len(ids), most)] {
		names = append(names, mb.streams[id].Name)
	}
	text := strings.Join(names, ", ")
	if len(ids) > most {
		text += fmt.Sprintf(" and %d more", len(ids)-most)
	}
	return text
}

// abandon takes a copy out of a stream for good, by force. What only it had is lost: the best copy
// that is left goes on without it, or, where there is none, the stream begins anew, empty.
func (mb membership) abandon(st *stream, id core.NodeID) {
	i := st.MemberOn(id)
	if i < 0 {
		return
	}
	gone := st.Members[i]
	mb.elections().replaceLastInSync(st, gone.Disk)
	ms := slices.Delete(slices.Clone(st.Members), i, i+1)
	if slices.Contains(st.to, id) {
		mb.moves().heads(st, nil)
	}
	if len(ms) == 0 {
		mb.renew(st, gone.Disk)
		return
	}
	if st.Policy.Raft() {
		mb.place(st, ms)
		return
	}
	if firstInSync(ms) == 0 { // the others lack something
		d := ms[0].Disk
		for _, m := range ms {
			if mb.standing(m.Disk) {
				d = m.Disk
				break
			}
		}
		for j := range ms {
			ms[j].InSync = ms[j].Disk == d
		}
		mb.lossRecords().noteLoss(st, d, core.LossNodeRemoved)
		mb.elections().truncatedByElection(st)
	}
	led, waited := st.lead == gone.Disk, len(st.doubt) > 0
	if led {
		mb.leads(st, firstInSync(ms))
		mb.edit(st).Leader = 0
	}
	mb.place(st, ms)
	switch {
	case len(st.doubt) > 0:
		mb.elections().settle(st)
	case led:
		mb.elections().electAmongInSync(st)
	case waited && mb.has(ruleElectAfterRemoval): // only for the removed replica
		st.told = nil
		mb.elections().elect(st)
	}
	mb.moves().arrived(st)
}

// renew restarts a stream whose only replica is gone, empty, on another node. It keeps its ID, as after a replaced disk,
// so that bindings still refer to it. Earlier cluster versions define another stream with the same name instead.
func (mb membership) renew(st *stream, gone core.DiskID) {
	d := st.Definition
	d.At = nil
	if st.Changing {
		d.Policy = st.want
	}
	elects := !st.Policy.Raft() && !st.Changing
	if mb.version >= core.SafeDefaultsVersion || mb.has(ruleStableStreamID) && elects {
		if ms := mb.placement().choose(&d, core.Spread{}); len(ms) > 0 && mb.standing(ms[0].Disk) {
			ms[0].InSync = true
			mb.edit(st).At = nil
			if !elects { // no election can replace a sole voter, so a generation with a single replica comes between
				st.want = core.Single(d.Policy.Flush)
				mb.updates().changeKind(st, &KindChange{Gen: st.Gen, Floor: st.seen, Members: ms[:1]})
			}
			mb.leads(st, ms[0].Disk)
			mb.place(st, ms[:1])
			mb.elections().crown(st, ms[0].Disk, Loss{Cause: core.LossNoReplica})
			if !elects {
				mb.updates().alter(st, &core.Alteration{Policy: &d.Policy})
			}
			return
		}
	}
	mb.removeStream(st)
	if mb.placement().canPlace(&d) {
		id := mb.updates().define(&d, core.Spreads{})
		mb.lossRecords().noteLoss(mb.streams[id], gone, core.LossNoReplica)
	}
}
