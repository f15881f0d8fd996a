package transfer_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/health"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/shard/transfer"
)

// tick lets time pass, and returns what the next heartbeat asks of the fixture's log.
func (f *fixture) tick(d core.Time) []string {
	f.Node.Advance(d)
	f.Tick(f.meta)
	return f.base.Log.Calls()
}

// penalized returns a leader of a mirror that has begun a transfer to a follower that lacks the last entry.
func penalized(t *testing.T) *fixture {
	f := newFixture(t, 3, mirror2)
	f.base.Add("m")
	f.Report(1, core.Health{Penalty: health.PenaltySlow})
	f.Marked()
	f.ReviewAll()
	equal(t, "calls", f.base.Log.Calls(), "[Yield 20]")
	equal(t, "marked", f.Marked(), true)
	return f
}

func TestTransferIsProposedOnceTheSuccessorHasTheLog(t *testing.T) {
	f := penalized(t)
	f.Flush()
	equal(t, "commands while the successor lags", len(f.Commands), 0)
	f.base.Log.Followers[1].Match = 1
	f.tick(core.Second/2 - 1)
	f.Flush()
	equal(t, "transfer", *f.r.Transfer, local.Transfer{To: 20, Deadline: f.r.Now() + 1, Proposed: true, Through: 1})
	equal(t, "calls after the deadline", f.tick(core.Minute), "[Yield 20]")
	f.Commit(core.Fail("test", core.Unknown, "timeout"))
	f.Flush()
	equal(t, "commands after a timeout", f.Commit(nil), 1)
	equal(t, "leader", f.Node.Meta.LeaderOf(f.r.ID), 2)
	equal(t, "still refuses appends", f.r.Transfer != nil, true)
}

func TestTransferIsCanceledAndRetried(t *testing.T) {
	for name, cause := range map[string]func(*fixture){
		"timeout":      func(f *fixture) { f.Node.Advance(core.Second / 2) },
		"disconnected": func(f *fixture) { f.Disconnect(2) },
		"refused": func(f *fixture) {
			f.base.Log.Followers[1].Match, f.r.Epoch = 1, 99
			f.tick(0)
			f.Flush()
			f.Commit(nil)
		},
	} {
		f := penalized(t)
		cause(f)
		equal(t, name, f.tick(0), "[Yield 10]")
		equal(t, name+": transfer", f.r.Transfer, nil)
		if name == "timeout" {
			equal(t, "before the retry", f.tick(2*core.Second-1), "[]")
			equal(t, "retry", f.tick(1), "[Yield 20]")
		}
	}
}

func TestLeaderThatCannotWriteTransfersWhatItHasAcknowledged(t *testing.T) {
	for name, cause := range map[string]func(*fixture){
		"full": func(f *fixture) { f.base.FillDisk() },
		"stalled": func(f *fixture) {
			f.Report(1, core.Health{Penalty: health.PenaltyStalled, Disk: core.DiskStalled, Demoted: true})
		},
	} {
		f := newFixture(t, 3, mirror2)
		_ = f.r.Propose(core.Entry{Kind: core.EntryQueue})
		cause(f)
		f.Review(f.r, false)
		f.Flush()
		f.Commit(nil)
		def := f.Node.Meta.Stream(f.r.ID)
		equal(t, name+": leader and in-sync replicas", ids{def.Leader, core.NodeID(def.InSyncCount())}, "[2 1]")
	}
}

func TestSlowLeaderLeavesOnlyUnacknowledgedEntriesBehind(t *testing.T) {
	for _, tt := range []struct {
		name       string
		policy     core.Policy
		slow       bool
		ackedEarly bool
		want       string
	}{
		{"Raft", raft3, true, false, "[Yield 20 ForceYield]"},
		{"Raft, acknowledged by the leader", raft3, true, true, "[]"},
		{"Raft, only penalized", raft3, false, false, "[Yield 20]"},
		{"mirror", mirror3, true, false, "[Yield 20]"},
		{"mirror, acknowledged by the leader", mirror3, true, true, "[]"},
		{"mirror, only penalized", mirror3, false, false, "[]"},
	} {
		f := newFixture(t, 3, tt.policy)
		f.lag(2)
		f.lag(3)
		f.base.Log.State.Committed = 0
		if tt.ackedEarly {
			f.r.ExpectAck(1, core.AckLeader, false)
		}
		f.Report(1, core.Health{Penalty: health.PenaltySlow, Demoted: true, Pace: core.Pace{Slow: tt.slow}})
		f.base.Log.Calls()
		f.Review(f.r, false)
		equal(t, tt.name, f.base.Log.Calls(), tt.want)
	}
}

