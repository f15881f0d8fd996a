package delivery_test

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/queue"
	"trine/internal/core/record"
	"trine/internal/core/shard/delivery"
	"trine/internal/core/shard/outbox"
	"trine/internal/core/shard/peers"
	"trine/internal/core/shard/records"
	"trine/internal/core/shard/request"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/shardtest"
)

var (
	equal   = shardtest.Equal
	mirror  = core.Mirror(2, core.FlushEach)
	single  = core.Single(core.FlushEach)
	session = core.SessionOf(2)
)

// fixture is a node with one queue. It implements delivery.Consumers.
type fixture struct {
	*shardtest.Node
	d       delivery.Dispatcher
	base    *shardtest.Replica
	table   *shardtest.Table[delivery.Replica]
	r       *delivery.Replica
	events  []string
	deleted []func(core.Revision, error)
}

func (f *fixture) event(a ...any) { f.events = append(f.events, fmt.Sprint(a...)) }

func (f *fixture) Deliver(_ core.NodeID, _ core.StreamID, _ core.Epoch, l core.Lend) {
	f.event("1:", string(l.Record.Value), map[bool]string{true: " again"}[l.Again])
}
func (f *fixture) Drained(core.NodeID, core.DrainedCredit)                  { f.event("1:drained") }
func (f *fixture) Ended(core.NodeID, core.EndedAttachment)                  { f.event("1:ended") }
func (f *fixture) Activated(_ core.NodeID, _ core.Epoch, a core.Activation) { f.event("1:", a.Active) }
func (f *fixture) LeaderReady(core.StreamID)                                {}

// newLeader returns a ready leader that still waits for the consumers of nodes 2 and 3.
func newLeader(t *testing.T, p core.Policy, settings core.QueueSettings) *fixture {
	f, table := &fixture{Node: shardtest.NewNode(t, 3)}, &shardtest.Table[delivery.Replica]{}
	f.d = delivery.New(f.Env, delivery.Config{Replicas: table, Consumers: f, Control: &f.d, Stopping: func() bool { return false },
		Loader: new(records.NewLoader(1<<20, nil)),
		Put:    func(_ []core.Change, done func(core.Revision, error)) { f.deleted = append(f.deleted, done) }})
	settings.TTLMs, settings.DeliveryLimit = cmp.Or(settings.TTLMs, -1), -1
	f.base = f.Leader(core.Definition{Policy: p, Queue: &settings}, []core.NodeID{1, 2}[:p.Copies]...)
	f.r = table.Add(f.base.ID, &delivery.Replica{Replica: f.base.Base()})
	f.table = table
	f.d.Start(f.r)
	return f
}

func newFixture(t *testing.T, p core.Policy, settings core.QueueSettings) *fixture {
	f := newLeader(t, p, settings)
	f.r.Reregistered(2)
	f.r.Reregistered(3)
	return f
}

// attach registers the only consumer of a node.
func (f *fixture) attach(node core.NodeID, m core.AttachAsk) core.Kind {
	m.Stream, m.Incarnation, m.Consumer, m.Messages, m.Bytes = f.r.ID, core.Incarnation(node), 1, cmp.Or(m.Messages, 10), 1<<30
	_, err := f.d.Attach(&m, node)
	return core.KindOf(err.OrNil())
}

// settle accepts a message for the consumer of node 2.
func (f *fixture) settle(seq int64, o core.Offset) {
	f.d.Settle(&core.SettleAsk{Stream: f.r.ID, Epoch: f.r.Epoch, Session: session, Seq: seq,
		Settles: []core.Settle{{Consumer: 1, Verdicts: []core.Verdict{{From: o, To: o, Outcome: core.Accept}}}}}, 2,
		func(err *core.Error) { f.event("settled ", core.KindOf(err.OrNil())) })
}

// dispatch lets the queue decide, and checks what it has sent since the last call.
func (f *fixture) dispatch(when string, want ...string) {
	f.T.Helper()
	f.d.Dispatch(f.r)
	f.d.Flush()
	for _, m := range shardtest.Sent[*core.Lends](f.Loop.Out) {
		for _, a := range m.Active {
			f.event("2:", a.Active)
		}
		for _, l := range m.Lends {
			f.event("2:", string(l.Record.Value))
		}
		for range len(m.Drained) + len(m.Ended) {
			f.event("2:notice")
		}
	}
	equal(f.T, when, f.events, want)
	f.events, f.Loop.Out.Sends = nil, nil
}

