package catalog

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/replica"
)

// electionCluster is a truncationCluster at int(ruleEligibleLeaders). Node n has the disk 16*n.
type electionCluster struct{ *truncationCluster }

func (e electionCluster) stream() *core.Stream { return e.c.ByName("s") }

func (e electionCluster) fail(nodes ...core.NodeID) {
	for _, n := range nodes {
		e.stop(n)
	}
}

func (e electionCluster) register(n core.NodeID, unflushed ...core.StreamID) {
	e.peers[n] = core.Peer{Node: n, Disk: e.peers[n].Disk, Incarnation: core.Incarnation(e.c.Applied() + 1)}
	e.apply(RegisterRun(e.peers[n], Registration{Itemized: true, Unflushed: unflushed}))
}

func (e electionCluster) returnDoubtful(nodes ...core.NodeID) {
	for _, n := range nodes {
		e.register(n, e.stream().ID)
	}
}

func (e electionCluster) reportEnd(n core.NodeID, end LogEnd) {
	end.Stream = e.stream().ID
	e.apply(ReportLogs(e.peers[n], []LogEnd{end}))
	e.c = again(e.t, e.c)
}

func (e electionCluster) report(n core.NodeID, last core.Index) {
	e.reportEnd(n, LogEnd{Epoch: 1, Index: last})
}

func (e electionCluster) update(of core.Peer, change InSyncChange) {
	s := e.stream()
	change.Stream, change.Gen, change.Epoch, change.Disk, change.Process = s.ID, s.Gen, s.Epoch, of.Disk, of.Incarnation
	e.apply(UpdateInSync([]InSyncChange{change}))
	e.c = again(e.t, e.c)
}

// awaitNode2 leaves node 1 as the doubtful last in-sync replica, and node 2 eligible but down.
func (e electionCluster) awaitNode2() {
	e.fail(3, 2, 1)
	e.returnDoubtful(1)
	e.report(1, 5)
}

// compareWithFormerLeader compares node 3, whose log ends at (1, 10), with node 2, which led epoch 2 from an index on.
func (e electionCluster) compareWithFormerLeader(endOfEpoch1 core.Index) {
	e.fail(1, 2, 3)
	e.returnDoubtful(2, 3)
	e.reportEnd(2, LogEnd{Epoch: 2, Index: 12, LogDetails: LogDetails{Earlier: []replica.EpochEnd{{Epoch: 1, Index: endOfEpoch1}, {}}}})
	e.report(3, 10)
}

func (e electionCluster) reportConflictOfNode3() {
	e.fail(3)
	e.register(3)
	e.update(e.peers[3], InSyncChange{Conflict: true})
	e.update(e.peers[3], InSyncChange{Conflict: true})
}

