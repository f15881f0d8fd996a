package catalog

import (
	"slices"

	"trine/internal/core"
)

// alter changes a stream, as a draft has found possible. Another kind of
// replication is only begun: the stream's copies seal the old one, and Changed ends
// it.
func (c *Catalog) alter(st *stream, a *core.Alteration) {
	s := c.edit(st)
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
		c.changeRole(s, a.Role)
	}
	if a.At != nil {
		c.notePlacement(st, a.At)
		s.Manual = false
	}
	if a.At != nil || a.Policy != nil {
		c.reviewZones()
	}
	p := a.Policy
	if p != nil && p.Raft() != s.Policy.Raft() {
		s.Changing, st.want, p = true, *p, nil
	}
	switch {
	case p != nil:
		same := s.Policy.Copies == p.Copies
		c.setPolicy(st, *p)
		c.policyChanged(st, a.At, same)
	case a.At != nil:
		c.move(st, a.At)
	}
}

// growthDuringMoveFrom is the cluster version from which a higher replication factor extends a move in progress.
const growthDuringMoveFrom = 17

// policyChanged makes a stream what its new policy of the same kind says, on the
// nodes at, if any are named. same: it has as many copies as before, and a move goes on.
func (c *Catalog) policyChanged(st *stream, at []core.NodeID, same bool) {
	switch want := c.replicas(st.Policy, st.At, nodesOf(st.Members)); {
	case at != nil:
		c.moveTo(st, at, c.complete(st, at))
	case st.to != nil && same:
	case st.to != nil && want > len(st.to) && c.version >= growthDuringMoveFrom:
		c.extendMove(st, want)
	case len(st.Members) > want || c.awaitsAdmission(st) && len(st.to) > want:
		c.heads(st, nil)
		c.shrink(st, want)
	case st.to == nil:
		c.growStream(st)
	}
	c.indexShort(st)
	if st.Policy.Raft() {
		return
	}
	c.sweep(st)
	if len(st.doubt) > 0 {
		c.settle(st)
	} else if st.Leader == 0 {
		c.elect(st)
	}
}

// extendMove adds targets to a move until there are n. It keeps a replica that was about to leave only if no other node
// can have one.
func (c *Catalog) extendMove(st *stream, n int) {
	to, taken := slices.Clone(st.to), slices.Clone(st.Members)
	for _, id := range to {
		if c.plansReplicas() && st.memberOn(id) < 0 {
			taken = append(taken, core.Member{Node: id})
		}
	}
	for next := c.pick(taken); next != nil && len(to) < n; next = c.pick(taken) {
		to, taken = append(to, next.Node), append(taken, core.Member{Node: next.Node})
	}
	c.moveTo(st, st.At, c.complete(st, to))
}

// sweep takes copies that are away out of the in-sync set of a stream that elects:
// one that elects nobody keeps the place of the one that it waits for.
func (c *Catalog) sweep(st *stream) {
	if st.Policy.Election == core.ElectNone || len(st.doubt) > 0 {
		return
	}
	for i, m := range st.Members {
		if m.InSync && !c.standing(m.Disk) && st.InSyncCount() > 1 {
			c.leaveInSync(st, i)
		}
	}
	if !st.inSync(st.lead) {
		c.leads(st, firstInSync(st.Members))
	}
}

// modeChangeKeepsMinimumFrom is the cluster version from which applying a command includes checkInitialVoters.
const modeChangeKeepsMinimumFrom = 16

