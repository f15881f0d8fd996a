package placement_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/planner"
	"trine/internal/core/replica"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/placement"
	"trine/internal/core/shard/shardtest"
)

var equal = shardtest.Equal

type fixture struct {
	*shardtest.Node
	p      placement.Planner
	table  shardtest.Table[local.Replica]
	own    core.Survey
	idle   core.Time // of the other disks
	pinned bool      // no replica may be replaced
}

func newFixture(t *testing.T, nodes int) *fixture {
	f := &fixture{Node: shardtest.NewNode(t, nodes)}
	f.Metadata.Elect()
	f.p = placement.New(f.Env, placement.Config{Replicas: &f.table, BalanceAfter: core.Hour,
		Usage:       func(core.Time, core.StreamID) core.DiskUsage { return core.DiskUsage{Free: 1 << 40} },
		Survey:      func(_ *core.SurveyAsk, done func(core.Survey, error)) { done(f.own, nil) },
		Replaceable: func(*core.Stream, core.NodeID, func(string) (core.Document, bool)) bool { return !f.pinned }})
	return f
}

// run runs heartbeats, answers the requests for disk usage, and commits the plans. It returns the first log message
// that contains a text, and when it appeared.
func (f *fixture) run(d core.Time, text string) (after core.Time) {
	for after = 0; after < d; after += f.Heartbeat {
		f.p.Tick()
		for _, r := range shardtest.Requests[core.SurveyAsk](f.Node) {
			r.Reply(&core.Survey{Usage: &core.DiskUsage{Free: 1 << 40, Idle: f.idle}})
		}
		f.Commit(nil)
		found := slices.ContainsFunc(f.Logged(), func(s string) bool { return strings.Contains(s, text) })
		if f.Advance(f.Heartbeat); found {
			return after
		}
	}
	return -1
}

func TestOnlyALeaderWithALeaseMovesReplicasOffADrainingNode(t *testing.T) {
	f := newFixture(t, 4)
	r := f.Follower(core.Definition{Policy: core.Majority(3)}, 1, 2, 3)
	f.table.Add(r.ID, r.Base())
	f.Apply(catalog.Drain(core.Draining{Node: 3}))
	f.LoseLease()
	equal(t, "without a lease", f.run(5*core.Second, placement.MoveLogMessage), -1)
	f.RenewLease()
	equal(t, "with a lease", f.run(5*core.Second, placement.MoveLogMessage), 1900*core.Millisecond)
	equal(t, "target", slices.Contains(f.Meta.Stream(r.ID).To, 4), true)
	var counts []int
	for range 2 {
		f.p.Remaining(3, func(l core.Leaving, _ error) { counts = append(counts, int(l.Counts)) })
		f.run(core.Second/10, "")
		r.Def.Members = r.Def.Members[:2]
	}
	equal(t, "groups that wait for a removed vote", counts, "[0 1]")
}

func TestNoReplicaMovesWhileADiskMayHaveStalled(t *testing.T) {
	f := newFixture(t, 4)
	f.Define(core.Definition{Policy: core.Majority(3)}, 1, 2, 3)
	f.Apply(catalog.Drain(core.Draining{Node: 3}))
	f.Report(4, core.Health{Stats: core.DiskStats{Pending: 900 * core.Millisecond}})
	equal(t, "during the flush", f.run(core.Second, placement.MoveLogMessage), -1)
	f.Report(4, core.Health{})
	equal(t, "after the flush", f.run(core.Second, placement.MoveLogMessage), 0)
}

func TestReplicasOfAFailedNodeAreReplacedAfterTheDelay(t *testing.T) {
	f := newFixture(t, 4)
	f.Define(core.Definition{Policy: core.InSync(3, 2, core.FlushEach)}, 1, 2, 3)
	f.Apply(catalog.SetRepairDelay(60_000))
	f.Fail(3)
	f.Apply(catalog.Fence(shardtest.Process(3)))
	equal(t, "scheduled", f.run(core.Second, "automatic repair scheduled"), 0)
	f.Advance(core.Hour) // a suspended process counts one second
	equal(t, "within the delay", f.run(30*core.Second, "automatic repair started"), -1)
	f.LoseLease()
	f.run(core.Minute, "none")
	f.RenewLease()
	f.Meta.SetMember(false)
	f.run(core.Minute, "none")
	f.Meta.SetMember(true)
	after := f.run(core.Minute, "automatic repair started")
	equal(t, fmt.Sprint("started after ", after), after > 28*core.Second && after < 32*core.Second, true)
}

