package delivery_test

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/queue"
	"trine/internal/core/record"
	"trine/internal/core/shard/shardtest"
)

var remote = core.Consumer{Incarnation: 2, ID: 1}

// busy returns a leader that has delivered two messages to the consumer of node 2.
func busy(t *testing.T, settings core.QueueSettings) *fixture {
	f := newFixture(t, mirror, settings)
	f.base.Add("a", "b")
	f.attach(2, core.AttachAsk{})
	f.expect("delivered", "2:a", "2:b")
	return f
}

func (f *fixture) purge() {
	f.d.PurgeLocal(&core.PurgeAsk{Stream: f.r.ID}, func(_ core.Purged, err error) { f.event(core.KindOf(err)) })
}

func TestEachChangeOfAQueueMarksIt(t *testing.T) {
	for name, change := range map[string]func(*fixture){
		"attach":  func(f *fixture) { f.attach(1, core.AttachAsk{}) },
		"credit":  func(f *fixture) { f.d.Credit(&core.CreditAsk{Credit: core.Credit{Stream: f.r.ID}}) },
		"detach":  func(f *fixture) { f.d.Detach(&core.DetachAsk{Stream: f.r.ID, Consumer: remote}) },
		"settle":  func(f *fixture) { f.settle(1, 0) },
		"purge":   (*fixture).purge,
		"release": func(f *fixture) { f.d.Release(2, (*queue.Queue).DetachNode) },
		"lease":   func(f *fixture) { f.LoseLease(); f.d.Dispatch(f.r); f.Group.LeaseRenewed() },
		"timeout": func(f *fixture) { f.r.StepDown(); f.d.Start(f.r); f.Advance(core.Second) },
	} {
		f := busy(t, core.QueueSettings{})
		f.Marked()
		change(f)
		equal(t, name, f.Marked(), true)
	}
}

func TestEndOfALeadershipOrOfWritesFailsPurgesAndIgnoresLoads(t *testing.T) {
	for want, end := range map[core.Kind]func(*fixture){
		core.NotLeader:   func(f *fixture) { f.r.StepDown(); f.base.StepDown() },
		core.NotWritable: func(f *fixture) { f.r.Role = core.RoleFenced; f.d.Suspend(f.r) },
	} {
		f := newFixture(t, mirror, core.QueueSettings{})
		stored := f.base.Add("a")
		f.base.DropTail()
		f.attach(1, core.AttachAsk{})
		f.expect("loading")
		f.purge()
		end(f)
		f.purge()
		equal(t, "events", slices.DeleteFunc(f.events, func(e string) bool { return e == "1:ended" }), []core.Kind{core.Unknown, want})
		f.Marked()
		f.Loop.Loaded(f.Take().Loads[0].ID, []core.Entry{stored}, nil)
		equal(t, "marked by the load", f.Marked(), false)
		equal(t, "consumers", len(f.r.Queue.Inspect().Consumers), 0)
	}
}

func TestSuspendedQueueFailsAnUncommittedAcknowledgmentOnce(t *testing.T) {
	f := busy(t, core.QueueSettings{})
	f.attach(1, core.AttachAsk{})
	f.settle(1, 0)
	f.r.Role, f.base.Log.Refusal = core.RoleFenced, &core.Error{}
	f.d.Suspend(f.r)
	f.expect("events", "1:ended", fmt.Sprint("settled ", core.NotWritable), "2:notice")
}

func TestLeaderWithoutPeersDeliversAtOnce(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{SingleActive: true})
	f.base.Add("a", "b")
	f.r.StepDown()
	f.Fail(2)
	f.Fail(3)
	f.d.Start(f.r)
	f.attach(1, core.AttachAsk{Attach: core.Attach{WatchActive: true}})
	f.expect("events", "1:true", "1:a", "1:b")
	f.purge()
	f.expect("purge", "ok")
}

func TestOnlyAnAbruptDetachCountsAsAFailedDelivery(t *testing.T) {
	for graceful, want := range map[bool]int{true: 0, false: 1} {
		f := busy(t, core.QueueSettings{QueueOptions: core.QueueOptions{TrackReturns: true}})
		f.d.Detach(&core.DetachAsk{Stream: f.r.ID, Consumer: remote, Graceful: graceful})
		equal(t, "attached", f.r.Queue.Has(remote), false)
		f.attach(2, core.AttachAsk{})
		for range 3 {
			f.d.Dispatch(f.r)
			f.base.Commit()
		}
		f.d.Flush()
		equal(t, "failed deliveries", shardtest.Sent[*core.Lends](f.Take())[0].Lends[0].Returned, want)
	}
}