// checkInitialVoters refuses a change to Raft that would weaken acknowledgments until more replicas have caught up.
// Two voters need no check, because the previous mode needs as many to commit the seal.
func (c *Catalog) checkInitialVoters(id core.StreamID, next core.Policy) Result {
	st := c.streams[id]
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

// CheckInitialVoters returns an error if changes must not be proposed because they would weaken acknowledgments. It covers
// the cluster versions in which applying them cannot fail for that reason, because older nodes would accept them.
func (c *Catalog) CheckInitialVoters(changes []core.Change) error {
	if c.version >= modeChangeKeepsMinimumFrom {
		return nil
	}
	for _, ch := range changes {
		s := c.ByName(ch.Stream)
		if s == nil || ch.Copied || ch.Alter == nil || ch.Alter.Policy == nil {
			continue
		}
		if res := c.checkInitialVoters(s.ID, *ch.Alter.Policy); res.Kind != core.OK {
			return res.Err("change replication mode")
		}
	}
	return nil
}

func (c *Catalog) applyChanged(r *reader) Result {
	k := KindChange{Stream: core.StreamID(r.Uint()), Gen: core.Generation(r.uint32()),
		Seal: core.Index(r.Int()), Floor: core.Epoch(r.int32()), Members: r.members()}
	if r.bad() {
		return r.invalid()
	}
	st := c.streams[k.Stream]
	switch {
	case st == nil:
		return refused(core.NotExist, "", "stream %d no longer exists", k.Stream)
	case !st.Changing || st.Gen != k.Gen:
		return refused(core.Conflict, st.Name, "no replication mode change is in progress for generation %d", k.Gen)
	case firstInSync(k.Members) == 0 || k.Seal < 0 || k.Floor < 0 || k.Floor > epochMax/2:
		return refused(core.Invalid, st.Name, "invalid replication mode change (seal %d, epoch %d, members %v)",
			k.Seal, k.Floor, k.Members)
	}
	if res := c.checkMembers(st.Name, k.Members); res.Kind != core.OK {
		return res
	}
	c.changeKind(st, &k)
	return Result{IDs: []core.StreamID{st.ID}}
}

func (c *Catalog) checkMembers(name string, ms []core.Member) Result {
	if len(ms) > copiesMax {
		return refused(core.Invalid, name, "too many replicas: %d (maximum %d)", len(ms), copiesMax)
	}
	for i, m := range ms {
		of, known := c.disks[m.Disk]
		twice := slices.ContainsFunc(ms[:i], func(o core.Member) bool { return o.Node == m.Node })
		if !known || of != m.Node || twice {
			return refused(core.Invalid, name, "cannot place a replica on disk %x of node %d",
				uint64(m.Disk), m.Node)
		}
	}
	return Result{}
}

// changeKind begins the next generation.
func (c *Catalog) changeKind(st *stream, k *KindChange) {
	s := c.edit(st)
	c.setPolicy(st, st.want)
	s.Changing, st.want = false, core.Policy{}
	s.Gen++
	s.Epoch = min(max(s.Epoch, k.Floor), epochMax-1) + 1
	if slices.ContainsFunc(c.Alones(), func(a Alone) bool { return a.Stream == st.ID && a.Gen == k.Gen }) {
		c.recordTruncation(st, s.Epoch) // a forced election
		c.noteLoss(st, firstInSync(k.Members), core.LossForcedElection)
	}
	st.loss.asyncLeader = 0
	s.Leader = 0
	st.seal, st.seen, st.doubt, st.told = k.Seal, 0, nil, nil
	c.clearEligible(st)
	c.allowTruncation(st, s.Epoch) // replicas may have committed entries after the seal
	c.leads(st, 0)
	c.place(st, slices.Clone(k.Members))
	st.setFirst(nil)
	if s.Policy.Raft() {
		st.setFirst(slices.Clone(k.Members))
	} else {
		d := c.firstStanding(st, true)
		s.Leader = c.disks[d]
		if d == 0 {
			d = firstInSync(s.Members)
		}
		c.leads(st, d)
		c.sweep(st)
	}
	switch want := c.replicas(s.Policy, s.At, nodesOf(s.Members)); {
	case st.to != nil:
		c.moveTo(st, st.to, c.complete(st, st.to))
	case len(s.Members) > want:
		c.shrink(st, want)
	default:
		c.growStream(st)
	}
}
