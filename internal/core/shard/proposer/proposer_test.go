package proposer_test

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/replica"
	"trine/internal/core/shard/proposer"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/shard/step"
	"trine/internal/core/stream"
)

var equal = shardtest.Equal

type fixture struct {
	*shardtest.Node
	p       proposer.Proposer
	results []core.Kind
}

func newFixture(t *testing.T, leader core.NodeID) *fixture {
	f := &fixture{Node: shardtest.NewNode(t, 4)}
	if f.p, f.Metadata.Log.State.Leader = proposer.New(f.Env), shardtest.Disk(leader); leader == 1 {
		f.Metadata.Elect()
	}
	return f
}

func (f *fixture) done(err error) { f.results = append(f.results, core.KindOf(err)) }

func (f *fixture) propose(command []byte) {
	f.p.Propose(command, func(_ []byte, err error) { f.done(err) })
}

func (f *fixture) expect(when string, want ...core.Kind) {
	f.T.Helper()
	equal(f.T, when, f.results, want)
	f.results = nil
}

func TestCommandIsResentUntilItIsAppliedOrTimesOut(t *testing.T) {
	f := newFixture(t, 0)
	f.propose([]byte("a"))
	f.Metadata.Log.State.Leader = 20
	f.p.Resend(false)
	shardtest.Only[core.Propose](f.Node).Refuse(core.NotLeader)
	f.p.Resend(false)
	shardtest.Only[core.Propose](f.Node).Reply(&core.Proposed{})
	f.p.Resend(false)
	equal(t, "sent after it was accepted", len(f.Take().Sends), 0)
	f.Metadata.Elect()
	f.p.Resend(true)
	f.p.Resend(false)
	f.propose([]byte("b"))
	_, seq, command, _ := stream.Open(f.Metadata.Log.Tail().Entry(2).Data)
	equal(t, "second entry", fmt.Sprint(seq, string(command)), "2b")
	f.p.Complete(1, nil, nil)
	f.p.Complete(1, nil, nil)
	f.Advance(30*core.Second - 1)
	f.expect("before the timeout", core.OK)
	f.Advance(1)
	f.expect("after it", core.Unknown)
}

func TestCommandWithoutATimeoutOutlastsAnOutage(t *testing.T) {
	f := newFixture(t, 0)
	f.p.ProposeUntilApplied([]byte("a"), func(_ []byte, err error) { f.done(err) })
	f.Advance(30 * core.Second)
	f.Metadata.Log.State.Leader = 20
	f.Advance(30 * core.Second)
	shardtest.Only[core.Propose](f.Node).Reply(&core.Proposed{})
	f.expect("before it is applied")
	f.p.Complete(1, nil, nil)
	f.Advance(30 * core.Second)
	f.expect("after it is applied", core.OK)
	equal(t, "sent after it was applied", len(f.Take().Sends), 0)
}

func TestLeaderAppendsCommandsOfPeersButNoFenceOfASupportedProcess(t *testing.T) {
	f := newFixture(t, 2)
	serve := func(command []byte) *core.Response {
		f.p.Serve(step.Caller{Node: 3, Process: 3}, &core.Propose{Command: stream.Enclose(core.SessionOf(3), 1, command)})
		return shardtest.Sent[*core.Response](f.Take())[0]
	}
	equal(t, "leader in a follower's error", serve(nil).Err.Leader, 2)
	f.Metadata.Elect()
	equal(t, "fence", serve(catalog.Fence(shardtest.Process(2))).Err.Kind, core.Unavailable)
	equal(t, "other command", serve(catalog.Grow()).Body, &core.Proposed{Index: 1})
}

func TestUnregisteredNodeAsksAnyConnectedPeer(t *testing.T) {
	f := newFixture(t, 0)
	f.Disconnect(2, 3)
	equal(t, "member", f.p.Leader(), 0)
	f.Meta.SetMember(false)
	for i := 0; i < 10 && f.p.Leader() != 4; i++ {
		equal(t, "attempts", i < 9, true)
	}
	f.Metadata.Log.State.Leader = 20
	equal(t, "with an unreachable leader", f.p.Leader(), 0)
}

