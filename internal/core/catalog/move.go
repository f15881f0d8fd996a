package catalog

import (
	"slices"

	"trine/internal/core"
)

// moves begins, advances and ends the moves of replicas.
type moves struct{ *Catalog }

func (c *Catalog) moves() moves { return moves{c} }

// copiesMax bounds a stream's copies, as core.Policy does.
const copiesMax = 7

func (mv moves) checkNodes(name string, ns []core.NodeID) Result {
	if len(ns) > copiesMax {
		return refused(core.Invalid, name, "too many nodes: %d (maximum %d)", len(ns), copiesMax)
	}
	for i, id := range ns {
		if slices.Contains(ns[:i], id) {
			return refused(core.Invalid, name, "node %d is listed more than once", id)
		}
		if n := mv.nodes[id]; n == nil || n.Disk == 0 || n.removed {
			return refused(core.NotExist, name, "node %d is not a member of the cluster", id)
		} else if name != "" && mv.IsWitness(n.Disk) {
			return refused(core.Invalid, name, "node %d is a witness and cannot store messages", id)
		}
	}
	return Result{}
}

// checkMove refuses nodes on which a copy cannot be made now.
func (mv moves) checkMove(name string, to []core.NodeID) Result {
	if len(to) == 0 {
		return refused(core.Invalid, name, "at least one node is required")
	}
	if res := mv.checkNodes(name, to); res.Kind != core.OK {
		return res
	}
	st, ok := mv.names.Get(name)
	for _, id := range to {
		switch {
		case ok && st.MemberOn(id) >= 0:
		case !mv.nodes[id].alive:
			return refused(core.Unavailable, name, "node %d is down", id)
		case mv.nodes[id].draining:
			return refused(core.Unavailable, name, "node %d is being drained", id)
		}
	}
	return Result{}
}

func (mv moves) applyMove(r *reader) Result {
	name, to := r.Text(), r.nodes()
	if r.bad() {
		return r.invalid()
	}
	st, ok := mv.names.Get(name)
	if !ok {
		return refused(core.NotExist, name, "")
	}
	if res := mv.checkMove(name, to); res.Kind != core.OK {
		return res
	}
	if res := mv.checkZones(name, st.Policy, to, len(to)); res.Kind != core.OK {
		return res
	}
	mv.notePlacement(st, to)
	mv.move(st, to)
	mv.edit(st).Manual = mv.has(ruleZones)
	return Result{IDs: []core.StreamID{st.ID}}
}

func (mv moves) applyVote(r *reader) Result {
	to := r.nodes()
	if r.bad() {
		return r.invalid()
	}
	if res := mv.checkMove("", to); res.Kind != core.OK {
		return res
	}
	st := mv.streams[core.CatalogStream]
	mv.move(st, to)
	return Result{IDs: []core.StreamID{st.ID}}
}

// move puts a stream's copies on the nodes to: as many as there are, from then on,
// where that is another number than before.
func (mv moves) move(st *stream, to []core.NodeID) {
	s := mv.edit(st)
	had := len(s.Members)
	if st.to != nil {
		had = len(st.to)
	}
	if s.Changing { // Changed takes it up
		s.At = slices.Clone(to)
		mv.heads(st, to)
		return
	}
	if len(to) != had {
		s.Policy.Copies = len(to)
	}
	mv.moveTo(st, to, to)
}

// heads says where a move leads, nil: it is over. One that takes the place of another began
// where that did.
func (mv moves) heads(st *stream, to []core.NodeID) {
	s := mv.edit(st)
	st.to, s.To, st.repairing, st.automatic = slices.Clone(to), slices.Clone(to), false, false
	mv.moving.set(st.ID, to != nil)
	switch {
	case to == nil:
		s.From = nil
		mv.placement().witness(st)
	case s.From == nil:
		s.From = core.NodesOf(s.Members)
	}
}

// complete gives the nodes where as many copies as the policy asks for shall be: at
// first, then those that there are, the ones in sync first, then others.
func (mv moves) complete(st *stream, at []core.NodeID) []core.NodeID {
	to := slices.Clone(at[:min(mv.replicas(st.Policy, at, at), len(at))])
	for _, inSync := range []bool{true, false} {
		for _, m := range st.Members {
			if len(to) < mv.replicas(st.Policy, at, to) && m.InSync == inSync && !slices.Contains(to, m.Node) {
				to = append(to, m.Node)
			}
		}
	}
	ms := make([]core.Member, len(to))
	for i, id := range to {
		ms[i] = core.Member{Node: id}
	}
	for mv.placement().lacksReplica(st.Policy, at, ms) {
		next := mv.placement().pick(ms)
		if next == nil {
			break
		}
		ms, to = append(ms, core.Member{Node: next.Node}), append(to, next.Node)
	}
	return to
}

