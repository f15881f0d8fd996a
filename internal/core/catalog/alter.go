package catalog

import (
	"slices"

	"trine/internal/core"
)

// alter changes a stream, as a draft has found possible. Another kind of
// replication is only begun: the stream's copies seal the old one, and Changed ends
// it.
func (up updates) alter(st *stream, a *core.Alteration) {
	s := up.edit(st)
	if a.Keep != nil {
		s.Keep = *a.Keep
	}
	if a.RestoredAt != 0 {
		s.RestoredAt = a.RestoredAt
	}
	if a.Queue != nil {
		s.Queue = a.Queue
	}
	if a.Labels != nil {
		s.Labels = a.Labels
	}
	if a.Role != nil {
		up.changeRole(s, a.Role)
	}
	if a.At != nil {
		up.moves().notePlacement(st, a.At)
		s.Manual = false
	}
	if a.At != nil || a.Policy != nil {
		up.reviewZones()
	}
	p := a.Policy
	if p != nil && p.Raft() != s.Policy.Raft() {
		s.Changing, st.want, p = true, *p, nil
	}
	switch {
	case p != nil:
		same := s.Policy.Copies == p.Copies
		up.setPolicy(st, *p)
		up.policyChanged(st, a.At, same)
	case a.At != nil:
		up.moves().move(st, a.At)
	}
}

// policyChanged makes a stream what its new policy of the same kind says, on the
// nodes at, if any are named. same: it has as many copies as before, and a move goes on.
func (up updates) policyChanged(st *stream, at []core.NodeID, same bool) {
	switch want := up.replicas(st.Policy, st.At, core.NodesOf(st.Members)); {
	case at != nil:
		up.moves().moveTo(st, at, up.moves().complete(st, at))
	case st.to != nil && same:
	case st.to != nil && want > len(st.to) && up.has(ruleGrowthDuringMove):
		up.moves().extendMove(st, want)
	case len(st.Members) > want || up.awaitsAdmission(st) && len(st.to) > want:
		up.moves().heads(st, nil)
		up.moves().shrink(st, want)
	case st.to == nil:
		up.placement().growStream(st)
	}
	up.indexShort(st)
	if st.Policy.Raft() {
		return
	}
	up.elections().sweep(st)
	if len(st.doubt) > 0 {
		up.elections().settle(st)
	} else if st.Leader == 0 {
		up.elections().elect(st)
	}
}

// extendMove adds targets to a move until there are n. It keeps a replica that was about to leave only if no other node
// can have one.
func (mv moves) extendMove(st *stream, n int) {
	to, taken := slices.Clone(st.to), slices.Clone(st.Members)
	for _, id := range to {
		if mv.has(rulePlannedReplicas) && st.MemberOn(id) < 0 {
			taken = append(taken, core.Member{Node: id})
		}
	}
	for next := mv.placement().pick(taken); next != nil && len(to) < n; next = mv.placement().pick(taken) {
		to, taken = append(to, next.Node), append(taken, core.Member{Node: next.Node})
	}
	mv.moveTo(st, st.At, mv.complete(st, to))
}

// sweep takes copies that are away out of the in-sync set of a stream that elects:
// one that elects nobody keeps the place of the one that it waits for.
func (el elections) sweep(st *stream) {
	if st.Policy.Election == core.ElectNone || len(st.doubt) > 0 {
		return
	}
	for i, m := range st.Members {
		if m.InSync && !el.standing(m.Disk) && st.InSyncCount() > 1 {
			el.leaveInSync(st, i)
		}
	}
	if !st.inSync(st.lead) {
		el.leads(st, firstInSync(st.Members))
	}
}