func TestSyncWaitsForTheLeadersCommitIndex(t *testing.T) {
	f := newFixture(t, 2)
	f.p.Sync(f.done)
	f.p.Sync(f.done)
	shardtest.Only[core.ReadIndex](f.Node).Refuse(core.NotLeader)
	f.p.RetrySync()
	f.p.Sync(f.done)
	shardtest.Only[core.ReadIndex](f.Node).Reply(&core.ReadIndexDone{Index: 1})
	f.expect("before the index is applied")
	f.Metadata.Add("m")
	f.Meta.NotifyApplied()
	f.expect("the first two", core.OK, core.OK)
	f.Advance(30 * core.Second)
	f.Metadata.Log.State.Leader = 0
	f.Advance(30 * core.Second)
	f.expect("the third, without a leader", core.NoLeader)
}

func TestLeaderSyncsOnlyWithAConfirmedLease(t *testing.T) {
	f := newFixture(t, 1)
	f.p.Sync(f.done)
	f.expect("confirmed", core.OK)
	f.LoseLease()
	f.RenewLease()
	f.p.Sync(f.done)
	f.Advance(core.Minute)
	f.expect("new lease")
	f.Metadata.Log.State.Confirmed = f.Lease.Number()
	f.p.LeaderConfirmed(f.Lease.Number())
	f.expect("confirmed again", core.OK)
}

// dataStep ends the control step, and returns the Syncer of a data shard.
func (f *fixture) dataStep() (*proposer.Syncer, *rpc.Client) {
	e, now, turn := f.Env, f.Loop.Now, f.Loop.Out
	e.Loop, e.RPC = f.Data, new(rpc.New(f.Data, f.Meta, f.Peers))
	f.Loop.End()
	f.Data.Begin(now, turn)
	return new(proposer.NewSyncer(e, &f.p)), e.RPC
}

func TestDataShardDelegatesASyncUnlessTheLeadersIndexIsApplied(t *testing.T) {
	for index, delegated := range []bool{false, false, true} {
		f := newFixture(t, 2)
		f.Metadata.Add("m")
		s, client := f.dataStep()
		s.Sync(f.done)
		s.Sync(f.done)
		turn := f.Data.Out
		client.Receive(2, &core.Response{ID: shardtest.Sent[*core.Request](turn)[0].ID, Body: &core.ReadIndexDone{Index: core.Index(index)}})
		if equal(t, "control steps", len(turn.Posts) > 0, delegated); !delegated {
			f.expect("first caller", core.OK)
			equal(t, "requests", len(turn.Sends), 2)
			continue
		}
		f.Loop.Begin(f.Data.Now, turn)
		f.Metadata.Log.State.Leader = 0
		f.Data.RunDeferred()
		f.Advance(30 * core.Second)
		f.expect("both callers", core.NoLeader, core.NoLeader)
	}
}

func TestDataShardOfTheLeaderAnswersOnlyWithAConfirmedLease(t *testing.T) {
	for name, change := range map[string]func(*fixture){
		"":            func(*fixture) {},
		"no lease":    (*fixture).LoseLease,
		"unconfirmed": func(f *fixture) { f.LoseLease(); f.RenewLease() },
		"not ready":   func(f *fixture) { _ = f.Metadata.Propose(core.Entry{Kind: core.EntryCatalog}); f.Metadata.Elect() },
	} {
		f := newFixture(t, 1)
		change(f)
		s, _ := f.dataStep()
		s.Sync(f.done)
		s.Serve(step.Caller{Node: 2, Process: 2}, &core.ReadIndex{})
		equal(t, name, []bool{len(f.results) == 1, len(f.Data.Out.Sends) == 1, len(f.Data.Out.Posts) == 0}, slices.Repeat([]bool{name == ""}, 3))
	}
}

