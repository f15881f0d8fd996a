package catalog

import (
	"slices"

	"trine/internal/core"
)

// copiesMax bounds a stream's copies, as core.Policy does.
const copiesMax = 7

func (c *Catalog) checkNodes(name string, ns []core.NodeID) Result {
	if len(ns) > copiesMax {
		return refused(core.Invalid, name, "too many nodes: %d (maximum %d)", len(ns), copiesMax)
	}
	for i, id := range ns {
		if slices.Contains(ns[:i], id) {
			return refused(core.Invalid, name, "node %d is listed more than once", id)
		}
		if n := c.nodes[id]; n == nil || n.Disk == 0 || n.removed {
			return refused(core.NotExist, name, "node %d is not a member of the cluster", id)
		} else if name != "" && c.IsWitness(n.Disk) {
			return refused(core.Invalid, name, "node %d is a witness and cannot store messages", id)
		}
	}
	return Result{}
}

// checkMove refuses nodes on which a copy cannot be made now.
func (c *Catalog) checkMove(name string, to []core.NodeID) Result {
	if len(to) == 0 {
		return refused(core.Invalid, name, "at least one node is required")
	}
	if res := c.checkNodes(name, to); res.Kind != core.OK {
		return res
	}
	st, ok := c.names.Get(name)
	for _, id := range to {
		switch {
		case ok && st.memberOn(id) >= 0:
		case !c.nodes[id].alive:
			return refused(core.Unavailable, name, "node %d is down", id)
		case c.nodes[id].draining:
			return refused(core.Unavailable, name, "node %d is being drained", id)
		}
	}
	return Result{}
}

func (c *Catalog) applyMove(name string, to []core.NodeID) Result {
	st, ok := c.names.Get(name)
	if !ok {
		return refused(core.NotExist, name, "")
	}
	if res := c.checkMove(name, to); res.Kind != core.OK {
		return res
	}
	if res := c.checkZones(name, st.Policy, to, len(to)); res.Kind != core.OK {
		return res
	}
	c.notePlacement(st, to)
	c.move(st, to)
	c.edit(st).Manual = c.zoned()
	return Result{IDs: []core.StreamID{st.ID}}
}

func (c *Catalog) vote(to []core.NodeID) Result {
	if res := c.checkMove("", to); res.Kind != core.OK {
		return res
	}
	st := c.streams[core.CatalogStream]
	c.move(st, to)
	return Result{IDs: []core.StreamID{st.ID}}
}

// move puts a stream's copies on the nodes to: as many as there are, from then on,
// where that is another number than before.
func (c *Catalog) move(st *stream, to []core.NodeID) {
	s := c.edit(st)
	had := len(s.Members)
	if st.to != nil {
		had = len(st.to)
	}
	if s.Changing { // Changed takes it up
		s.At = slices.Clone(to)
		c.heads(st, to)
		return
	}
	if len(to) != had {
		s.Policy.Copies = len(to)
	}
	c.moveTo(st, to, to)
}

// heads says where a move leads, nil: it is over. One that takes the place of another began
// where that did.
func (c *Catalog) heads(st *stream, to []core.NodeID) {
	s := c.edit(st)
	st.to, s.To, st.repairing, st.automatic = slices.Clone(to), slices.Clone(to), false, false
	c.moving.set(st.ID, to != nil)
	switch {
	case to == nil:
		s.From = nil
		c.witness(st)
	case s.From == nil:
		s.From = nodesOf(s.Members)
	}
}

func nodesOf(ms []core.Member) []core.NodeID {
	ns := make([]core.NodeID, len(ms))
	for i, m := range ms {
		ns[i] = m.Node
	}
	return ns
}

// complete gives the nodes where as many copies as the policy asks for shall be: at
// first, then those that there are, the ones in sync first, then others.
func (c *Catalog) complete(st *stream, at []core.NodeID) []core.NodeID {
	to := slices.Clone(at[:min(c.replicas(st.Policy, at, at), len(at))])
	for _, inSync := range []bool{true, false} {
		for _, m := range st.Members {
			if len(to) < c.replicas(st.Policy, at, to) && m.InSync == inSync && !slices.Contains(to, m.Node) {
				to = append(to, m.Node)
			}
		}
	}
	ms := make([]core.Member, len(to))
	for i, id := range to {
		ms[i] = core.Member{Node: id}
	}
	for c.lacksReplica(st.Policy, at, ms) {
		next := c.pick(ms)
		if next == nil {
			break
		}
		ms, to = append(ms, core.Member{Node: next.Node}), append(to, next.Node)
	}
	return to
}