// expect is like dispatch, but first commits the queue's decisions.
func (f *fixture) expect(when string, want ...string) {
	f.T.Helper()
	for range 2 {
		f.d.Dispatch(f.r)
		f.base.Commit()
	}
	f.dispatch(when, want...)
}

// messageCounts are the messages of a queue, and the unacknowledged ones of its first consumer.
type messageCounts struct{ ready, unacknowledged, firstConsumer int64 }

func (f *fixture) counts() messageCounts {
	var counts messageCounts
	f.d.Inspect(&core.InspectAsk{Stream: f.r.ID}, func(i core.QueueInfo, _ error) {
		counts = messageCounts{i.Ready, i.Lent, i.Consumers[0].Lent}
	})
	return counts
}

func TestNewLeaderWaitsForTheConsumersOfItsPredecessor(t *testing.T) {
	for _, timeout := range []bool{false, true} {
		f := newFixture(t, mirror, core.QueueSettings{})
		f.base.Add("a", "b")
		f.attach(2, core.AttachAsk{})
		f.expect("first leader", "2:a", "2:b")
		f.r.StepDown()
		f.Fail(3)
		f.r.Epoch, f.r.Inherited = f.r.Epoch+1, f.r.Log.Status().Last
		f.d.Start(f.r)
		f.d.SendClaims()
		f.d.SendClaims()
		equal(t, "claims", len(shardtest.Sent[*core.Holds](f.Take())), 1)
		equal(t, "new and existing consumer", []core.Kind{f.attach(1, core.AttachAsk{New: true}), f.attach(1, core.AttachAsk{})}, []core.Kind{core.Unavailable, core.OK})
		f.Advance(core.Second - 1)
		f.expect("while waiting")
		if timeout {
			f.Advance(1)
			f.expect("after the timeout", "1:a again", "1:b again")
			continue
		}
		f.attach(2, core.AttachAsk{Attach: core.Attach{Messages: 1}, Held: []core.OffsetRange{{}}})
		f.r.Reregistered(2)
		f.expect("after the registration", "1:b again")
		equal(t, "new consumer afterward", f.attach(3, core.AttachAsk{New: true}), core.OK)
	}
}

func TestDeliveryNeedsTheLeaseAndStopsDuringATransfer(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{})
	equal(t, "in use without consumers", f.r.InUse(), false)
	f.attach(2, core.AttachAsk{})
	f.base.Add("a")
	f.LoseLease()
	f.expect("without a lease")
	f.RenewLease()
	f.base.Log.Yielding = true
	f.expect("during a transfer")
	f.base.Log.Yielding, f.r.Sealing = false, true
	f.expect("during a mode change")
	f.r.Sealing = false
	f.expect("afterward", "2:a")
	f.base.Add("b")
	f.dispatch("in the step that commits it", "2:b")
	equal(t, "in use", f.r.InUse(), true)
}

func TestOnlyLocalConsumersGetUnflushedMessages(t *testing.T) {
	f := newFixture(t, single, core.QueueSettings{})
	f.attach(1, core.AttachAsk{})
	f.base.Add("first") // causes a reservation
	f.dispatch("before the reservation is applied")
	f.base.ApplyAll()
	f.dispatch("before it is flushed")
	f.expect("after it is flushed", "1:first")
	f.attach(2, core.AttachAsk{})
	_ = f.r.Propose(core.Entry{Kind: core.EntryBatch, Count: 2, Data: shardtest.Batch(session, 0, 1, "m", "m")})
	f.base.ApplyAll()
	f.dispatch("unflushed", "1:m")
	equal(t, "ready", f.counts().ready, 1)
	equal(t, "unacknowledged", f.counts().unacknowledged, 2)
	equal(t, "has remote consumers", f.r.HasRemoteConsumers(), true)
	f.expect("flushed", "2:m")
}

