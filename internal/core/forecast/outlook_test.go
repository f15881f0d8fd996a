package forecast

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

type change = func(*world)

// newWorld returns a cluster as node 1 sees it, with a stream on its first nodes.
func newWorld(nodes int, p core.Policy, changes ...change) world {
	w := world{nodes: cluster(nodes, 1)}
	w.s = kept(p, w.nodes, 0)
	for _, change := range changes {
		change(&w)
	}
	return w
}

func nearlyFull(n core.NodeID) change   { return func(w *world) { w.nodes[n-1].Cramped = true } }
func unheard(n core.NodeID) change      { return func(w *world) { w.nodes[n-1].Silent = true } }
func diskReplaced(n core.NodeID) change { return func(w *world) { w.nodes[n-1].Disk += 100 } }
func leaderOn(n core.NodeID) change     { return func(w *world) { w.s.Leader = n } }
func homeOn(n core.NodeID) change       { return func(w *world) { w.s.Home = n } }
func minZones(n int) change             { return func(w *world) { w.s.Policy.MinZones = n } }

// comparingLogs leaves the stream without a leader, as after a power failure of the replica that would lead.
func comparingLogs(w *world) { w.s.Leader, w.s.ComparingLogs = 0, true }

// elsewhere moves the stream to the nodes from 3 on, of which only the first is a metadata voter by default.
func elsewhere(w *world) { w.s = kept(w.s.Policy, w.nodes, 2) }

func stuck(d core.DiskID) core.CopyState {
	return core.CopyState{Disk: d, Last: 10, InSync: true, Lag: core.LagLimit, Stalled: core.StallLimit}
}

func TestOutlookDescribesNodesAndZones(t *testing.T) {
	w := newWorld(5, core.Majority(3), allVote, racks("abaab"), dead(2), dead(3), dead(4), dead(5), diskReplaced(2))
	w.nodes[3].Rack = ""
	o := NewOutlook(w.nodes)
	if got, want := fmt.Sprint(o.Zones()), "[{a [1 3]} {b [2 5]}]"; got != want {
		t.Errorf("got the zones %s, want %s", got, want)
	}
	if o.Missing() != 2 || o.Majority() {
		t.Errorf("with one of five voters, %d are missing and majority = %v; want 2 and false", o.Missing(), o.Majority())
	}
	if !o.Replaced(2) || o.Replaced(3) {
		t.Error("disk 2, and not disk 3, must count as replaced")
	}
}

func TestFullReplicasIncludeFollowers(t *testing.T) {
	for n := core.NodeID(1); n <= 3; n++ {
		for _, fill := range []change{disk(n, core.DiskFull), nearlyFull(n)} {
			w := newWorld(3, core.Majority(3), leaderOn(2), fill)
			if got := NewOutlook(w.nodes).FullReplicas(w.s); len(got) != 1 || got[0] != n {
				t.Errorf("node 2 leads and node %d lacks space: got %v", n, got)
			}
		}
	}
}

func TestPromiseCountsTheFailuresThatAStreamSurvives(t *testing.T) {
	threeVote := func(*world) {}
	for _, tt := range []struct {
		name           string
		world          world
		survives, full int
	}{
		{"three replicas", newWorld(5, core.Majority(3), allVote), 1, 1},
		{"four replicas", newWorld(5, core.Majority(4), allVote), 1, 1},
		{"five replicas", newWorld(5, core.Majority(5), allVote), 2, 2},
		{"four replicas and a witness", newWorld(5, core.Majority(4), witnessed), 2, 2},
		{"five replicas and three voters", newWorld(5, core.Majority(5), threeVote), 1, 1},
		{"five mirrors and four voters", newWorld(5, core.Mirror(5, core.FlushEach), func(w *world) { w.nodes[3].Voter = true }), 1, 1},
		{"two of three in sync", newWorld(5, core.InSync(3, 2, core.FlushEach), allVote), 1, 1},
		{"three mirrors", newWorld(5, core.Mirror(3, core.FlushEach), allVote), 2, 2},
		{"a voter is down", newWorld(5, core.Mirror(3, core.FlushEach), allVote, dead(5)), 1, 2},
		{"a link is cut", newWorld(7, core.Majority(5), allVote, cut(7, 6)), 1, 2},
		{"one zone suffices", newWorld(5, core.Majority(5), allVote, racks("abcde"), minZones(1)), 2, 2},
		{"two zones are required", newWorld(5, core.Majority(5), allVote, racks("abcde"), minZones(2)), 1, 2},
	} {
		if p := NewOutlook(tt.world.nodes).Promise(tt.world.s, quiesced); p.Survives != tt.survives || p.Full != tt.full {
			t.Errorf("%s: survives %d failures and %d when healthy, want %d and %d", tt.name, p.Survives, p.Full, tt.survives, tt.full)
		}
	}
}