// strand creates streams whose master on node 2 then returns with an empty disk. It returns the last one.
func (f *fixture) strand(streams int) (st *core.Stream) {
	for range streams {
		st = f.Define(core.Definition{Policy: core.Pair(3, 1, core.FlushEach)}, 2, 1, 3)
		for _, d := range []core.DiskID{10, 30} {
			f.Apply(catalog.UpdateInSync([]catalog.InSyncChange{{Stream: st.ID, Gen: st.Gen, Epoch: st.Epoch, Disk: d}}))
		}
	}
	f.Apply(catalog.Fence(shardtest.Process(2)))
	f.Apply(catalog.RegisterRun(core.Peer{Node: 2, Disk: 21, Incarnation: 9}, catalog.Registration{Newest: core.ClusterVersion}))
	return st
}

func (f *fixture) remove(st *core.Stream) {
	f.Apply(catalog.Put(f.Self, []core.Change{{Stream: st.Name, IfID: st.ID}}))
}

func TestPromotionNeedsTheMetadataLeaderAndAStreamThatIsStillStranded(t *testing.T) {
	for name, tt := range map[string]struct {
		streams           int
		before, meanwhile func(*fixture, *core.Stream)
		want              string // surveys and commands
	}{
		"many streams":   {65, nil, nil, "64 64"},
		"not the leader": {1, func(f *fixture, _ *core.Stream) { f.Metadata.StepDown() }, nil, "0 0"},
		"not a member":   {1, func(f *fixture, _ *core.Stream) { f.Meta.SetMember(false) }, nil, "0 0"},
		"stepped down":   {1, nil, func(f *fixture, _ *core.Stream) { f.Metadata.StepDown(); f.p.PromoteStranded() }, "1 0"},
		"deleted":        {1, nil, (*fixture).remove, "1 0"},
	} {
		f := newFixture(t, 3)
		st := f.strand(tt.streams)
		if tt.before != nil {
			tt.before(f, st)
		}
		f.p.PromoteStranded()
		f.Advance(5 * core.Second)
		f.p.PromoteStranded()
		surveys := shardtest.Requests[core.SurveyAsk](f.Node)
		if tt.meanwhile != nil {
			tt.meanwhile(f, st)
		}
		for _, s := range surveys {
			s.Reply(&core.Survey{})
		}
		equal(t, name, fmt.Sprint(len(surveys), len(f.Commands)), tt.want)
	}
}

func TestLongestRemainingReplicaOfAStrandedStreamIsPromoted(t *testing.T) {
	for other, want := range map[*core.Survey]core.NodeID{{Held: 4, End: 2}: 1, {Held: 5, End: 1}: 1, {Held: 5, End: 2}: 3} {
		f := newFixture(t, 3)
		id := f.strand(1).ID
		f.own = core.Survey{Held: 5, End: 1}
		promote := func(after core.Time) {
			f.Advance(after)
			f.p.PromoteStranded()
			f.p.PromoteStranded()
		}
		promote(0)
		promote(5 * core.Second)
		shardtest.Only[core.SurveyAsk](f.Node).Refuse(core.Unavailable)
		promote(5*core.Second - 1)
		equal(t, "early surveys and commands", fmt.Sprint(len(f.Take().Sends), len(f.Commands)), "0 0")
		promote(1)
		shardtest.Only[core.SurveyAsk](f.Node).Reply(other)
		f.Commit(nil)
		equal(t, "leader, and log", []any{f.Meta.LeaderOf(id), f.Logged()}, []any{want, "[the master's disk was lost; promoting another replica]"})
	}
}