func TestDeliveriesWaitInOrderForTheDisk(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*fixture)
		want   []string
	}{
		"found":            {func(*fixture) {}, []string{"2:a", "2:b", "2:notice"}},
		"registered again": {func(f *fixture) { f.attach(2, core.AttachAsk{Try: 1, Attach: core.Attach{Aside: true, Paused: true}}) }, nil},
		"disconnected":     {func(f *fixture) { f.Disconnect(2) }, nil},
		"lost":             {nil, []string{"2:b", "2:notice"}},
	} {
		f := newFixture(t, mirror, core.QueueSettings{})
		found := []core.Entry{f.base.Add("a")}
		f.base.DropTail()
		f.base.Add("b")
		f.attach(2, core.AttachAsk{})
		f.expect("while loading")
		f.d.Credit(&core.CreditAsk{Credit: core.Credit{Stream: f.r.ID, Consumer: 1, Drain: true}, Incarnation: 2})
		f.expect("still loading")
		f.r.Shrink()
		equal(t, "counts", f.counts(), messageCounts{ready: 2})
		if tt.change == nil {
			found = nil
		} else {
			tt.change(f)
		}
		f.Loop.Loaded(f.Take().Loads[0].ID, found, nil)
		if name == "registered again" {
			f.d.Dispatch(f.r)
			f.d.Flush()
			for _, m := range shardtest.Sent[*core.Lends](f.Take()) {
				equal(t, "deliveries for the earlier registration", slices.ContainsFunc(m.Lends, func(l core.Lend) bool { return l.Try == 0 }), false)
			}
			continue
		}
		f.expect(name, tt.want...)
	}
}

func TestAcknowledgmentIsAnsweredOnceItIsCommitted(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{})
	f.base.Add("a", "b", "c")
	f.attach(2, core.AttachAsk{})
	f.expect("delivered", "2:a", "2:b", "2:c")
	f.settle(1, 0)
	f.dispatch("proposed")
	f.base.ApplyAll()
	f.dispatch("applied")
	f.expect("committed", "settled ok")
	f.settle(2, 1)
	f.d.Release(2, (*queue.Queue).DetachNode)
	f.settle(3, 2)
	f.r.StepDown()
	equal(t, "stale, and uncommitted", f.events, []string{fmt.Sprint("settled ", core.Unavailable), fmt.Sprint("settled ", core.Unknown)})
}

func TestPipelinedAcknowledgmentsWaitForTheNextMessages(t *testing.T) {
	var acks int64
	ack := func(f *fixture) {
		acks++
		f.settle(acks, core.Offset(acks-1))
	}
	publish := func(f *fixture) { f.r.BatchAppended(&core.Enter{}, new(f.base.Add("m")), 0) }
	pipelinedBefore := func(ago core.Time) func(*fixture) {
		return func(f *fixture) {
			ack(f)
			ack(f)
			f.Advance(ago - 1)
			f.expect("earlier", "settled ok", "settled ok")
			publish(f)
			f.Advance(1)
		}
	}
	for name, tt := range map[string]struct {
		policy core.Policy
		before func(*fixture) // the last acknowledgment
		waits  bool
	}{
		"pipelined":          {mirror, func(f *fixture) { f.Advance(1); ack(f) }, true},
		"one replica":        {single, func(f *fixture) { f.Advance(1); ack(f) }, false},
		"with messages":      {mirror, func(f *fixture) { ack(f) }, false},
		"one at a time":      {mirror, func(f *fixture) { f.Advance(1); ack(f); f.expect("earlier", "settled ok") }, false},
		"pipelined recently": {mirror, pipelinedBefore(100*core.Millisecond - 1), true},
		"pipelined long ago": {mirror, pipelinedBefore(100 * core.Millisecond), false},
	} {
		f := newFixture(t, tt.policy, core.QueueSettings{TTLMs: 60_000})
		f.attach(2, core.AttachAsk{Attach: core.Attach{Messages: 3}})
		f.base.Add("a", "b", "c")
		publish(f) // it stays ready, so the queue has a later timer
		f.expect("delivered", "2:a", "2:b", "2:c")
		acks = 0
		tt.before(f)
		ack(f)
		f.dispatch("acknowledged")
		f.Marked()
		equal(t, name, f.r.Log.Tail().Last() == f.r.Applied, tt.waits)
		f.Advance(2*outbox.LingerInterval - 1)
		equal(t, name+": timer", f.Marked(), tt.waits)
	}
}