func TestNodeChoosesTheRelayThatIsFurthestAhead(t *testing.T) {
	f := newFixture(t, 2)
	relay := func(third, fourth core.Index) (chosen core.NodeID, offers bool) {
		f.p.Observe(f.Peers.Get(3), &core.Beat{Applied: third, OffersRelay: true})
		f.p.Observe(f.Peers.Get(4), &core.Beat{Applied: fourth, OffersRelay: true})
		f.p.ChooseRelay()
		var b core.Beat
		for _, p := range f.Peers.All {
			if f.p.CompleteHeartbeat(p, &b); b.WantsRelay {
				chosen = p.Node
			}
		}
		return chosen, b.OffersRelay
	}
	f.propose(nil)
	f.Take()
	equal(t, "healthy", fmt.Sprint(relay(1, 1)), "0 true")
	f.Peers.Own().Disk = core.DiskFull
	equal(t, "full disk", fmt.Sprint(relay(1, 1)), "3 false")
	equal(t, "resent while the leader is reachable", len(f.Take().Sends), 0)
	f.Peers.Own().Disk = core.DiskHealthy
	f.Disconnect(2)
	equal(t, "unreachable leader", fmt.Sprint(relay(1, 2)), "4 false")
	equal(t, "tie", fmt.Sprint(relay(2, 2)), "4 false")
	equal(t, "resent to", shardtest.Only[core.Propose](f.Node).To, 4)
}

func TestRelayForwardsRequestsAndAnnouncements(t *testing.T) {
	f := newFixture(t, 2)
	f.p.Observe(f.Peers.Get(3), &core.Beat{WantsRelay: true})
	f.p.Serve(step.Caller{Node: 3, Process: 3, ID: 7}, &core.Propose{})
	shardtest.Only[core.Propose](f.Node).Reply(&core.Proposed{Index: 5})
	equal(t, "response", shardtest.Sent[*core.Response](f.Take())[0].Body, &core.Proposed{Index: 5})
	f.p.Connected(3)
	new(proposer.NewSyncer(f.Env, &f.p)).Serve(step.Caller{Node: 3, Process: 3}, &core.ReadIndex{})
	equal(t, "after a reconnection", shardtest.Sent[*core.Response](f.Take())[0].Err.Kind, core.NotLeader)
	f.Peers.Get(3).Verdict.Unreachable = []core.NodeID{2}
	f.p.RelayLeaders(2, []core.Lead{{Stream: 5, Leader: 4}})
	f.p.RelayLeaders(2, []core.Lead{{Stream: 5, Leader: 4}, {Stream: 6, Leader: 2}})
	turn := f.Take()
	equal(t, "announcements", fmt.Sprint(len(turn.Sends), turn.Sends[0].To, turn.Sends[0].Msg), fmt.Sprint(1, 3, &core.Leading{Leads: []core.Lead{{Stream: 6, Leader: 2}}}))
}

// newRelay returns a follower of node 2 whose Raft log has 40 committed entries, each of which fills a message.
func newRelay(t *testing.T) *fixture {
	f, rec := newFixture(t, 2), &core.Recovered{State: core.HardState{Epoch: 1, Commit: 40}}
	for i := range core.Index(40) {
		rec.Tail = append(rec.Tail, core.Entry{Index: i + 1, Epoch: 1, Gen: 1, Kind: core.EntryCatalog, Data: []byte("command")})
	}
	cfg := replica.Config{Stream: core.CatalogStream, Self: 10, Gen: 1, Policy: core.Majority(3), Members: f.Meta.Catalog.Voters(), MessageBytesMax: 1}
	if err := f.Metadata.OpenLog(cfg, rec); err != nil {
		t.Fatal(err)
	}
	f.Meta.Replica.Log.Step(f.Loop.Now.Mono, &core.Replicate{Stream: cfg.Stream, Gen: 1, Type: core.RepHeartbeat, From: 20, To: 10, Epoch: 1})
	f.Meta.Replica.Log.Ready(new(replica.Ready))
	return f
}

// relayed returns the indexes of the entries that were sent since the last call, as the first one and their number.
func (f *fixture) relayed() string {
	all := shardtest.Sent[*core.Replicate](f.Take())
	if len(all) == 0 {
		return "none"
	}
	return fmt.Sprint(all[0].Index+1, "+", len(all))
}

func TestRelaySendsAWindowAndResendsOneMessageWithoutProgress(t *testing.T) {
	f := newRelay(t)
	f.Metadata.Applied = 40
	for i, tt := range []struct {
		after   core.Time
		applied core.Index
		want    string
	}{
		{0, 0, "1+16"},
		{500 * core.Millisecond, 0, "none"},
		{0, 2, "17+2"},
		{500 * core.Millisecond, 2, "none"},
		{1, 2, "3+1"},
		{0, 2, "none"},
		{0, 3, "4+16"},
		{0, 30, "31+10"},
		{core.Second, 40, "none"},
	} {
		f.Advance(tt.after)
		f.p.Observe(f.Peers.Get(3), &core.Beat{Applied: tt.applied, WantsRelay: true})
		equal(t, fmt.Sprint("heartbeat ", i), f.relayed(), tt.want)
	}
}