func TestUrgentTransferWaitsForTheLeaseAndTheSuccessor(t *testing.T) {
	f := newFixture(t, 3, raft3)
	f.r.SetCorrupt(true)
	f.lag(2)
	f.base.Log.Calls()
	f.Review(f.r, false)
	equal(t, "lagging", f.tick(200*core.Millisecond), "[]")
	f.base.Log.Followers[1].Match = 1
	f.LoseLease()
	equal(t, "without a lease", f.tick(200*core.Millisecond), "[]")
	f.RenewLease()
	equal(t, "before the retry", f.tick(200*core.Millisecond-1), "[]")
	equal(t, "retry", f.tick(1), "[Yield 20]")
	f.r.StepDown()
	equal(t, "after the transfer", f.tick(core.Minute), "[]")
}

func TestPreferredReplicaLeadsAfterItsDelay(t *testing.T) {
	for delay, want := range map[core.Time]core.Time{0: 10 * core.Second, -1: 10 * core.Second, core.Second: core.Second} {
		f := newFixture(t, 3, raft3)
		f.delay, f.r.Def.Members[0], f.r.Def.Members[1] = delay, f.r.Def.Members[1], f.r.Def.Members[0]
		f.Review(f.r, false)
		f.tick(want / 2)
		f.PeerReturned(f.Node.Peers.Get(2))
		f.tick(want / 2)
		f.PeerReturned(f.Node.Peers.Get(3))
		f.Redefined(f.r, f.r.Def)
		equal(t, "before the delay", f.tick(want/2-1), "[]")
		equal(t, "after the delay", f.tick(1), "[Yield 20]")
	}
}

func TestRaftGroupMovesToANewFirstNodeAtOnce(t *testing.T) {
	f := newFixture(t, 3, raft3)
	old := *f.r.Def
	f.r.Def.At = ids{3, 1, 2}
	f.Redefined(f.r, &old)
	equal(t, "first attempt", f.base.Log.Calls(), "[Yield 30]")
	f.Report(3, core.Health{Penalty: 1})
	equal(t, "during a penalty", f.tick(core.Second/2), "[]")
	f.Report(3, core.Health{})
	equal(t, "further attempts", len(f.tick(core.Minute)), 18)
}

func TestPenalizedMetadataLeaderRetriesItsTransferAtIntervals(t *testing.T) {
	f := newFixture(t, 3, raft3)
	f.base, f.info(2).Alive = f.Metadata, false // it may be unable to register until another node leads
	f.Report(1, core.Health{Penalty: 1})
	equal(t, "as a follower", f.tick(0), "[]")
	f.Metadata.Elect()
	f.lag(2)
	f.lag(3)
	equal(t, "the successors lag", f.tick(0), "[]")
	f.base.Log.Followers[1].Lag = 0
	equal(t, "first attempt", f.tick(0), "[Yield 20]")
	equal(t, "before the retry", f.tick(2*core.Second-1), "[]")
	equal(t, "retry", f.tick(1), "[Yield 20]")
	f.Shutdown(func() {})
	equal(t, "during the shutdown", f.tick(core.Minute), "[]")
}