// moveTo begins a move to the nodes to. Replicas elsewhere stay until the new ones are in sync. If the move needs new
// replicas, it first waits for the planner to admit them.
func (c *Catalog) moveTo(st *stream, at, to []core.NodeID) {
	c.edit(st).At = slices.Clone(at)
	c.heads(st, to)
	if c.awaitsAdmission(st) {
		c.place(st, slices.DeleteFunc(slices.Clone(st.Members), func(m core.Member) bool { return !c.staysDuringMove(st, m) }))
		return
	}
	c.placeForMove(st)
}

// staysDuringMove reports whether a replica is kept until its stream's move ends. That includes the original replicas that
// are out of sync, so that a node that returns deletes its data only after the replacement is complete. Before
// core.SafeMovesVersion, only a repair keeps those.
func (c *Catalog) staysDuringMove(st *stream, m core.Member) bool {
	keepsAll := st.repairing || c.version >= core.SafeMovesVersion
	return slices.Contains(st.to, m.Node) || m.InSync || st.ReceivedAll(m) || m.Disk == st.lead ||
		keepsAll && slices.Contains(st.From, m.Node)
}

// placeForMove creates the replicas on the targets of a stream's move, and puts the targets first among its members.
func (c *Catalog) placeForMove(st *stream) {
	ms := make([]core.Member, 0, len(st.to)+len(st.Members))
	for _, id := range st.to {
		if i := st.memberOn(id); i >= 0 {
			ms = append(ms, st.Members[i])
		} else {
			ms = append(ms, core.Member{Node: id, Disk: c.nodes[id].Disk})
		}
	}
	for _, m := range st.Members {
		if !slices.Contains(st.to, m.Node) && c.staysDuringMove(st, m) {
			ms = append(ms, m)
		}
	}
	c.place(st, ms)
	c.arrived(st)
}

// arrived ends a move whose copies are in sync and complete. Where no copy has to go, it is only
// the preferred leader that must be. A stream in doubt drops nothing.
func (c *Catalog) arrived(st *stream) {
	if st.to == nil || st.Changing || len(st.doubt) > 0 || c.awaitsAdmission(st) {
		return
	}
	n := len(st.to)
	need := st.Members[:n]
	if len(st.Members) == n {
		need = need[:1]
	}
	for _, m := range need {
		if (!m.InSync || !c.bound(m.Disk) || st.awaitsBackfill(m)) && !(len(st.Members) > n && c.goesWithout(st, m)) {
			return
		}
	}
	if len(st.Members) > n && !c.dropTo(st, st.Members[:n]) {
		return
	}
	if d, _ := c.Heir(st.ID); d == 0 {
		c.heads(st, nil) // else once its leader has handed over
	}
}

// dropTo drops the copies that are not in keep, all of whose copies are in sync;
// false where the leader would be dropped. One that leads hands over first (Heir):
// else what it acknowledges before it hears of this would be lost.
func (c *Catalog) dropTo(st *stream, keep []core.Member) bool {
	keep = slices.Clone(keep)
	kept := slices.ContainsFunc(keep, func(m core.Member) bool { return m.Disk == st.lead })
	if !st.Policy.Raft() && !kept {
		if st.Leader != 0 || st.Policy.Commit == core.CommitLeader {
			return false // or it is away, and may have acknowledged what no other copy has
		}
		d := core.DiskID(0)
		for _, m := range keep {
			if d == 0 && m.InSync && c.standing(m.Disk) {
				d = m.Disk
			}
		}
		if d == 0 {
			return false
		}
		c.enthrone(st, d)
	}
	c.place(st, keep)
	return true
}

// shrink drops copies beyond n: spare partial ones, new ones and those that are not in sync first, then those in the
// most crowded zone, then the last in order, never the one that leads.
func (c *Catalog) shrink(st *stream, n int) {
	ms := slices.Clone(st.Members)
	for _, d := range st.Partial {
		others := slices.DeleteFunc(slices.Clone(ms), func(m core.Member) bool { return m.Disk == d })
		inSync := slices.DeleteFunc(slices.Clone(others), func(m core.Member) bool { return !m.InSync || !c.standing(m.Disk) })
		if len(inSync) >= n && d != st.lead && !slices.Contains(st.doubt, d) {
			ms = others
		}
	}
	for i := len(ms) - 1; i >= 0 && len(ms) > n; i-- {
		if st.isCopying(ms[i]) {
			ms = slices.Delete(ms, i, i+1)
		}
	}
	if c.zoned() {
		ms = c.dropCrowded(st, ms, n)
	}
	for _, inSync := range []bool{false, true} {
		for i := len(ms) - 1; i >= 0 && len(ms) > n; i-- {
			d := ms[i].Disk
			if ms[i].InSync == inSync && d != st.lead && !slices.Contains(st.doubt, d) {
				ms = slices.Delete(ms, i, i+1)
			}
		}
	}
	c.place(st, ms)
}