// moveTo begins a move to the nodes to. Replicas elsewhere stay until the new ones are in sync. If the move needs new
// replicas, it first waits for the planner to admit them.
func (mv moves) moveTo(st *stream, at, to []core.NodeID) {
	mv.edit(st).At = slices.Clone(at)
	mv.heads(st, to)
	if mv.awaitsAdmission(st) {
		mv.place(st, slices.DeleteFunc(slices.Clone(st.Members), func(m core.Member) bool { return !mv.staysDuringMove(st, m) }))
		return
	}
	mv.placeForMove(st)
}

// staysDuringMove reports whether a replica is kept until its stream's move ends. That includes the original replicas that
// are out of sync, so that a node that returns deletes its data only after the replacement is complete. Before
// ruleSafeMoves, only a repair keeps those.
func (mv moves) staysDuringMove(st *stream, m core.Member) bool {
	keepsAll := st.repairing || mv.has(ruleSafeMoves)
	return slices.Contains(st.to, m.Node) || m.InSync || st.ReceivedAll(m) || m.Disk == st.lead ||
		keepsAll && slices.Contains(st.From, m.Node)
}

// placeForMove creates the replicas on the targets of a stream's move, and puts the targets first among its members.
func (mv moves) placeForMove(st *stream) {
	ms := make([]core.Member, 0, len(st.to)+len(st.Members))
	for _, id := range st.to {
		if i := st.MemberOn(id); i >= 0 {
			ms = append(ms, st.Members[i])
		} else {
			ms = append(ms, core.Member{Node: id, Disk: mv.nodes[id].Disk})
		}
	}
	for _, m := range st.Members {
		if !slices.Contains(st.to, m.Node) && mv.staysDuringMove(st, m) {
			ms = append(ms, m)
		}
	}
	mv.place(st, ms)
	mv.arrived(st)
}

// arrived ends a move whose copies are in sync and complete. Where no copy has to go, it is only
// the preferred leader that must be. A stream in doubt drops nothing.
func (mv moves) arrived(st *stream) {
	if st.to == nil || st.Changing || len(st.doubt) > 0 || mv.awaitsAdmission(st) {
		return
	}
	n := len(st.to)
	need := st.Members[:n]
	if len(st.Members) == n {
		need = need[:1]
	}
	for _, m := range need {
		if (!m.InSync || !mv.bound(m.Disk) || st.awaitsBackfill(m)) && !(len(st.Members) > n && mv.goesWithout(st, m)) {
			return
		}
	}
	if len(st.Members) > n && !mv.dropTo(st, st.Members[:n]) {
		return
	}
	if d, _ := mv.Heir(st.ID); d == 0 {
		mv.heads(st, nil) // else once its leader has handed over
	}
}

// dropTo drops the copies that are not in keep, all of whose copies are in sync;
// false where the leader would be dropped. One that leads hands over first (Heir):
// else what it acknowledges before it hears of this would be lost.
func (mv moves) dropTo(st *stream, keep []core.Member) bool {
	keep = slices.Clone(keep)
	kept := slices.ContainsFunc(keep, func(m core.Member) bool { return m.Disk == st.lead })
	if !st.Policy.Raft() && !kept {
		if st.Leader != 0 || st.Policy.Commit == core.CommitLeader {
			return false // or it is away, and may have acknowledged what no other copy has
		}
		d := core.DiskID(0)
		for _, m := range keep {
			if d == 0 && m.InSync && mv.standing(m.Disk) {
				d = m.Disk
			}
		}
		if d == 0 {
			return false
		}
		mv.elections().enthrone(st, d)
	}
	mv.place(st, keep)
	return true
}

// shrink drops copies beyond n: spare partial ones, new ones and those that are not in sync first, then those in the
// most crowded zone, then the last in order, never the one that leads.
func (mv moves) shrink(st *stream, n int) {
	ms := slices.Clone(st.Members)
	for _, d := range st.Partial {
		others := slices.DeleteFunc(slices.Clone(ms), func(m core.Member) bool { return m.Disk == d })
		inSync := slices.DeleteFunc(slices.Clone(others), func(m core.Member) bool { return !m.InSync || !mv.standing(m.Disk) })
		if len(inSync) >= n && d != st.lead && !slices.Contains(st.doubt, d) {
			ms = others
		}
	}
	for i := len(ms) - 1; i >= 0 && len(ms) > n; i-- {
		if st.isCopying(ms[i]) {
			ms = slices.Delete(ms, i, i+1)
		}
	}
	if mv.has(ruleZones) {
		ms = mv.dropCrowded(st, ms, n)
	}
	for _, inSync := range []bool{false, true} {
		for i := len(ms) - 1; i >= 0 && len(ms) > n; i-- {
			d := ms[i].Disk
			if ms[i].InSync == inSync && d != st.lead && !slices.Contains(st.doubt, d) {
				ms = slices.Delete(ms, i, i+1)
			}
		}
	}
	mv.place(st, ms)
}