func TestTransfersPerHeartbeatAreLimited(t *testing.T) {
	for name, tt := range map[string]struct {
		begin func(*fixture)
		want  int
	}{
		"draining": {func(f *fixture) { f.info(1).Draining = true; f.Drain(); f.Drain() }, 8},
		"healthy":  {func(f *fixture) { f.Drain() }, 0},
		"quiesced groups of a penalized node": {func(f *fixture) {
			f.Report(1, core.Health{Penalty: 1})
			f.Node.Peers.CheckOwnVerdict()
			f.ReviewAll()
		}, 128},
		"preferred": {func(f *fixture) {
			for r := range f.table.All() {
				if r.Def != nil {
					slices.Reverse(r.Def.Members)
				}
			}
			f.ReviewAll()
			f.tick(10 * core.Second)
		}, 64},
	} {
		f, transfers := newFixture(t, 3, core.Single(core.FlushEach)), 0
		var logs []*shardtest.Log
		for range 130 {
			_, r := f.add(raft3)
			r.Log.State.Quiet, r.Log.Followers, logs = true, nil, append(logs, r.Log)
		}
		tt.begin(f)
		for _, l := range logs {
			transfers += len(l.Calls())
		}
		equal(t, name, transfers, tt.want)
	}
}

func TestShutdownTransfersEverything(t *testing.T) {
	f, done := newFixture(t, 3, mirror2), 0
	_, group := f.add(raft3)
	_, single := f.add(core.Single(core.FlushEach))
	f.add(core.Majority(1))
	_, follower := f.add(raft3)
	follower.StepDown()
	f.base.Add("m")
	f.base.Log.Followers[0].Match = 1
	equal(t, "before", fmt.Sprint(f.Stopping()), "false false")
	f.Shutdown(func() { done++ })
	f.CheckShutdown()
	equal(t, "first calls", [][]string{f.base.Log.Calls(), group.Log.Calls(), single.Log.Calls()}, "[[Yield 0] [] []]")
	equal(t, "commands while the follower lags", len(f.Commands), 0)
	f.base.Log.Followers[1].Match = 1
	f.CheckShutdown()
	f.CheckShutdown()
	equal(t, "commands", f.Commit(nil), 1)
	f.Node.Advance(f.Node.Heartbeat)
	f.CheckShutdown()
	equal(t, "calls of the Raft group", group.Log.Calls(), "[Yield 0 Yield 0]")
	equal(t, "calls of the others", [][]string{f.base.Log.Calls(), follower.Log.Calls()}, "[[] []]")
	equal(t, "during", fmt.Sprint(f.Stopping()), "true true")
	group.StepDown()
	f.Take()
	f.CheckShutdown()
	f.CheckShutdown()
	equal(t, "after", fmt.Sprint(f.Stopping()), "true false")
	equal(t, "calls of done, and the log", fmt.Sprint(done, f.Logged()), "1 []")
}

func TestShutdownIsLimitedInTime(t *testing.T) {
	for _, commits := range []bool{true, false} {
		f, done := newFixture(t, 3, mirror2), false
		f.add(raft3)
		f.base.Add("m")
		f.Shutdown(func() { done = true })
		f.Node.Advance(core.Second)
		if f.CheckShutdown(); len(f.Commands) != 1 || commits && f.Commit(nil) != 1 {
			t.Fatal("the node still waits for its follower")
		}
		f.Node.Advance(2*core.Second - 1)
		f.CheckShutdown()
		equal(t, "done before the timeout", done, false)
		f.Node.Advance(1)
		f.CheckShutdown()
		equal(t, "done", done, true)
		equal(t, "blames the metadata", strings.Contains(f.Logged()[1], "metadata"), !commits)
	}
	f, done := newFixture(t, 3, raft3), false
	f.Disconnect(2, 3)
	f.Shutdown(func() { done = true })
	f.CheckShutdown()
	equal(t, "done at once without peers", done, true)
}

func TestTransferStopsWithTheLeadershipOrASeal(t *testing.T) {
	for name, change := range map[string]func(*fixture){
		"follower": func(f *fixture) { f.r.StepDown() },
		"sealing":  func(f *fixture) { f.r.Sealing = true },
	} {
		f := penalized(t)
		change(f)
		f.Manager.Advance(f.r)
		equal(t, name+": calls", f.base.Log.Calls(), "[]")
	}
	f := penalized(t)
	f.r.StepDown()
	f.ReviewAll()
	equal(t, "follower is marked", f.Marked(), false)
}

func TestOnlyADrainingNodeSchedulesTransfersAtEachHeartbeat(t *testing.T) {
	f := newFixture(t, 3, mirror2)
	f.Report(1, core.Health{Penalty: health.PenaltySlow})
	f.Drain()
	equal(t, "calls", f.base.Log.Calls(), "[]")
}

