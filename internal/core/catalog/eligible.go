package catalog

import (
	"cmp"
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// A leader commits nothing while its in-sync set is below the minimum. A replica that leaves such a set therefore keeps
// every committed entry until the set has reached the minimum again, and remains eligible to lead.

// leaveInSync removes the member at an index from the in-sync set.
func (el elections) leaveInSync(st *stream, i int) {
	s := el.edit(st)
	s.Members[i].InSync = false
	if el.has(ruleEligibleLeaders) && s.BelowMinInSync() {
		s.Eligible = append(slices.Clone(s.Eligible), s.Members[i].Disk)
	}
}

// distrustEligible records that an eligible replica may have lost entries. It ignores other replicas.
func (el elections) distrustEligible(st *stream, d core.DiskID) {
	if st.IsEligible(d) {
		s := el.edit(st)
		s.Eligible = withoutDisks(s.Eligible, func(o core.DiskID) bool { return o == d })
		s.LastKnownEligible = append(slices.Clone(s.LastKnownEligible), d)
	}
}

// pruneEligible must follow every change of the members or the policy, and every addition to the in-sync set.
func (el elections) pruneEligible(st *stream) {
	if len(st.Eligible)+len(st.LastKnownEligible) == 0 {
		return
	}
	mayCommit := !st.BelowMinInSync() && len(st.doubt) == 0
	obsolete := func(d core.DiskID) bool { return mayCommit || st.member(d) < 0 || st.inSync(d) }
	s := el.edit(st)
	s.Eligible, s.LastKnownEligible = withoutDisks(s.Eligible, obsolete), withoutDisks(s.LastKnownEligible, obsolete)
}

func (el elections) clearEligible(st *stream) {
	s := el.edit(st)
	s.Eligible, s.LastKnownEligible = nil, nil
}

// withoutDisks returns a filtered copy, because published snapshots share the list.
func withoutDisks(disks []core.DiskID, remove func(core.DiskID) bool) (kept []core.DiskID) {
	for _, d := range disks {
		if !remove(d) {
			kept = append(kept, d)
		}
	}
	return kept
}

// firstRunning returns the first of some disks whose node is alive, or 0.
func (el elections) firstRunning(disks []core.DiskID) core.DiskID {
	if i := slices.IndexFunc(disks, el.standing); i >= 0 {
		return disks[i]
	}
	return 0
}

// enterInSync adds replicas that have every committed entry to the in-sync set of a stream that is about to begin a new
// epoch. They replace the members that are down or doubtful.
func (el elections) enterInSync(st *stream, disks ...core.DiskID) {
	s := el.edit(st)
	for i := range s.Members {
		switch m := &s.Members[i]; {
		case slices.Contains(disks, m.Disk):
			m.InSync = true
		case !m.InSync:
		case !el.bound(m.Disk):
			m.InSync = false
		case slices.Contains(st.doubt, m.Disk):
			m.InSync, s.LastKnownEligible = false, append(slices.Clone(s.LastKnownEligible), m.Disk)
		case !el.standing(m.Disk):
			m.InSync, s.Eligible = false, append(slices.Clone(s.Eligible), m.Disk)
		}
	}
	st.doubt, st.told = nil, nil
	members := slices.Clone(s.Members)
	for i := range members {
		members[i].Disk = el.nodes[members[i].Node].Disk
	}
	el.place(st, members)
}

// replaceLastInSync must precede the permanent removal of a replica. If that is the last one in sync, an eligible one
// joins the set, so that the stream can continue without an operator.
func (el elections) replaceLastInSync(st *stream, gone core.DiskID) {
	successors, doubtful := st.Eligible, len(st.Eligible) == 0
	if doubtful {
		successors = st.LastKnownEligible
	}
	if len(successors) == 0 || !st.inSync(gone) || st.InSyncCount() > 1 {
		return
	}
	d := cmp.Or(el.firstRunning(successors), successors[0])
	el.edit(st).Members[st.member(d)].InSync = true
	if doubtful {
		st.doubt = append(st.doubt, d)
	}
}

// electionState is what a checkpoint has about the elections of a stream.
type electionState struct {
	id                  core.StreamID
	eligible, lastKnown []core.DiskID
	protection
	reports []LogDetails // one for each of stream.told
}

func (s *electionState) fields(w *wire.Coder) {
	wire.Uint(w, 1, &s.id)
	wire.Uints(w, 2, &s.eligible)
	wire.Uints(w, 3, &s.lastKnown)
	wire.Int(w, 4, &s.from)
	w.Flag(5, &s.conflict)
	wire.List(w, 6, &s.reports, (*LogDetails).fields)
}

func (cp checkpoint) electionFields(w *wire.Coder, n wire.Number, streams []*stream) {
	if !cp.has(ruleEligibleLeaders) {
		return
	}
	var all []electionState
	for _, st := range streams {
		if len(st.Eligible)+len(st.LastKnownEligible)+len(st.told) == 0 && st.protection == (protection{}) {
			continue
		}
		s := electionState{id: st.ID, eligible: st.Eligible, lastKnown: st.LastKnownEligible, protection: st.protection}
		for _, t := range st.told {
			s.reports = append(s.reports, t.LogDetails)
		}
		all = append(all, s)
	}
	wire.List(w, n, &all, (*electionState).fields)
	if !w.Reading() {
		return
	}
	for _, s := range all {
		st := cp.streams[s.id]
		unknown := func(d core.DiskID) bool { return st.member(d) < 0 }
		if st == nil || len(s.reports) != len(st.told) || slices.ContainsFunc(slices.Concat(s.eligible, s.lastKnown), unknown) {
			w.Fail(fmt.Errorf("the election state of stream %d does not match its replicas", s.id))
			return
		}
		st.Eligible, st.LastKnownEligible, st.protection = s.eligible, s.lastKnown, s.protection
		for i := range st.told {
			st.told[i].LogDetails = s.reports[i]
		}
		cp.publishComparison(st)
	}
}