func TestLogEndIsReportedIfEveryReplicaMayHaveLostEntries(t *testing.T) {
	f := newFixture(t, 3)
	r := f.Follower(core.Definition{Policy: core.Mirror(2, core.FlushLazy)}, 1, 2)
	f.table.Add(r.ID, r.Base())
	r.Add("m")
	f.p.ReportLogEnds()
	f.p.Grow()
	equal(t, "commands of a healthy cluster", len(f.Commands), 0)
	for _, id := range []core.NodeID{1, 2} {
		f.Apply(catalog.Fence(shardtest.Process(id)))
	}
	for _, id := range []core.NodeID{1, 2} {
		f.Apply(catalog.RegisterRun(core.Peer{Node: id, Disk: shardtest.Disk(id), Incarnation: 9}, catalog.Registration{Newest: core.ClusterVersion}))
	}
	if len(f.Meta.Catalog.Asked(10)) == 0 {
		t.Fatal("the metadata needs no report")
	}
	f.p.ReportLogEnds()
	f.p.ReportLogEnds()
	details := catalog.LogDetails{Earlier: []replica.EpochEnd{{}}} // the log has no checkpoint
	equal(t, "report", f.Commands[0].Data, catalog.ReportLogs(f.Self, []catalog.LogEnd{{Stream: r.ID, Index: 1, Epoch: 1, LogDetails: details}}))
	equal(t, "commands", f.Commit(&core.Error{}), 1)
	f.Advance(core.Second)
	equal(t, "repeated", len(f.Commands), 1)
}

// logs runs heartbeats, and returns the log messages about repairs.
func (f *fixture) logs(d core.Time) (messages []string) {
	for range d / f.Heartbeat {
		f.p.Tick()
		for _, r := range shardtest.Requests[core.SurveyAsk](f.Node) {
			r.Reply(&core.Survey{Usage: &core.DiskUsage{Free: 1 << 40}})
		}
		f.Commit(nil)
		for _, note := range f.Take().Log {
			if strings.HasPrefix(note.Text, "automatic repair") {
				messages = append(messages, fmt.Sprint(note.Text, note.Args))
			}
		}
		f.Advance(f.Heartbeat)
	}
	return messages
}

func (f *fixture) crash(id core.NodeID) {
	f.Fail(id)
	f.Apply(catalog.Fence(shardtest.Process(id)))
}

func TestEachStageOfARepairIsLoggedOnce(t *testing.T) {
	f := newFixture(t, 4)
	f.Define(core.Definition{Policy: core.InSync(3, 2, core.FlushEach)}, 1, 2, 3)
	f.Apply(catalog.SetRepairDelay(60_000))
	f.crash(3)
	equal(t, "pending", f.logs(14*core.Second), "[automatic repair scheduled[node 3 replicas 1 begins_in_s 60]]")
	f.Define(core.Definition{Policy: core.InSync(3, 2, core.FlushEach)}, 1, 2, 3)
	equal(t, "another count", f.logs(5*core.Second), "[]")
	f.pinned = true
	equal(t, "blocked", f.logs(5*core.Second), "[automatic repair is blocked[node 3 reason fixed_placement replicas 2 example stream0]]")
	f.Define(core.Definition{Policy: core.InSync(3, 2, core.FlushEach)}, 1, 2, 3)
	equal(t, "blocked for the same reason", f.logs(5*core.Second), "[]")
	f.LowOnSpace(4)
	equal(t, "blocked for another reason", f.logs(5*core.Second), "[automatic repair is blocked[node 3 reason no_target replicas 3 example stream0]]")
	f.Apply(catalog.RegisterRun(core.Peer{Node: 3, Disk: 30, Incarnation: 9}, catalog.Registration{Newest: core.ClusterVersion}))
	equal(t, "returned", f.logs(5*core.Second), "[automatic repair canceled[node 3]]")
}

func TestRepairIsNotLoggedWithoutASpareNode(t *testing.T) {
	f := newFixture(t, 3)
	f.Define(core.Definition{Policy: core.InSync(3, 2, core.FlushEach)}, 1, 2, 3)
	f.Define(core.Definition{Policy: core.Single(core.FlushEach)}, 3)
	f.Apply(catalog.SetRepairDelay(60_000))
	f.crash(3)
	equal(t, "down", f.logs(14*core.Second), "[]")
	equal(t, "state", f.Meta.Catalog.Repair(3).State, core.RepairBlocked)
	f.Apply(catalog.RegisterRun(core.Peer{Node: 3, Disk: 30, Incarnation: 9}, catalog.Registration{Newest: core.ClusterVersion}))
	equal(t, "returned", f.logs(5*core.Second), "[]")
}

// repairing returns a cluster that has just begun to replace the replica of a stream on node 3.
func repairing(t *testing.T) (*fixture, *core.Stream) {
	f := newFixture(t, 4)
	st := f.Define(core.Definition{Policy: core.InSync(3, 2, core.FlushEach)}, 1, 2, 3)
	f.Apply(catalog.SetRepairDelay(60_000))
	f.crash(3)
	equal(t, "started", f.run(2*core.Minute, "automatic repair started") > 0, true)
	return f, st
}