// checkInitialVoters refuses a change to Raft that would weaken acknowledgments until more replicas have caught up.
// Two voters need no check, because the previous mode needs as many to commit the seal.
func (up updates) checkInitialVoters(id core.StreamID, next core.Policy) Result {
	st := up.streams[id]
	if st == nil {
		return Result{}
	}
	if needed := st.Policy.VotersToBegin(next); needed > max(2, st.InSyncCount()) {
		return refused(core.Invalid, st.Name, "changing to a majority of %d replicas requires %d in-sync replicas (found %d), "+
			"or writes would be acknowledged by fewer than the current minimum of %d; add or restart replicas, or lower the minimum first",
			next.Copies, needed, st.InSyncCount(), st.Policy.MinInSync)
	}
	return Result{}
}

func (up updates) applyChanged(r *reader) Result {
	k := KindChange{Stream: core.StreamID(r.Uint()), Gen: core.Generation(r.uint32()),
		Seal: core.Index(r.Int()), Floor: core.Epoch(r.int32()), Members: r.members()}
	if r.bad() {
		return r.invalid()
	}
	st := up.streams[k.Stream]
	switch {
	case st == nil:
		return refused(core.NotExist, "", "stream %d no longer exists", k.Stream)
	case !st.Changing || st.Gen != k.Gen:
		return refused(core.Conflict, st.Name, "no replication mode change is in progress for generation %d", k.Gen)
	case firstInSync(k.Members) == 0 || k.Seal < 0 || k.Floor < 0 || k.Floor > epochMax/2:
		return refused(core.Invalid, st.Name, "invalid replication mode change (seal %d, epoch %d, members %v)",
			k.Seal, k.Floor, k.Members)
	}
	if res := up.checkMembers(st.Name, k.Members); res.Kind != core.OK {
		return res
	}
	up.changeKind(st, &k)
	return Result{IDs: []core.StreamID{st.ID}}
}

func (up updates) checkMembers(name string, ms []core.Member) Result {
	if len(ms) > copiesMax {
		return refused(core.Invalid, name, "too many replicas: %d (maximum %d)", len(ms), copiesMax)
	}
	for i, m := range ms {
		of, known := up.disks[m.Disk]
		twice := slices.ContainsFunc(ms[:i], func(o core.Member) bool { return o.Node == m.Node })
		if !known || of != m.Node || twice {
			return refused(core.Invalid, name, "cannot place a replica on disk %x of node %d",
				uint64(m.Disk), m.Node)
		}
	}
	return Result{}
}

// changeKind begins the next generation.
func (up updates) changeKind(st *stream, k *KindChange) {
	s := up.edit(st)
	up.setPolicy(st, st.want)
	s.Changing, st.want = false, core.Policy{}
	s.Gen++
	s.Epoch = min(max(s.Epoch, k.Floor), epochMax-1) + 1
	if slices.ContainsFunc(up.Alones(), func(a Alone) bool { return a.Stream == st.ID && a.Gen == k.Gen }) {
		up.elections().recordTruncation(st, s.Epoch) // a forced election
		up.lossRecords().noteLoss(st, firstInSync(k.Members), core.LossForcedElection)
	}
	st.loss.asyncLeader = 0
	s.Leader = 0
	st.seal, st.seen, st.doubt, st.told = k.Seal, 0, nil, nil
	up.elections().clearEligible(st)
	up.elections().allowTruncation(st, s.Epoch) // replicas may have committed entries after the seal
	up.leads(st, 0)
	up.place(st, slices.Clone(k.Members))
	st.setFirst(nil)
	if s.Policy.Raft() {
		st.setFirst(slices.Clone(k.Members))
	} else {
		d := up.elections().firstStanding(st, true)
		s.Leader = up.disks[d]
		if d == 0 {
			d = firstInSync(s.Members)
		}
		up.leads(st, d)
		up.elections().sweep(st)
	}
	switch want := up.replicas(s.Policy, s.At, core.NodesOf(s.Members)); {
	case st.to != nil:
		up.moves().moveTo(st, st.to, up.moves().complete(st, st.to))
	case len(s.Members) > want:
		up.moves().shrink(st, want)
	default:
		up.placement().growStream(st)
	}
}