func TestPromiseWarnsIfOnlyOneOfSeveralZonesIsCurrent(t *testing.T) {
	for _, tt := range []struct {
		name  string
		world world
		want  bool
	}{
		{"no zones", newWorld(3, core.Majority(3), dead(3)), false},
		{"all in one zone", newWorld(3, core.Majority(3), racks("aaa")), false},
		{"two zones", newWorld(3, core.Majority(3), racks("aab")), false},
		{"the second zone is down", newWorld(3, core.Majority(3), racks("aab"), dead(3)), true},
		{"the disk in the second zone is gone", newWorld(3, core.Majority(3), racks("aab"), diskReplaced(3)), false},
	} {
		if got := NewOutlook(tt.world.nodes).Promise(tt.world.s, quiesced).OneZone; got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestPromiseSaysWhichNodesMustReturn(t *testing.T) {
	for _, tt := range []struct {
		name  string
		world world
		want  string
	}{
		{"metadata lacks one voter", newWorld(5, core.Majority(3), allVote, dead(3), dead(4), dead(5)), "1 of [3 4 5]"},
		{"metadata lacks two voters", newWorld(5, core.Majority(3), allVote, dead(2), dead(3), dead(4), dead(5)), "2 of [2 3 4 5]"},
		{"one more in-sync replica", newWorld(5, core.InSync(5, 4, core.FlushEach), dead(4), dead(5)), "1 of [4 5]"},
		{"two replicas that are still in sync", newWorld(5, core.InSync(5, 5, core.FlushEach), dead(4), dead(5)), "2 of [4 5]"},
		{"two more in-sync replicas", newWorld(5, core.InSync(5, 5, core.FlushEach), dead(4), dead(5), outOfSync(4), outOfSync(5)), "2 of [4 5]"},
	} {
		p := NewOutlook(tt.world.nodes).Promise(tt.world.s, quiesced)
		if got := fmt.Sprint(p.Needs, " of ", p.WaitsFor); got != tt.want {
			t.Errorf("%s: waits for %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestForecastAdmitsWhatTheAskedNodeCannotKnow(t *testing.T) {
	mirror, quorum := core.Mirror(3, core.FlushEach), core.Majority(3)
	silent := func(w *world) { w.nodes[2].Health.Reported = false }
	for _, tt := range []struct {
		name    string
		world   world
		leader  *core.Survey
		unknown bool
		loses   Loss
	}{
		{"a peer has not reported yet", newWorld(3, quorum, silent), quiesced, true, LosesNothing},
		{"a failed peer does not report", newWorld(3, mirror, silent, dead(3)), quiesced, false, LosesNothing},
		{"a peer has reported", newWorld(3, quorum, silent, disk(3, core.DiskHealthy)), quiesced, false, LosesNothing},
		{"only others reach a replica", newWorld(3, mirror, cut(1, 3), unheard(3)), quiesced, true, LosesNothing},
		{"no node reaches a replica", newWorld(3, mirror, unheard(3)), quiesced, false, LosesNothing},
		{"the leader is not asked", newWorld(3, mirror), nil, true, LosesNothing},
		{"a sole replica cannot have been replaced", newWorld(3, core.Single(core.FlushEach)), &core.Survey{}, false, LosesNothing},
		{"only others reach the leader", newWorld(3, mirror, leaderOn(3), cut(1, 3), unheard(3)), nil, true, LosesUnknown},
		{"only others reach a Raft leader", newWorld(3, quorum, leaderOn(3), cut(1, 3), unheard(3)), nil, true, LosesNothing},
	} {
		if f := NewOutlook(tt.world.nodes).Forecast(tt.world.s, tt.leader, []core.NodeID{2}); f.Unknown != tt.unknown || f.Loses != tt.loses {
			t.Errorf("%s: got %+v, want unknown = %v and the loss %d", tt.name, f, tt.unknown, tt.loses)
		}
	}
}

func TestLossDependsOnTheRemainingReplicas(t *testing.T) {
	unclean := func(w *world) { w.s.Policy.Election = core.ElectAny }
	manual := func(w *world) { w.s.Policy.Election = core.ElectNone }
	secondLags := progress(voter(1), lagging(2), voter(3))
	blocking := core.CopyState{Disk: 2, Last: 100, InSync: true, Lag: core.LagLimit} // commits wait for an in-sync follower
	secondBlocks := progress(voter(1), blocking, voter(3))
	for _, tt := range []struct {
		name   string
		world  world
		leader *core.Survey
		failed []core.NodeID
		want   Loss
	}{
		{"a flushed replica is down", newWorld(5, core.InSync(2, 2, core.FlushEach), allVote, dead(2)), quiesced, []core.NodeID{1}, LosesNothing},
		{"an unflushed replica lacks entries", newWorld(3, core.InSync(2, 2, core.FlushLazy)), progress(voter(1), inFlight(2)), []core.NodeID{1}, LosesLatest},
		{"the last in-sync replica is back, but not elected", newWorld(5, core.InSync(3, 2, core.FlushLazy), outOfSync(1), outOfSync(3), comparingLogs), nil, []core.NodeID{3}, LosesUnknown},
		{"it waits for an in-sync replica that is down", newWorld(5, core.InSync(2, 2, core.FlushLazy), allVote, elsewhere, dead(3), comparingLogs), nil, []core.NodeID{3}, LosesUnknown},
		{"a master waits for its slave", newWorld(5, core.Pair(2, 2, core.FlushLazy), allVote, dead(2), comparingLogs), nil, []core.NodeID{2}, LosesUnknown},
		{"a promoted slave is back, but not elected", newWorld(3, core.Pair(2, 1, core.FlushLazy), outOfSync(1), comparingLogs, homeOn(2)), nil, []core.NodeID{1}, LosesUnknown},
		{"a slave waits for its master", newWorld(5, core.Pair(2, 2, core.FlushLazy), allVote, elsewhere, dead(3), leaderOn(0)), nil, []core.NodeID{3}, LosesNothing},
		{"both lost power, and the master failed again", newWorld(5, core.Pair(2, 2, core.FlushLazy), allVote, elsewhere, dead(3), comparingLogs), nil, []core.NodeID{3}, LosesUnknown},
		{"the failing replicas commit alone", newWorld(5, core.InSync(3, 2, core.FlushEach)), secondBlocks, []core.NodeID{1, 3}, LosesLatest},
		{"they need the lagging replica", newWorld(5, core.InSync(3, 3, core.FlushEach)), secondBlocks, []core.NodeID{1, 3}, LosesNothing},
		{"they need its zone", newWorld(5, core.InSync(3, 2, core.FlushEach), racks("abacc"), minZones(2)), secondBlocks, []core.NodeID{1, 3}, LosesNothing},
		{"they span two zones", newWorld(5, core.InSync(3, 2, core.FlushEach), racks("abccc"), minZones(2)), secondBlocks, []core.NodeID{1, 3}, LosesLatest},
		{"the leader commits alone without failover", newWorld(3, core.Mirror(2, core.FlushEach), manual), progress(voter(1), blocking), []core.NodeID{1}, LosesLatest},
		{"a stale replica cannot be elected", newWorld(5, core.InSync(3, 2, core.FlushEach), outOfSync(3)), secondBlocks, []core.NodeID{1}, LosesNothing},
		{"a stale replica can be elected", newWorld(5, core.InSync(3, 2, core.FlushEach), outOfSync(3), unclean), secondBlocks, []core.NodeID{1}, LosesLatest},
		{"no replica is stale", newWorld(5, core.InSync(2, 2, core.FlushEach), unclean), progress(voter(1), blocking), []core.NodeID{1}, LosesNothing},
		{"a stale replica does not commit", newWorld(5, core.InSync(3, 2, core.FlushEach), outOfSync(3)), secondBlocks, []core.NodeID{1, 3}, LosesNothing},
		{"a lagging voter does not commit", newWorld(5, core.Majority(3)), secondLags, []core.NodeID{1, 2}, LosesNothing},
		{"the last voter is down", newWorld(5, core.Majority(3), allVote, dead(2), dead(3)), quiesced, []core.NodeID{1, 2}, LosesLatest},
		{"the same without a survey", newWorld(5, core.Majority(3), allVote, dead(2), dead(3)), nil, []core.NodeID{1, 2}, LosesLatest},
		{"a removed replica does not count", newWorld(5, core.Mirror(2, core.FlushEach)), progress(voter(1), voter(2), voter(3)), []core.NodeID{1, 2}, LosesAll},
		{"an asynchronous follower is stale", newWorld(3, core.Primary(3, core.FlushEach), outOfSync(3)), quiesced, []core.NodeID{2}, LosesNothing},
		{"a node without a replica fails", newWorld(5, core.Primary(2, core.FlushLazy), allVote, dead(1)), quiesced, []core.NodeID{5}, LosesNothing},
		{"every quorum includes another replica", newWorld(5, core.Majority(4), witnessed),
			progress(voter(1), core.CopyState{Disk: 2, InSync: true}, inFlight(3), inFlight(4), voter(5)), []core.NodeID{1}, LosesNothing},
		{"that needs no survey", newWorld(5, core.Majority(4), witnessed), nil, []core.NodeID{1}, LosesNothing},
		{"only the witness remains", newWorld(3, core.Majority(2), witnessed), quiesced, []core.NodeID{1, 2}, LosesAll},
		{"the other disk is gone", newWorld(3, core.Mirror(2, core.FlushEach), diskReplaced(2)), quiesced, []core.NodeID{1}, LosesAll},
		{"the other voter lacks entries", newWorld(3, core.Majority(2), witnessed), progress(voter(1), inFlight(2), voter(3)), []core.NodeID{1}, LosesLatest},
		{"the other voter's position is unknown", newWorld(3, core.Majority(2), witnessed),
			progress(voter(1), core.CopyState{Disk: 2, InSync: true}, voter(3)), []core.NodeID{1}, LosesUnknown},
	} {
		if got := NewOutlook(tt.world.nodes).Forecast(tt.world.s, tt.leader, tt.failed).Loses; got != tt.want {
			t.Errorf("%s: got the loss %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestServiceWhileTheMetadataCannotChange(t *testing.T) {
	// The voters still grant leases, because that needs no disk.
	stalled := func(w *world) { disk(1, core.DiskStalled)(w); disk(2, core.DiskStalled)(w) }
	for _, tt := range []struct {
		name   string
		world  world
		failed []core.NodeID
		want   Service
	}{
		{"the leader continues", newWorld(6, core.Majority(3), elsewhere, stalled), nil, Serving},
		{"a forecast does not rely on it", newWorld(6, core.Majority(3), elsewhere, stalled), []core.NodeID{6}, Stopped},
		{"no leader can be elected", newWorld(6, core.Mirror(3, core.FlushEach), elsewhere, stalled, leaderOn(0)), nil, Stopped},
		{"a full leader cannot be replaced", newWorld(6, core.Majority(3), elsewhere, stalled, disk(3, core.DiskFull)), nil, ReadOnly},
		{"a pair needs no lease", newWorld(6, core.Pair(2, 2, core.FlushEach), elsewhere), []core.NodeID{1, 2}, Serving},
		{"a follower cannot be removed", newWorld(6, core.Pair(2, 1, core.FlushEach), elsewhere, stalled, dead(4)), nil, ReadOnly},
		{"an asynchronous leader needs no follower", newWorld(6, core.Primary(2, core.FlushEach), elsewhere, stalled, dead(4)), nil, Serving},
		{"otherwise, the follower is removed", newWorld(6, core.Pair(2, 1, core.FlushEach), elsewhere, dead(4)), nil, Serving},
	} {
		if got := NewOutlook(tt.world.nodes).Forecast(tt.world.s, quiesced, tt.failed).Service; got != tt.want {
			t.Errorf("%s: got the service %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestStreamStopsOnlyIfAQuorumMakesNoProgress(t *testing.T) {
	raft, zonal := newWorld(3, core.Majority(3)), newWorld(3, core.Majority(3), racks("aab"), minZones(2))
	for _, tt := range []struct {
		name   string
		world  world
		leader *core.Survey
		want   Service
	}{
		{"one follower is stuck", raft, progress(voter(1), voter(2), stuck(3)), Serving},
		{"both are stuck", raft, progress(voter(1), stuck(2), stuck(3)), Stopped},
		{"only a learner makes progress", raft, progress(voter(1), stuck(2), learner(3)), Stopped},
		{"two zones make progress", zonal, progress(voter(1), stuck(2), voter(3)), Serving},
		{"the leader is slow", raft, &core.Survey{Leads: true, Stalled: core.StallLimit - 1}, Serving},
		{"the leader commits nothing", raft, &core.Survey{Leads: true, Stalled: core.StallLimit}, Stopped},
		{"mirrors leave the in-sync set", newWorld(3, core.Mirror(3, core.FlushEach)), progress(voter(1), stuck(2), stuck(3)), Serving},
	} {
		if p := NewOutlook(tt.world.nodes).Promise(tt.world.s, tt.leader); p.Now != tt.want || p.Stalled != (tt.want == Stopped) {
			t.Errorf("%s: got %+v, want the service %d", tt.name, p, tt.want)
		}
	}
}

func TestStreamWithoutAWorkingLeaderElectsOneIfItCan(t *testing.T) {
	for _, tt := range []struct {
		name   string
		world  world
		leader *core.Survey
		want   Service
	}{
		{"the preferred replica runs", newWorld(3, core.Primary(2, core.FlushEach), leaderOn(0)), nil, Electing},
		{"the candidates cannot reach each other", newWorld(5, core.Mirror(3, core.FlushEach), allVote, dead(1), cut(3, 2)), nil, Electing},
		{"the witness has not voted alone", newWorld(3, core.Majority(2), witnessed, disk(1, core.DiskStalled)),
			progress(voter(1), inFlight(2), voter(3)), Electing},
		{"replaced disks may still vote", newWorld(3, core.Majority(3), leaderOn(0), outOfSync(2), outOfSync(3)), nil, Stopped},
		{"it has no replica", newWorld(3, core.Single(core.FlushEach), leaderOn(0), func(w *world) { w.s.Members = nil }), nil, Stopped},
	} {
		if got := NewOutlook(tt.world.nodes).Promise(tt.world.s, tt.leader).Now; got != tt.want {
			t.Errorf("%s: got the service %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestMetadataNeedsALeaderThatIsNotAWitness(t *testing.T) {
	cuts := []change{cut(1, 2, 3, 4), cut(2, 3, 4), cut(3, 4)} // only node 5 reaches a majority
	if w := newWorld(5, core.Majority(4), append(cuts, allVote)...); !NewOutlook(w.nodes).MetadataCommits(nil) {
		t.Error("an ordinary voter does not lead")
	}
	if w := newWorld(5, core.Majority(4), append(cuts, witnessed)...); NewOutlook(w.nodes).MetadataCommits(nil) {
		t.Error("a witness leads")
	}
}

func TestFormerReplicasVoteButCannotTakeOver(t *testing.T) {
	w := newWorld(5, core.Majority(2), allVote)
	if p := NewOutlook(w.nodes).Promise(w.s, progress(voter(1), voter(2), voter(3), voter(4), voter(5))); p.Survives != 1 {
		t.Errorf("two replicas with five voters survive %d failures, want 1", p.Survives)
	}
}

func TestFullReplicasAreSorted(t *testing.T) {
	w := newWorld(3, core.Majority(3), nearlyFull(1), nearlyFull(3))
	if got := fmt.Sprint(NewOutlook(w.nodes).FullReplicas(kept(w.s.Policy, w.nodes, 2))); got != "[1 3]" {
		t.Errorf("got the nodes %s, want [1 3]", got)
	}
}

func TestStreamIsOutOfSpaceOnlyWhileItsLeaderRuns(t *testing.T) {
	for i, w := range []world{newWorld(3, core.Majority(3), nearlyFull(3)), newWorld(3, core.Majority(3)),
		newWorld(3, core.Majority(3), nearlyFull(3), leaderOn(2), unheard(2))} {
		if got := NewOutlook(w.nodes).OutOfSpace(w.s); got != (i == 0) {
			t.Errorf("case %d: got %v", i, got)
		}
	}
}

func TestPromiseCountsWhatIsOutsideTheReplicas(t *testing.T) {
	promise := func(w world) Promise { return NewOutlook(w.nodes).Promise(w.s, quiesced) }
	w := newWorld(6, core.Majority(3), dead(3), func(w *world) { w.s = kept(w.s.Policy, w.nodes, 3) })
	if p := promise(w); p.Now != Serving || p.Next != Stopped || p.Survives != 0 {
		t.Errorf("the metadata has no spare voter: got %+v", p)
	}
	if p := promise(newWorld(3, core.Single(core.FlushEach), diskReplaced(1))); p.Loses != LosesAll {
		t.Errorf("the only disk was replaced: got %+v", p)
	}
	if p := promise(newWorld(3, core.Majority(2), racks("abc"), minZones(2))); p.Full != 0 || p.MinZones {
		t.Errorf("two replicas tolerate no failure in any zones: got %+v", p)
	}
	drained := func(w *world) { w.nodes[2].Draining = true }
	for copies := 2; copies <= 3; copies++ { // a drained node keeps its replica, but gets no new one
		if p := promise(newWorld(3, core.Mirror(copies, core.FlushEach), drained, func(w *world) { w.s.Policy.Copies = 3 })); p.Short != 0 || p.Full != 1 {
			t.Errorf("%d replicas while node 3 is drained: got %+v", copies, p)
		}
	}
	for zones, want := range map[string]int{"aab": 0, "abc": 1, "aabb": 1} {
		if p := promise(newWorld(len(zones), core.Majority(len(zones)), racks(zones), minZones(2))); p.Full != want || p.MinZones != (want == 0) {
			t.Errorf("two of the zones %s are required: got %+v", zones, p)
		}
	}
}

func TestTieredStreamRejectsMessagesWhenItCannotFreeSpace(t *testing.T) {
	for _, tt := range []struct {
		name    string
		world   world
		stalled []core.NodeID
		want    Service
	}{
		{"uploads are stalled", newWorld(3, core.Majority(3)), []core.NodeID{1}, Serving},
		{"a follower is nearly full", newWorld(3, core.Majority(3), nearlyFull(2)), []core.NodeID{2}, Serving},
		{"both", newWorld(3, core.Majority(3), nearlyFull(2)), []core.NodeID{1}, ReadOnly},
		{"the leader is nearly full", newWorld(3, core.Majority(3), nearlyFull(1)), nil, ReadOnly},
		{"a witness cannot replace a nearly full replica", newWorld(3, core.Majority(2), witnessed, nearlyFull(2)), nil, ReadOnly},
		{"one of two mirrors is nearly full", newWorld(3, core.Mirror(2, core.FlushEach), nearlyFull(2)), nil, Serving},
	} {
		if got := NewOutlook(tt.world.nodes).WithStalledUploads(tt.stalled).Service(tt.world.s); got != Serving && tt.stalled != nil {
			t.Errorf("%s: got the service %d without tiering", tt.name, got)
		}
		tt.world.s.Keep.Tier.Upload = true
		if got := NewOutlook(tt.world.nodes).WithStalledUploads(tt.stalled).Service(tt.world.s); got != tt.want {
			t.Errorf("%s: got the service %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestStreamIsReadOnlyIfItsQuorumNeedsANearlyFullReplica(t *testing.T) {
	w := newWorld(3, core.Majority(3), nearlyFull(2), nearlyFull(3))
	if got := NewOutlook(w.nodes).Service(w.s); got != ReadOnly {
		t.Errorf("got the service %d, want read-only", got)
	}
}

func TestReplicaThatTheLeaderDoesNotListCountsForNothing(t *testing.T) {
	w := newWorld(3, core.Majority(3))
	o, survey := NewOutlook(w.nodes), &core.Survey{Leads: true, Held: 9, Copies: []core.CopyState{{Disk: 1, Last: 9, InSync: true},
		{Disk: 2, Last: 5, InSync: true, Lag: core.LagLimit}}}
	if p := o.Promise(w.s, survey); p.Current != 1 {
		t.Errorf("got %d current replicas, want only the leader", p.Current)
	}
	if f := o.Forecast(w.s, survey, []core.NodeID{1, 2}); f.Loses != LosesLatest {
		t.Errorf("got the loss %d if both listed replicas fail", f.Loses)
	}
}

func TestForecastDoesNotRelyOnALaggingReplicaForTheLease(t *testing.T) {
	w, survey := newWorld(5, core.Majority(3), allVote), progress(voter(1), voter(2), lagging(3))
	for want, failed := range map[Service][]core.NodeID{Serving: {4}, Stopped: {4, 5}} {
		if got := NewOutlook(w.nodes).Forecast(w.s, survey, failed).Service; got != want {
			t.Errorf("without nodes %v: got service %v, want %v", failed, got, want)
		}
	}
}