func TestCompletedRepairIsNotLoggedAsCanceled(t *testing.T) {
	f, st := repairing(t)
	f.remove(st)
	equal(t, "no replica left", f.logs(5*core.Second), "[automatic repair completed[node 3]]")
	f.Apply(catalog.RegisterRun(core.Peer{Node: 3, Disk: 30, Incarnation: 9}, catalog.Registration{Newest: core.ClusterVersion}))
	equal(t, "returned", f.logs(5*core.Second), "[]")
}

func TestMoveToAnIdleDiskIsCanceledAfterTwoMinutes(t *testing.T) {
	f, _ := repairing(t)
	f.idle = core.Hour
	after := f.run(3*core.Minute, "canceling reassignment")
	equal(t, fmt.Sprint("canceled after ", after), after > 2*core.Minute && after < 2*core.Minute+3*core.Second, true)
}

func TestWaitingRepairIsExaminedLessOftenInALargeCluster(t *testing.T) {
	for name, tt := range map[string]struct {
		streams              int // each adds 1 ms to the pause, and the second plan follows after 200 ms
		nodesChange, reviews bool
	}{"small": {200, false, true}, "large": {201, false, false}, "large, but the nodes have changed": {201, true, true}} {
		f, def := newFixture(t, 4), core.Definition{Policy: core.InSync(3, 2, core.FlushEach)}
		for range tt.streams - 1 {
			f.Define(def, 1, 2, 3)
		}
		f.Apply(catalog.SetRepairDelay(60_000))
		if f.crash(3); tt.nodesChange {
			f.p.NodesChanged()
		}
		f.logs(f.Heartbeat)
		f.Define(def, 1, 2, 3)
		f.logs(2 * f.Heartbeat)
		equal(t, name, int(f.Meta.Catalog.Repair(3).Replicas) == tt.streams, tt.reviews)
	}
}

func TestVoteOfAFailedNodeMovesAfterAWhile(t *testing.T) {
	for absent, moves := range map[core.Time]bool{15 * core.Second: false, 15*core.Second + 1: true} {
		f := newFixture(t, 3)
		f.join(4)
		f.crash(3)
		equal(t, "at once", f.run(f.Heartbeat, "changing metadata voters"), -1)
		f.Advance(absent - f.Heartbeat)
		equal(t, fmt.Sprint("after ", absent), f.run(f.Heartbeat, "changing metadata voters") == 0, moves)
	}
}

func TestPenalizedNodeGetsNoLeaderships(t *testing.T) {
	for penalty, moves := range []bool{true, false} {
		f := newFixture(t, 3)
		for range 8 {
			f.Define(core.Definition{Policy: core.Mirror(1, core.FlushEach)})
		}
		f.join(4)
		f.Report(4, core.Health{Penalty: penalty})
		f.Advance(2 * core.Hour)
		equal(t, fmt.Sprint("moves with penalty ", penalty), f.run(5*core.Second, placement.MoveLogMessage) >= 0, moves)
	}
}

// join adds a node that does not vote.
func (f *fixture) join(id core.NodeID) {
	f.Apply(catalog.RegisterRun(shardtest.Process(id), catalog.Registration{Newest: core.ClusterVersion}))
	f.Peers.Connect(f.Peers.Add(id), shardtest.Process(id))
	f.Peers.ReceiveHeartbeat(f.Peers.Get(id), &core.Beat{Wall: f.Loop.Now.Wall, Health: core.Health{Reported: true}})
	f.p.NodesChanged()
}

func TestNewNodeGetsReplicasAfterTheDelayIfItIsHealthy(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*fixture)
		moves  bool
	}{
		"healthy":      {func(*fixture) {}, true},
		"low on space": {func(f *fixture) { f.LowOnSpace(4) }, false},
		"demoted":      {func(f *fixture) { f.Report(4, core.Health{Demoted: true}) }, false},
		"cut off":      {func(f *fixture) { f.Report(4, core.Health{Unreachable: []core.NodeID{1, 2, 3}, Penalty: 1}) }, false},
	} {
		f := newFixture(t, 3)
		for range 8 {
			f.Define(core.Definition{Policy: core.Mirror(3, core.FlushEach)})
		}
		f.join(4)
		tt.change(f)
		f.Advance(core.Hour)
		equal(t, name+": within the delay", f.run(f.Heartbeat, placement.MoveLogMessage), -1)
		equal(t, name, f.run(5*core.Second, placement.MoveLogMessage) >= 0, tt.moves)
	}
}