func TestMessagesOfAnUnreachablePeerAreRequeuedAfterAGracePeriod(t *testing.T) {
	for name, tt := range map[string]struct {
		cut   func(*fixture, *peers.Peer)
		after core.Time // 0: never
	}{
		"disconnected": {func(f *fixture, p *peers.Peer) { f.Disconnect(2); f.d.PeerDisconnected(p) }, 3 * core.Second},
		"reconnected":  {func(f *fixture, p *peers.Peer) { f.Disconnect(2); f.d.PeerDisconnected(p); f.Peers.Connect(p, p.ID) }, 0},
		"restarted": {func(f *fixture, p *peers.Peer) {
			f.Disconnect(2)
			f.d.PeerDisconnected(p)
			f.Peers.Connect(p, core.Peer{Node: 2, Incarnation: 9})
		}, 3 * core.Second},
		"silent": {func(f *fixture, p *peers.Peer) {
			f.Advance(core.Minute)
			f.Peers.CheckSilence(p)
			f.d.PeerUnreachable(p)
		}, 2 * core.Second},
		"heard again": {func(f *fixture, p *peers.Peer) { f.d.PeerUnreachable(p) }, 0},
	} {
		f := newFixture(t, mirror, core.QueueSettings{})
		f.attach(2, core.AttachAsk{})
		tt.cut(f, f.Peers.Get(2))
		for _, d := range []core.Time{cmp.Or(tt.after, core.Minute) - 1, 1} {
			f.Advance(d)
			equal(t, name, f.r.Queue.Has(core.Consumer{Incarnation: 2, ID: 1}), d > 1 || tt.after == 0)
		}
	}
}

func TestLimitCountsUnappliedBatchesAndResentOnesAreFlagged(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{LengthMax: 3, BytesMax: 10})
	e := []core.Entry{{Kind: core.EntryBatch, Count: 1, Data: shardtest.Batch(session, 0, 1, "abcd")}}
	f.r.Epoch = 2
	_ = f.r.Propose(e...)
	f.r.BatchAppended(&core.Enter{Tried: 1}, &e[0], 4)
	for range 2 {
		equal(t, "2 messages fit", f.r.CheckLimit(2, 1) == nil, true)
		equal(t, "3 messages fit", f.r.CheckLimit(3, 1) == nil, false)
		equal(t, "6 bytes fit", f.r.CheckLimit(1, 6) == nil, true)
		equal(t, "7 bytes fit", f.r.CheckLimit(1, 7) == nil, false)
		f.base.Commit()
	}
	f.r.BatchAppended(&core.Enter{Tried: 2}, new(f.base.Add("e")), 0)
	f.attach(1, core.AttachAsk{})
	f.expect("deliveries", "1:abcd again", "1:e")
	f.r.StepDown()
	equal(t, "before it is ready", f.r.CheckLimit(1, 1).Kind, core.Unavailable)
}

func TestPurgeIsAnsweredOnceItIsCommitted(t *testing.T) {
	f := newLeader(t, mirror, core.QueueSettings{})
	purge := func() {
		f.d.Purge(&core.PurgeAsk{Stream: f.r.ID}, func(n int64, err error) { f.event(n, core.KindOf(err)) })
	}
	f.base.Add("a", "b")
	purge()
	f.d.PurgeLocal(&core.PurgeAsk{Stream: f.r.ID}, func(_ core.Purged, err error) { f.event(core.KindOf(err)) })
	f.expect("while the leader waits", core.Unavailable.String())
	f.Advance(core.Second + rpc.RetryDelay)
	f.dispatch("proposed")
	f.base.ApplyAll()
	f.dispatch("applied")
	f.expect("committed", "2 ok")
	purge()
	f.Advance(rpc.Timeout)
	f.r.Role = core.RoleFenced
	purge()
	f.expect("timeout, and fenced", fmt.Sprint(0, core.Unknown), fmt.Sprint(0, core.NotWritable))
}