func TestElectionsKeepCommittedEntries(t *testing.T) {
	type nodes = []core.NodeID
	strict, relaxed, pair := core.InSync(3, 2, core.FlushLazy), core.Mirror(3, core.FlushLazy), core.Pair(2, 1, core.FlushLazy)
	for _, c := range []struct {
		name                      string
		policy                    core.Policy
		steps                     func(electionCluster)
		leader                    core.NodeID
		inSync, eligible, awaited nodes
		truncates                 bool // followers may discard committed entries
	}{
		{name: "only a departure below the minimum makes a replica eligible", policy: strict, leader: 1, inSync: nodes{1}, eligible: nodes{2},
			steps: func(e electionCluster) { e.fail(3, 2) }},
		{name: "eligibility ends at the minimum", policy: strict, leader: 1, inSync: nodes{1, 3},
			steps: func(e electionCluster) { e.fail(3, 2); e.register(3); e.update(e.peers[3], InSyncChange{Add: true}) }},
		{name: "eligibility ends with a lower minimum", policy: strict, leader: 1, inSync: nodes{1},
			steps: func(e electionCluster) {
				e.fail(3, 2)
				mustPut(e.t, e.c, core.Change{Stream: "s", Alter: &core.Alteration{Policy: &relaxed}})
			}},
		{name: "a complete eligible replica leads", policy: strict, leader: 2, inSync: nodes{2}, eligible: nodes{1},
			steps: func(e electionCluster) { e.fail(3, 2, 1); e.register(2) }},
		{name: "a doubtful eligible replica does not lead", policy: strict, inSync: nodes{1}, awaited: nodes{1},
			steps: func(e electionCluster) { e.fail(3, 2, 1); e.returnDoubtful(2) }},
		{name: "a doubtful last replica waits", policy: strict, inSync: nodes{1}, eligible: nodes{2}, awaited: nodes{2},
			steps: electionCluster.awaitNode2},
		{name: "the awaited replica returns complete", policy: strict, leader: 2, inSync: nodes{2},
			steps: func(e electionCluster) { e.awaitNode2(); e.register(2); e.report(2, 9) }},
		{name: "the awaited replica returns doubtful", policy: strict, leader: 2, inSync: nodes{2}, truncates: true,
			steps: func(e electionCluster) { e.awaitNode2(); e.returnDoubtful(2); e.report(2, 9) }},
		{name: "the awaited disk is replaced", policy: strict, leader: 1, inSync: nodes{1}, truncates: true,
			steps: func(e electionCluster) { e.awaitNode2(); e.start(2, 33, Registration{}); e.reportEnd(2, LogEnd{}) }},
		{name: "a forced election ends the wait", policy: strict, leader: 1, inSync: nodes{1}, truncates: true,
			steps: func(e electionCluster) { e.awaitNode2(); e.apply(Decide("s", 16)) }},
		{name: "the last in-sync disk is replaced", policy: strict, leader: 2, inSync: nodes{2},
			steps: func(e electionCluster) { e.fail(3, 2, 1); e.start(1, 17, Registration{}); e.register(2) }},
		{name: "equal logs are in sync under the preferred leader", policy: strict, leader: 1, inSync: nodes{1, 2, 3}, truncates: true,
			steps: func(e electionCluster) { e.returnDoubtful(1, 2, 3); e.report(3, 9); e.report(2, 9); e.report(1, 9) }},
		{name: "a killed master continues", policy: pair, leader: 1, inSync: nodes{1, 2},
			steps: func(e electionCluster) { e.returnDoubtful(1); e.report(2, 9); e.report(1, 9) }},
		{name: "a slave is not promoted during a comparison", policy: pair, inSync: nodes{1, 2}, awaited: nodes{1},
			steps: func(e electionCluster) { e.returnDoubtful(1); e.fail(1); e.report(2, 9) }},
		{name: "a corrupt master loses to a shorter slave", policy: pair, leader: 2, inSync: nodes{2},
			steps: func(e electionCluster) {
				e.returnDoubtful(1)
				e.reportEnd(1, LogEnd{Epoch: 1, Index: 10, LogDetails: LogDetails{Impaired: true}})
				e.report(2, 9)
			}},
		{name: "an out-of-sync log that extends the best one wins", policy: relaxed, leader: 2, inSync: nodes{2}, truncates: true,
			steps: func(e electionCluster) { e.compareWithFormerLeader(10) }},
		{name: "an out-of-sync log that diverges loses", policy: relaxed, leader: 3, inSync: nodes{3}, truncates: true,
			steps: func(e electionCluster) { e.compareWithFormerLeader(9) }},
		{name: "the progress of an earlier process does not count", policy: strict, leader: 1, inSync: nodes{1, 2},
			steps: func(e electionCluster) {
				earlier := e.peers[3]
				e.returnDoubtful(3)
				e.update(earlier, InSyncChange{Add: true})
			}},
		{name: "an in-sync follower wins a conflict", policy: strict, leader: 3, inSync: nodes{3},
			steps: func(e electionCluster) { e.update(e.peers[3], InSyncChange{Conflict: true}) }},
		{name: "an out-of-sync follower keeps its entries", policy: strict, leader: 1, inSync: nodes{1, 2},
			steps: electionCluster.reportConflictOfNode3},
		{name: "an operator confirms the leader in a conflict", policy: strict, leader: 1, inSync: nodes{1}, truncates: true,
			steps: func(e electionCluster) { e.reportConflictOfNode3(); e.apply(Decide("s", 16)) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			e := electionCluster{newTruncationCluster(t, int(ruleEligibleLeaders), core.Definition{Policy: c.policy})}
			c.steps(e)
			e.c = again(t, e.c)
			s := e.stream()
			var inSync, eligible nodes
			for _, m := range s.Members {
				if m.InSync {
					inSync = append(inSync, m.Node)
				}
				if s.IsEligible(m.Disk) {
					eligible = append(eligible, m.Node)
				}
			}
			if s.Leader != c.leader || !slices.Equal(inSync, c.inSync) || !slices.Equal(eligible, c.eligible) {
				t.Errorf("got %s, want the leader %d, %v in sync and %v eligible", e.c.DescribeStream(s.ID), c.leader, c.inSync, c.eligible)
			}
			if got := s.Awaited(func(m core.Member) bool { return e.c.standing(m.Disk) }); !slices.Equal(got, c.awaited) {
				t.Errorf("the stream waits for %v, want %v", got, c.awaited)
			}
			if got := e.c.ProtectedFrom(s.ID) > 1; got != c.truncates || c.truncates && s.Losses.Possible == 0 {
				t.Errorf("truncation allowed: %v, want %v; losses: %+v", got, c.truncates, s.Losses)
			}
		})
	}
}