func TestTransferIsRepeatedOnlyAfterItsInterval(t *testing.T) {
	f := newFixture(t, 3, raft3)
	f.info(1).Draining = true
	f.Drain()
	equal(t, "first attempt", f.base.Log.Calls(), "[Yield 20]")
	f.Drain()
	equal(t, "before the retry", f.tick(2*core.Second-1), "[]")
	equal(t, "retry", f.tick(1), "[Yield 20]")
}

func TestDrainingNodeDoesNotWaitForAPreferredReplicaOrTouchTheMetadata(t *testing.T) {
	f := newFixture(t, 3, raft3)
	f.Metadata.Elect()
	slices.Reverse(f.r.Def.Members)
	f.Review(f.meta, false)
	f.Review(f.r, false)
	f.info(1).Draining = true
	f.Drain()
	equal(t, "calls of the stream and the metadata", [][]string{f.base.Log.Calls(), f.Metadata.Log.Calls()}, "[[Yield 30] []]")
}

func TestOnlyARaftGroupWithAnotherFirstNodeMovesAtOnce(t *testing.T) {
	for name, tt := range map[string]struct {
		policy   core.Policy
		old, now ids
		want     string
	}{
		"first placement":   {raft3, nil, ids{2}, "[Yield 20]"},
		"same first node":   {raft3, ids{2, 1}, ids{2, 3}, "[]"},
		"placement removed": {raft3, ids{2}, nil, "[]"},
		"this node":         {raft3, ids{2}, ids{1}, "[]"},
		"unknown node":      {raft3, ids{2}, ids{9}, "[]"},
		"leader-follower":   {mirror3, ids{1}, ids{2}, "[]"},
	} {
		f := newFixture(t, 3, tt.policy)
		old := *f.r.Def
		old.At, f.r.Def.At = tt.old, tt.now
		f.Redefined(f.r, &old)
		equal(t, name, f.base.Log.Calls(), tt.want)
	}
}

func TestPreferredReplicaOfAMirrorLeadsUnlessItsDelayIsNegative(t *testing.T) {
	for delay, want := range map[core.Time]string{0: "[Yield 20]", -1: "[]"} {
		f := newFixture(t, 3, mirror2)
		f.base, f.delay = f.Leader(core.Definition{Policy: mirror2}, 2, 1), delay
		r := f.table.Add(f.base.ID, &transfer.Replica{Replica: f.base.Replica})
		f.Apply(catalog.Yield([]catalog.Yielding{{Stream: r.ID, Gen: r.Gen, Epoch: r.Epoch, To: 10}}))
		f.Redefined(r, r.Def)
		f.tick(5 * core.Second)
		f.PeerReturned(f.Node.Peers.Get(2)) // it concerns only Raft groups
		equal(t, fmt.Sprint("calls with the delay ", delay), slices.Compact(f.tick(5*core.Second)), want)
	}
}

func TestDelayOfAPreferredReplicaRestartsOnlyIfThatWasUnusable(t *testing.T) {
	for name, tt := range map[string]struct {
		event func(*fixture)
		want  string
	}{
		"unreachable at a review": {func(f *fixture) { f.Disconnect(2); f.Review(f.r, false) }, "[]"},
		"not registered yet":      {func(f *fixture) { f.info(2).Alive = false; f.PeerReturned(f.Node.Peers.Get(2)) }, "[Yield 20]"},
		"not reachable yet":       {func(f *fixture) { f.Disconnect(2); f.PeerReturned(f.Node.Peers.Get(2)) }, "[Yield 20]"},
		"no longer the leader":    {func(f *fixture) { f.r.StepDown(); f.tick(0); f.base.Elect() }, "[]"},
		"unreachable at a tick":   {func(f *fixture) { f.Disconnect(2); f.tick(0) }, "[Yield 20]"},
	} {
		f := newFixture(t, 3, raft3)
		f.r.Def.Members[0], f.r.Def.Members[1] = f.r.Def.Members[1], f.r.Def.Members[0]
		f.Review(f.r, false)
		f.tick(5 * core.Second)
		tt.event(f)
		f.Node.Peers.Connect(f.Node.Peers.Get(2), shardtest.Process(2))
		f.info(2).Alive = true
		f.Review(f.r, false)
		f.Marked()
		equal(t, name, []any{f.tick(5 * core.Second), f.Marked()}, []any{tt.want, tt.want != "[]"})
	}
}

