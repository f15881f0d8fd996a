package catalog

import (
	"cmp"
	"math"

	"trine/internal/core"
)

// elections changes the leaders and in-sync sets of streams. Only its methods choose a leader for a running stream.
type elections struct{ *Catalog }

func (c *Catalog) elections() elections { return elections{c} }

// epochMax is where a stream's epochs end: it has no leader any more.
const epochMax = math.MaxInt32

// elect finds a leader for a leader-follower stream by its policy's rule, in a new
// epoch; where there is none, it has none, and its epoch stays.
func (el elections) elect(st *stream) {
	if len(st.doubt) > 0 {
		el.dethrone(st)
		return
	}
	el.enthrone(st, el.candidate(st))
}

// electAmongInSync elects whatever the policy says of elections: the copy that a
// stream would wait for is gone for ever.
func (el elections) electAmongInSync(st *stream) {
	if st.Policy.Commit == core.CommitLeader { // even a replica that is in sync may lack the last records
		el.lossRecords().noteLoss(st, st.lead, core.LossAsyncFailover)
		el.truncatedByElection(st)
	}
	el.enthrone(st, el.firstStanding(st, true))
}

// candidate gives the copy that may lead next, 0 where none may: under none the one
// that the stream waits for, else the first in sync in the members' order, then an eligible one, and
// under any then the first that stands. A node that is about to end, or drained, comes last.
func (el elections) candidate(st *stream) core.DiskID {
	if st.Policy.Election == core.ElectNone && st.lead != 0 {
		if el.standing(st.lead) {
			return st.lead
		}
		return 0
	}
	d := cmp.Or(el.firstStanding(st, true), el.firstRunning(st.Eligible))
	if d == 0 && st.Policy.Election == core.ElectAny {
		d = cmp.Or(el.firstRunning(st.LastKnownEligible), el.firstStanding(st, false))
	}
	return d
}

// firstStanding returns the first running replica that is in sync or not, as specified, or 0. It prefers complete
// replicas to partial ones, unless their node is about to stop. Among equals, draining and stopping nodes come last.
func (el elections) firstStanding(st *stream, inSync bool) core.DiskID {
	for _, partial := range []bool{false, true} {
		var leaving core.DiskID
		for _, m := range st.Members {
			if !el.standing(m.Disk) || m.InSync != inSync {
				continue
			}
			// A complete replica whose node is about to stop is no better than a partial one.
			if (st.IsPartial(m.Disk) || len(st.Partial) > 0 && el.nodes[m.Node].leaving) != partial {
				continue
			}
			if el.takes(m.Node) {
				return m.Disk
			}
			if leaving == 0 {
				leaving = m.Disk
			}
		}
		if leaving != 0 {
			return leaving
		}
	}
	return 0
}

// enthrone makes a copy the leader in a new epoch. One that is neither in sync nor eligible becomes
// the only one in sync, and the loss is noted.
func (el elections) enthrone(st *stream, d core.DiskID) {
	if d == 0 || st.Epoch == epochMax {
		el.dethrone(st)
		return
	}
	if st.IsEligible(d) {
		el.enterInSync(st, d)
	}
	if !st.inSync(d) {
		el.truncatedByElection(st)
	}
	s := el.edit(st)
	s.Epoch++
	s.Leader = el.disks[d]
	el.leads(st, d)
	el.pruneEligible(st)
	if !st.inSync(d) {
		el.onlyInSync(st, d)
		el.lossRecords().noteLoss(st, d, core.LossUncleanElection)
	}
	el.noteFailover(st, d)
}

func (el elections) dethrone(st *stream) {
	if st.Leader != 0 {
		el.edit(st).Leader = 0
	}
}

// onlyInSync makes a copy the only one that counts: the others have to fetch what
// it has, on the disks that their nodes have now.
func (el elections) onlyInSync(st *stream, d core.DiskID) {
	st.doubt, st.told = nil, nil
	el.clearEligible(st)
	ms := append([]core.Member(nil), st.Members...)
	for i := range ms {
		ms[i].InSync = ms[i].Disk == d
		if n := el.nodes[ms[i].Node]; ms[i].Disk != d && n.Disk != ms[i].Disk {
			ms[i].Disk = n.Disk
		}
	}
	el.place(st, ms)
}