func TestEarlierClusterVersionsDistrustUnflushedReplicasAndRecordNoEligibleOnes(t *testing.T) {
	e := electionCluster{newTruncationCluster(t, int(ruleEligibleLeaders)-1, core.Definition{Policy: core.InSync(2, 2, core.FlushEach)})}
	e.returnDoubtful(1)
	s := e.stream()
	if s.Leader != 2 || s.Eligible != nil || s.LastKnownEligible != nil || e.c.ProtectedFrom(s.ID) != 0 {
		t.Errorf("got %s, protected from epoch %d", e.c.DescribeStream(s.ID), e.c.ProtectedFrom(s.ID))
	}
	for n := core.NodeID(1); n <= 3; n++ {
		mustPut(t, e.c, Supporting(e.peers[n], int(ruleEligibleLeaders), ""))
	}
	e.apply(Raise(core.Raise{To: int(ruleEligibleLeaders)}))
	if got := e.c.ProtectedFrom(s.ID); got != s.Epoch {
		t.Errorf("after the upgrade, entries are protected from epoch %d, want %d", got, s.Epoch)
	}
}

func TestUpgradeDiscardsReportsOfAnAbandonedComparison(t *testing.T) {
	e := electionCluster{newTruncationCluster(t, int(ruleEligibleLeaders)-1, core.Definition{Policy: core.Pair(3, 1, core.FlushLazy)})}
	id := e.stream().ID
	e.returnDoubtful(1)
	e.apply(Report(e.peers[3], []LogEnd{{Stream: id, Epoch: 1, Index: 5}}))
	e.stop(1)
	e.start(1, 17, Registration{}) // ends the comparison
	for n := core.NodeID(1); n <= 3; n++ {
		mustPut(t, e.c, Supporting(e.peers[n], int(ruleEligibleLeaders), ""))
	}
	e.apply(Raise(core.Raise{To: int(ruleEligibleLeaders)}))
	e.returnDoubtful(2)
	if !slices.Contains(e.c.Asked(e.peers[3].Disk), id) {
		t.Errorf("node 3 is not asked for the current end of its log: %s", e.c.DescribeStream(id))
	}
}