func TestEveryScheduledTransferGetsItsTurn(t *testing.T) {
	for name, penalty := range map[string]int{"quiesced groups of a healthy node": 0, "busy groups of a penalized node": 1} {
		f, logs := newFixture(t, 3, core.Single(core.FlushEach)), []*shardtest.Log{}
		f.Report(1, core.Health{Penalty: penalty})
		f.Node.Peers.CheckOwnVerdict()
		for range 200 {
			r, base := f.add(raft3)
			base.Log.State.Quiet, logs = penalty == 0, append(logs, base.Log)
			slices.Reverse(r.Def.Members)
			f.Review(r, true)
			equal(t, name, len(base.Log.Calls()), 1)
		}
		f.tick(2 * core.Second)
		for range 3 {
			f.tick(0)
		}
		equal(t, name+": some are not retried", slices.ContainsFunc(logs, func(l *shardtest.Log) bool { return len(l.Calls()) != 1 }), false)
	}
}

func TestLeaderThatIsCutOffProposesItsTransferAtOnce(t *testing.T) {
	f := newFixture(t, 3, core.InSync(3, 2, core.FlushEach))
	f.Disconnect(2, 3)
	f.Report(1, core.Health{Unreachable: ids{2, 3}})
	f.Review(f.r, false)
	f.Flush()
	equal(t, "calls, commands and leader", []any{f.base.Log.Calls(), f.Commit(nil), f.Node.Meta.LeaderOf(f.r.ID)}, "[[Yield 20] 1 2]")
}

func TestTransferIsCanceledOnlyByAValidRefusal(t *testing.T) {
	f := newFixture(t, 3, core.Single(core.FlushEach))
	var all []*transfer.Replica
	for range 3 {
		r, _ := f.add(mirror2)
		r.Epoch, all = 99, append(all, r)
	}
	f.Report(1, core.Health{Penalty: health.PenaltySlow})
	for _, r := range slices.Backward(all) {
		f.Review(r, false)
	}
	f.Flush()
	result := f.Apply(f.Commands[0].Data)
	for i, outcome := range []struct {
		result []byte
		err    error
	}{{result, &core.Error{}}, {[]byte{0xff}, nil}, {result, nil}} {
		f.Commands[i].Done(outcome.result, outcome.err)
		f.Flush()
		for _, r := range all {
			equal(t, fmt.Sprint("in progress after outcome ", i), r.Transfer != nil, i < 2)
		}
	}
}

func TestRaftSuccessorNeedsOnlyTheCommittedEntries(t *testing.T) {
	f := newFixture(t, 3, raft3)
	f.lag(2)
	f.base.Log.Followers[1].Match = f.r.Applied
	_ = f.r.Propose(core.Entry{Kind: core.EntryQueue})
	f.info(1).Draining = true
	f.Drain()
	equal(t, "calls", f.base.Log.Calls(), "[Yield 20]")
}

func TestShutdownWakesTheLoopAtItsDeadlinesAndRepeatsItsRequests(t *testing.T) {
	f := newFixture(t, 3, raft3)
	f.Shutdown(func() {})
	for _, want := range []core.Time{core.Second, 2 * core.Second} {
		at, _ := f.Node.Loop.Timers.Next()
		equal(t, "next timer", at-f.r.Now(), want)
		f.Node.Advance(want)
	}
	f = newFixture(t, 3, raft3)
	f.Shutdown(func() {})
	f.CheckShutdown()
	f.Commit(nil)
	f.Node.Advance(2 * f.Node.Heartbeat)
	equal(t, "calls", f.base.Log.Calls(), "[Yield 0 Yield 0 Yield 0]")
}

func TestTransferDoesNotBeginWithoutASuccessorThatTheLogKnows(t *testing.T) {
	f := newFixture(t, 3, raft3)
	f.base.Log.Followers = f.base.Log.Followers[:1]
	f.info(1).Draining = true
	f.Drain()
	equal(t, "calls", f.base.Log.Calls(), "[]")
}