func TestUnusedQueueIsDeleted(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{AutoDelete: true, SingleActive: true})
	f.attach(2, core.AttachAsk{Attach: core.Attach{WatchActive: true}})
	f.expect("used", "2:true")
	f.d.Detach(&core.DetachAsk{Stream: f.r.ID, Consumer: core.Consumer{Incarnation: 2, ID: 1}})
	f.expect("unused")
	f.deleted[0](0, &core.Error{Kind: core.Unknown})
	equal(t, "new consumer", f.attach(1, core.AttachAsk{}), core.Unavailable)
	equal(t, "attempts", len(f.deleted), 1)
	f.Advance(core.Second)
	f.deleted[1](0, nil)
	equal(t, "deleting", f.r.Deleting, false)
}

func TestExpiredMessageIsForwarded(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{TTLMs: 1000, ForwardTo: []byte("x")})
	f.Metadata.Add("m")
	f.r.BatchAppended(&core.Enter{Agreed: 1}, new(f.base.Add("a")), 0)
	f.expect("fresh")
	f.Marked()
	f.Advance(2 * core.Second)
	equal(t, "marked by a timer", f.Marked(), true)
	f.expect("expired")
	forwards := f.Take().Forwards
	equal(t, "dead letters", len(forwards), 1)
	equal(t, "body", string(forwards[0].Record.Value), "a")
	equal(t, "routed with current metadata", forwards[0].Sure, true)
	f.d.Forwarded(&request.ForwardDone{Stream: f.r.ID})
	f.expect("stored")
	equal(t, "dead letters after the first was stored", len(f.Take().Forwards), 0)
}

func TestFollowingQueueAdoptsStateAndDeliversAfterTheTakeover(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{})
	adopt := func() {
		state := core.QueueState{Known: 3, Unsettled: []core.OffsetRange{{From: 2, To: 2}}}
		f.d.Adopt(&core.Adoption{Stream: f.r.ID, RoleRevision: f.r.RoleRevision, State: state}, func(err error) { f.event(core.KindOf(err)) })
	}
	f.attach(2, core.AttachAsk{})
	f.base.Add("a", "b", "c")
	adopt()
	f.expect("own queue", core.NotWritable.String(), "2:a", "2:b", "2:c")
	f.settle(1, 0)
	f.r.Role = core.RoleFollowing
	f.d.Suspend(f.r)
	f.d.Suspend(f.r)
	f.base.Commit()
	f.dispatch("suspended", "settled ok", "2:notice")
	adopt()
	equal(t, "consumer", f.attach(1, core.AttachAsk{}), core.NotWritable)
	f.r.Role = core.RoleOwn
	f.dispatch("before the state is committed")
	equal(t, "consumer during the takeover", f.attach(1, core.AttachAsk{}), core.Unavailable)
	f.base.Commit()
	f.r.AnswerCommitWaits()
	f.dispatch("adopted", "ok")
	f.Advance(core.Second)
	f.attach(1, core.AttachAsk{})
	f.expect("after the takeover", "1:c again")
}

func TestPurgeWaitsUntilANewLeaderHasHandledElapsedDelays(t *testing.T) {
	const messages = 300
	f := newFixture(t, mirror, core.QueueSettings{})
	var b record.Builder
	b.Reset(core.SessionOf(99), 0, f.Loop.Now.Wall)
	for range messages {
		b.Add(&core.Record{Stamp: -1, NotBefore: f.Loop.Now.Wall + 1})
	}
	err := f.base.Propose(core.Entry{Kind: core.EntryBatch, Count: messages, Data: b.Finish()})
	equal(t, "error", err, nil)
	f.base.Commit()
	f.Advance(core.Second)
	f.r.StepDown()
	f.d.Start(f.r)
	f.r.Reregistered(2)
	f.r.Reregistered(3)
	f.d.Purge(&core.PurgeAsk{Stream: f.r.ID}, func(n int64, err error) { f.event(n, core.KindOf(err)) })
	f.d.PurgeLocal(&core.PurgeAsk{Stream: f.r.ID}, func(_ core.Purged, err error) { f.event(core.KindOf(err)) })
	f.expect("while the leader resumes", core.Unavailable.String())
	f.Advance(rpc.RetryDelay)
	f.expect("after the retry", fmt.Sprint(messages, core.OK))
}
