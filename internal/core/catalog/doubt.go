package catalog

import (
	"slices"

	"trine/internal/core"
)

// copyDoubtful is what one stream makes of a copy that may lack what it
// acknowledged. What the leader said of this copy before must no longer count. InSyncChange.Process
// ensures that; before ruleEligibleLeaders, the epoch rises instead.
func (el elections) copyDoubtful(st *stream, d core.DiskID) {
	i := st.member(d)
	home := st.Policy.Election == core.ElectNone && st.lead == d
	follows := st.Leader != 0 && st.lead != d
	switch {
	case len(st.Members) == 1:
		el.truncatedByElection(st)
		el.lossRecords().noteLoss(st, d, core.LossOnlyReplica)
	case !st.Members[i].InSync || slices.Contains(st.doubt, d):
	case home || st.InSyncCount() == 1 || len(st.doubt) > 0:
		st.doubt = append(st.doubt, d)
		el.indexWaiting(st)
		el.dethrone(st)
	default:
		el.leaveInSync(st, i)
		if st.lead == d {
			el.leads(st, firstInSync(st.Members))
		}
	}
	el.distrustEligible(st, d)
	if len(st.doubt) > 0 {
		el.touch(st) // whoever can report is asked again
		el.settle(st)
		return
	}
	if !follows || !el.has(ruleEligibleLeaders) {
		el.elect(st)
	}
}

// asks says whether a waiting stream needs a report of the copy on a disk before it
// can choose: every copy that can report is asked, since one that left the in-sync
// set before may hold more than the last that stayed.
func (c *Catalog) asks(st *stream, d core.DiskID) bool {
	return len(st.doubt) > 0 && st.member(d) >= 0 && c.standing(d) &&
		!slices.ContainsFunc(st.told, func(t told) bool { return t.disk == d })
}

// settle ends the wait of a stream whose copies all have reported.
func (el elections) settle(st *stream) {
	el.publishComparison(st)
	if len(st.doubt) == 0 {
		el.waiting.remove(st.ID)
		if st.Leader == 0 {
			el.elect(st)
		}
		return
	}
	if el.has(ruleEligibleLeaders) {
		el.compareLogs(st)
		return
	}
	el.electLongestLog(st)
}

// crown ends a stream's doubts in favour of one copy.
func (el elections) crown(st *stream, d core.DiskID, note Loss) {
	note.Stream, note.Disk = st.ID, d
	el.changed.losses = append(el.changed.losses, note)
	el.truncatedByElection(st)
	el.onlyInSync(st, d)
	el.resumeUnder(st, d)
}

// resumeUnder elects an in-sync replica, and continues the changes of members that have waited for a leader.
func (el elections) resumeUnder(st *stream, d core.DiskID) {
	el.enthrone(st, d)
	if st.to == nil {
		el.placement().growStream(st)
	}
	el.moves().arrived(st)
}

func (el elections) report(by core.Peer, ends []LogEnd) Result {
	if !el.runs(by.Node, by.Incarnation) || !el.standing(by.Disk) || el.disks[by.Disk] != by.Node {
		return refused(core.Fenced, "", "the process running as node %d is no longer registered", by.Node)
	}
	var res Result
	for _, e := range ends {
		st := el.streams[e.Stream]
		if st == nil || !el.asks(st, by.Disk) || e.Epoch < 0 || e.Epoch > st.Epoch || e.Index < 0 {
			continue
		}
		st.told = append(st.told, told{by.Disk, e.Epoch, e.Index, e.LogDetails})
		if el.settle(st); st.Leader != 0 {
			res.IDs = append(res.IDs, e.Stream)
		}
	}
	return res
}

// applyDecide carries out an operator's word. The copy may be one on the present disk of
// a member's node: then the stream begins anew there.
func (el elections) applyDecide(r *reader) Result {
	name, d := r.Text(), core.DiskID(r.Uint())
	if r.bad() {
		return r.invalid()
	}
	if res := el.checkDecide(name, d); res.Kind != core.OK {
		return res
	}
	st, _ := el.names.Get(name)
	if st.Leader != 0 && st.lead == d && !st.protection.conflict {
		return Result{IDs: []core.StreamID{st.ID}}
	}
	cause := core.LossForcedElection
	if st.member(d) < 0 {
		cause = core.LossNoReplica
		ms := slices.Clone(st.Members)
		i := st.MemberOn(el.disks[d])
		ms[i].Disk, ms[i].InSync = d, true
		el.leads(st, d)
		el.place(st, ms)
	}
	el.crown(st, d, Loss{Cause: cause})
	return Result{IDs: []core.StreamID{st.ID}}
}

func (el elections) checkDecide(name string, d core.DiskID) Result {
	st, ok := el.names.Get(name)
	switch {
	case !ok:
		return refused(core.NotExist, name, "")
	case st.Policy.Raft():
		return refused(core.Invalid, name, "the leader is elected by Raft and cannot be assigned")
	case !el.standing(d):
		return refused(core.Unavailable, name, "disk %x is offline", uint64(d))
	case st.MemberOn(el.disks[d]) < 0:
		return refused(core.NotExist, name, "no replica on node %d", el.disks[d])
	}
	return Result{}
}