func TestCompleteDiskUsageIsReusedForAMoment(t *testing.T) {
	f := newFixture(t, 4)
	for range 10 {
		f.Define(core.Definition{Policy: core.Majority(3)}, 1, 2, 3)
	}
	f.Apply(catalog.Drain(core.Draining{Node: 3}))
	surveys := func(after core.Time, usage *core.DiskUsage) int {
		f.Advance(after)
		f.p.Remaining(3, func(core.Leaving, error) {})
		requests := shardtest.Requests[core.SurveyAsk](f.Node)
		for _, r := range requests {
			r.Reply(&core.Survey{Usage: usage})
		}
		return len(requests)
	}
	usage, fresh := &core.DiskUsage{Free: 1 << 40}, 200*core.Millisecond+core.Time(f.Meta.StreamCount())*core.Millisecond/10
	equal(t, "surveys", []int{surveys(0, nil), surveys(0, usage), surveys(fresh-1, usage), surveys(1, usage)}, "[3 3 0 3]")
}

func TestOnlyAMemberThatLeadsPlansAndOnlyAtIntervals(t *testing.T) {
	f := newFixture(t, 4)
	f.Define(core.Definition{Policy: core.Majority(3)}, 1, 2, 3)
	f.Apply(catalog.Drain(core.Draining{Node: 3}))
	plans := func(after core.Time) int {
		f.Advance(after)
		f.p.Tick()
		for _, r := range shardtest.Requests[core.SurveyAsk](f.Node) {
			r.Reply(&core.Survey{Usage: &core.DiskUsage{Free: 1 << 40}})
		}
		return f.Commit(&core.Error{})
	}
	f.Meta.SetMember(false)
	equal(t, "before it has registered", plans(0), 0)
	f.Meta.SetMember(true)
	equal(t, "plans", []int{plans(2*core.Second - 1), plans(1), plans(200*core.Millisecond - 1), plans(1)}, "[0 1 0 1]")
}

func TestOnlyOnePlanWaitsForTheDiskUsageAndAnIdleClusterPlansRarely(t *testing.T) {
	f := newFixture(t, 3)
	f.join(4)
	f.Define(core.Definition{Policy: core.Majority(3)}, 1, 2, 3)
	f.p.Tick()
	f.Apply(catalog.Drain(core.Draining{Node: 3}))
	var surveys []int
	for _, after := range []core.Time{2*core.Second - 1, 1, f.Heartbeat} {
		f.Advance(after)
		f.p.Tick()
		surveys = append(surveys, len(shardtest.Requests[core.SurveyAsk](f.Node)))
	}
	equal(t, "surveys", surveys, "[0 3 0]")
}

func TestDrainedNodeCountsWhileItHasALongLease(t *testing.T) {
	f := newFixture(t, 4)
	f.PromiseLongLease()
	f.Apply(catalog.Drain(core.Draining{Node: 3}))
	var counts []int
	for _, id := range []core.NodeID{3, 4} {
		f.p.Remaining(id, func(l core.Leaving, _ error) { counts = append(counts, l.Counts) })
		f.run(f.Heartbeat, "")
	}
	equal(t, "draining and other node", counts, "[1 0]")
}

func TestWitnessVotesAreAddedWithOneCommandAtATime(t *testing.T) {
	f := newFixture(t, 2)
	for range 1500 { // one command adds up to 1000 votes
		f.Define(core.Definition{Policy: core.Majority(2)})
	}
	f.Apply(catalog.RegisterRun(shardtest.Process(3), catalog.Registration{Newest: core.ClusterVersion, Witness: true}))
	f.p.Grow()
	f.p.Grow()
	equal(t, "commands", []int{f.Commit(&core.Error{}), f.Commit(nil), f.Commit(nil)}, "[1 1 0]")
}

func TestRequestedReplicasDoNotWaitForTheIdleInterval(t *testing.T) {
	f := newFixture(t, 1)
	for range 1500 { // one plan admits up to 1000 streams
		f.Define(core.Definition{Policy: core.Mirror(3, core.FlushEach)})
	}
	f.run(core.Second/2, "no such message")
	f.join(2)
	f.run(core.Second/2, "no such message")
	equal(t, "replicas are still wanted", planner.WantsReplicas(f.Meta.Catalog.View()), false)
}