func TestQueueIsNotInUseAfterItsConsumerHasLeftOrWasRefused(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{})
	f.attach(2, core.AttachAsk{})
	f.d.Release(2, (*queue.Queue).DetachNode)
	f.attach(1, core.AttachAsk{Attach: core.Attach{Exclusive: true}})
	equal(t, "locked out", f.attach(2, core.AttachAsk{}), core.Locked)
	f.d.Detach(&core.DetachAsk{Stream: f.r.ID, Consumer: core.Consumer{Incarnation: 1, ID: 1}})
	equal(t, "in use", f.r.InUse(), false)
}

func TestSessionContinuesAfterTheAcknowledgmentsThatItKnowsAsCommitted(t *testing.T) {
	f := busy(t, core.QueueSettings{})
	f.d.Settle(&core.SettleAsk{Stream: f.r.ID, Epoch: f.r.Epoch, Session: session, Known: 7, Seq: 8,
		Settles: []core.Settle{{Consumer: 1, Verdicts: []core.Verdict{{Outcome: core.Accept}}}}}, 2, func(err *core.Error) { f.event(err == nil) })
	f.expect("answered", "true")
	equal(t, "counts", f.counts(), messageCounts{unacknowledged: 1, firstConsumer: 1})
}

func TestDrainWaitsForTheMessagesThatAreNotAppliedYet(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{})
	f.attach(1, core.AttachAsk{})
	_ = f.r.Propose(core.Entry{Kind: core.EntryBatch, Count: 1, Data: shardtest.Batch(session, 0, 1, "a")})
	f.d.Credit(&core.CreditAsk{Credit: core.Credit{Stream: f.r.ID, Consumer: 1, Drain: true}, Incarnation: 1})
	f.dispatch("uncommitted")
	f.expect("committed", "1:a", "1:drained")
}

func TestLeaderThatLosesItsEpochWithADecisionDeliversNothing(t *testing.T) {
	f := busy(t, core.QueueSettings{})
	f.settle(1, 0)
	f.base.Add("c")
	f.base.Log.Refusal, f.base.Log.State.Leads = &core.Error{}, false
	f.dispatch("refused")
}

func TestQueueHasOneTimerForItsNextExpiry(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{TTLMs: 10_000})
	f.Advance(core.Second)
	for range 2 {
		f.base.Add("a")
		f.expect("fresh")
		f.Marked()
		at, _ := f.Loop.Timers.Next()
		f.Advance(at - f.Loop.Now.Mono)
		equal(t, "marked", f.Marked(), true)
		f.Advance(core.Millisecond)
		f.expect("expired")
		_, pending := f.Loop.Timers.Next()
		equal(t, "ready messages", f.r.Queue.Inspect().Ready, 0)
		equal(t, "timer pending", pending, false)
	}
}

func TestExpiryUsesFourMessagesOfEachUnitAndThenWaitsForItsTurn(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{})
	var b record.Builder
	b.Reset(session, 0, f.Loop.Now.Wall)
	for i := range core.Stamp(200) {
		b.Add(&core.Record{Stamp: -1, Expires: f.Loop.Now.Wall + 1000 + i})
	}
	_ = f.r.Propose(core.Entry{Kind: core.EntryBatch, Count: 200, Data: b.Finish()})
	f.expect("fresh")
	f.Advance(2 * core.Second)
	f.Loop.SetBudget(20, nil)
	for _, want := range []int64{120, 40} {
		f.d.Dispatch(f.r)
		equal(t, "budget left", f.Loop.Budget(), 0)
		f.expect("during the pause")
		equal(t, "ready messages", f.r.Queue.Inspect().Ready, want)
		f.Marked()
		f.Advance(core.Millisecond)
		equal(t, "marked after the pause", f.Marked(), true)
	}
}

func TestMessageToAPeerIsFilledUpToItsLimit(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{})
	f.attach(2, core.AttachAsk{})
	third := string(make([]byte, core.PeerPayloadBytesMax/3))
	f.base.Add(third, third, third)
	equal(t, "messages", f.sent(), "[2:2+0 2:1+0]")
}

func TestDeadLetterThatTheDiskHasLostIsDiscarded(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{TTLMs: 1000, ForwardTo: []byte("x"), ForwardRetry: true})
	f.base.Add("lost")
	f.base.DropTail()
	f.base.Add("b")
	f.Advance(2 * core.Second)
	f.expect("expired")
	f.Loop.Loaded(f.Take().Loads[0].ID, nil, nil)
	f.expect("loaded")
	turn := f.Take()
	equal(t, "dead letters", len(turn.Forwards), 1)
	equal(t, "loads", len(turn.Loads), 0)
}

func TestInvalidAdoptedStateNamesItsQueue(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{})
	f.r.Role = core.RoleFollowing
	state := core.QueueState{Known: 9, Unsettled: []core.OffsetRange{{From: 5, To: 2}}}
	f.d.AdoptLocal(&core.Adoption{Stream: f.r.ID, RoleRevision: f.r.RoleRevision, State: state}, func(err *core.Error) { f.event(err.Name) })
	equal(t, "name in the error", f.events, []string{f.r.Name()})
}