func TestNewEntriesAreRelayedOnlyToReachablePeersThatWantThem(t *testing.T) {
	for name, change := range map[string]func(*fixture){
		"":           func(*fixture) {},
		"not wanted": func(f *fixture) { f.p.Observe(f.Peers.Get(3), &core.Beat{Applied: 5}) },
		"silent":     func(f *fixture) { f.Advance(core.Minute); f.Peers.CheckSilence(f.Peers.Get(3)) },
		"no leader":  func(f *fixture) { f.Disconnect(2) },
	} {
		f := newRelay(t)
		f.Metadata.Applied = 5
		f.p.Observe(f.Peers.Get(3), &core.Beat{Applied: 5, WantsRelay: true})
		change(f)
		f.Metadata.Applied = 7
		f.p.Relay()
		equal(t, name, f.relayed(), map[bool]string{true: "6+2", false: "none"}[name == ""])
	}
}

func TestEachCommandGetsItsOwnResultAndOnlyANewRelayGetsThemAgain(t *testing.T) {
	f := newFixture(t, 2)
	f.propose(nil)
	f.p.Complete(2, nil, nil)
	f.expect("another command")
	f.Disconnect(2)
	f.Take()
	for i, want := range []int{0, 1, 0} {
		f.p.Observe(f.Peers.Get(3), &core.Beat{OffersRelay: i > 0})
		f.p.ChooseRelay()
		equal(t, "resent", len(f.Take().Sends), want)
	}
}

func TestCommandThatTheLogRefusesIsRepeatedUnlessItIsTooLarge(t *testing.T) {
	f := newFixture(t, 1)
	f.Metadata.Log.Refusal = &core.Error{}
	f.propose(make([]byte, core.EntryBytesMax))
	f.propose(nil)
	f.expect("results", core.TooLarge)
	f.Metadata.Log.Refusal = nil
	f.p.Resend(false)
	f.Advance(2 * core.Second)
	f.propose(catalog.Fence(shardtest.Process(2)))
	equal(t, "entries, with the fence of a process that is no longer supported", f.Metadata.Log.Tail().Last(), 2)
}

func TestEachSyncIsAnsweredOnceAndAllShareATimer(t *testing.T) {
	f := newFixture(t, 2)
	f.p.Sync(f.done)
	f.Advance(core.Second)
	f.p.Sync(f.done)
	for range 2 {
		shardtest.Only[core.ReadIndex](f.Node).Reply(&core.ReadIndexDone{})
		f.expect("answered", core.OK)
	}
	f.Metadata.Log.State.Leader = 0
	f.Advance(29 * core.Second)
	_, pending := f.Loop.Timers.Next()
	equal(t, "a timer remains", pending, false)
	f.p.Sync(f.done)
	f.Advance(2 * core.Minute)
	f.expect("without a leader", core.NoLeader)
}

func TestDataShardLeavesToTheControlStepWhatItCannotAnswer(t *testing.T) {
	for _, member := range []bool{true, false} {
		f := newFixture(t, 0)
		f.Meta.SetMember(member)
		s, _ := f.dataStep()
		s.Sync(f.done)
		s.Serve(step.Caller{Node: 2, Process: 2}, &core.ReadIndex{})
		f.Loop.Begin(f.Data.Now, &step.Turn{})
		f.Meta.SetMember(true)
		f.Metadata.Elect()
		f.Data.RunDeferred()
		f.expect("sync", core.OK)
		equal(t, "response", shardtest.Sent[*core.Response](f.Take())[0].Body, &core.ReadIndexDone{})
	}
}

func TestRelayToAPeerThatHadEverythingBeginsWithAFullWindow(t *testing.T) {
	f := newRelay(t)
	f.Metadata.Applied = 5
	for _, after := range []core.Time{0, core.Second} {
		f.Advance(after)
		f.p.Observe(f.Peers.Get(3), &core.Beat{Applied: 5, WantsRelay: true})
	}
	f.Metadata.Applied = 40
	f.p.Relay()
	equal(t, "relayed", f.relayed(), "6+16")
}
