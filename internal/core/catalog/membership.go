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
func (c *Catalog) decisions(w *wire.Coder, n wire.Number) {
	var all []decidedFor
	for _, id := range c.nodeIDs {
		if d := c.nodes[id].decided; d.draining || d.removed || d.former != nil {
			all = append(all, decidedFor{id, d})
		}
	}
	if wire.List(w, n, &all, (*decidedFor).fields); !w.Reading() {
		return
	}
	for _, d := range all {
		if c.nodes[d.node] == nil {
			w.Fail(fmt.Errorf("membership state refers to unknown node %d", d.node))
			return
		}
		c.nodes[d.node].decided = d.decided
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

func (c *Catalog) applyDrain(r *reader) Result {
	var d draining
	if !r.fields(d.fields) {
		return r.invalid()
	}
	n := c.nodes[d.Node]
	switch {
	case n == nil || n.removed:
		return refused(core.NotExist, "", "node %d is not a member of the cluster", d.Node)
	case d.Back:
		if n.draining {
			n.draining, n.fewer, c.uneven, c.returned = false, false, true, nil
			c.changedNodes()
			c.growStreams()
			c.growVotes(growMax)
		}
		return Result{}
	case !slices.ContainsFunc(c.nodeIDs, func(id core.NodeID) bool { return id != d.Node && c.takes(id) }):
		return refused(core.Unavailable, "", "no other node is available to take over from node %d", d.Node)
	}
	if needing := c.streamsThatNeedWitness(n); len(needing) > 0 {
		return refused(core.Unavailable, "", "witness %d is required for the majority of %s; "+
			"first restart or remove the nodes that are down", d.Node, c.namesOf(needing))
	}
	n.draining, n.fewer = true, d.Fewer
	c.dropWaitingMoves(d.Node)
	c.changedNodes()
	c.growVotes(growMax) // a witness's go to another, if there is one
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

func (c *Catalog) applyRemove(from *reader) Result {
	var r removal
	if !from.fields(r.fields) {
		return from.invalid()
	}
	n := c.nodes[r.Node]
	if n == nil || n.removed {
		return refused(core.NotExist, "", "node %d is not a member of the cluster", r.Node)
	}
	if n.alive && n.Peer != r.Run {
		return refused(core.Conflict, "", "a different process is registered as node %d", r.Node)
	}
	left := c.replicasToDrain(r.Node)
	if len(left) > 0 && !r.Force {
		return refused(core.Unavailable, "", "node %d still has replicas of %s", r.Node, c.namesOf(left))
	}
	voters := c.streams[core.CatalogStream]
	if at := voters.memberOn(r.Node); at >= 0 {
		if !r.Force || len(voters.Members) == 1 {
			return refused(core.Unavailable, "", "node %d is still a metadata voter", r.Node)
		}
		if slices.Contains(voters.to, r.Node) {
			c.heads(voters, nil)
		}
		c.place(voters, slices.Delete(slices.Clone(voters.Members), at, at+1))
	}
	if n.alive {
		n.alive, n.leaving = false, false
		c.alive--
	}
	n.decided = decided{removed: true}
	n.former = c.DisksOf(r.Node)
	c.forgetWitnesses(func(id core.NodeID) bool { return id == r.Node })
	c.end(run{r.Node, n.Incarnation})
	n.revision, c.uneven, c.returned = c.revision(), true, nil
	c.dropWaitingMoves(r.Node)
	for _, id := range left {
		if st := c.streams[id]; st != nil {
			c.abandon(st, r.Node)
		}
	}
	c.changedNodes()
	c.growStreams()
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

// replicasToDrain returns the streams that must leave a node before it can be removed. From core.PlannedReplicasVersion,
// that excludes the queues of the node's own connections, which end with its process.
func (c *Catalog) replicasToDrain(id core.NodeID) []core.StreamID {
	return slices.DeleteFunc(c.copiesOn(id), func(s core.StreamID) bool { return c.staysWithOwner(&c.streams[s].Definition, id) })
}

// staysWithOwner excludes the streams of the process itself. Their move tells a protocol to send its clients away.
func (c *Catalog) staysWithOwner(d *core.Definition, id core.NodeID) bool {
	return c.plansReplicas() && d.Owner.Node == id && d.Owner.Conn != 0 && d.Policy.Copies == 1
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
func (c *Catalog) namesOf(ids []core.StreamID) string {
	const most = 5
	names := make([]string, 0, most)
	for _, id := range ids[:min(len(ids), most)] {
		names = append(names, c.streams[id].Name)
	}
	text := strings.Join(names, ", ")
	if len(ids) > most {
		text += fmt.Sprintf(" and %d more", len(ids)-most)
	}
	return text
}

// electAfterRemovalFrom is the cluster version from which a stream gets a leader when the last replica whose report it
// awaited is removed. All nodes must apply a command in the same way, so earlier versions wait for an operator.
const electAfterRemovalFrom = 10

// abandon takes a copy out of a stream for good, by force. What only it had is lost: the best copy
// that is left goes on without it, or, where there is none, the stream begins anew, empty.
func (c *Catalog) abandon(st *stream, id core.NodeID) {
	i := st.memberOn(id)
	if i < 0 {
		return
	}
	gone := st.Members[i]
	c.replaceLastInSync(st, gone.Disk)
	ms := slices.Delete(slices.Clone(st.Members), i, i+1)
	if slices.Contains(st.to, id) {
		c.heads(st, nil)
	}
	if len(ms) == 0 {
		c.renew(st, gone.Disk)
		return
	}
	if st.Policy.Raft() {
		c.place(st, ms)
		return
	}
	if firstInSync(ms) == 0 { // the others lack something
		d := ms[0].Disk
		for _, m := range ms {
			if c.standing(m.Disk) {
				d = m.Disk
				break
			}
		}
		for j := range ms {
			ms[j].InSync = ms[j].Disk == d
		}
		c.noteLoss(st, d, core.LossNodeRemoved)
		c.truncatedByElection(st)
	}
	led, waited := st.lead == gone.Disk, len(st.doubt) > 0
	if led {
		c.leads(st, firstInSync(ms))
		c.edit(st).Leader = 0
	}
	c.place(st, ms)
	switch {
	case len(st.doubt) > 0:
		c.settle(st)
	case led:
		c.electAmongInSync(st)
	case waited && c.version >= electAfterRemovalFrom: // only for the removed replica
		st.told = nil
		c.elect(st)
	}
	c.arrived(st)
}

// renew restarts a stream whose only replica is gone, empty, on another node. It keeps its ID, as after a replaced disk,
// so that bindings still refer to it. Earlier cluster versions define another stream with the same name instead.
func (c *Catalog) renew(st *stream, gone core.DiskID) {
	d := st.Definition
	d.At = nil
	if st.Changing {
		d.Policy = st.want
	}
	elects := !st.Policy.Raft() && !st.Changing
	if c.version >= core.SafeDefaultsVersion || c.version >= core.StableStreamIDVersion && elects {
		if ms := c.choose(&d, spread{}); len(ms) > 0 && c.standing(ms[0].Disk) {
			ms[0].InSync = true
			c.edit(st).At = nil
			if !elects { // no election can replace a sole voter, so a generation with a single replica comes between
				st.want = core.Single(d.Policy.Flush)
				c.changeKind(st, &KindChange{Gen: st.Gen, Floor: st.seen, Members: ms[:1]})
			}
			c.leads(st, ms[0].Disk)
			c.place(st, ms[:1])
			c.crown(st, ms[0].Disk, Loss{Cause: core.LossNoReplica})
			if !elects {
				c.alter(st, &core.Alteration{Policy: &d.Policy})
			}
			return
		}
	}
	c.removeStream(st)
	if c.canPlace(&d) {
		id := c.define(&d, spreads{})
		c.noteLoss(c.streams[id], gone, core.LossNoReplica)
	}
}
