package consumer_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/consumer"
	"trine/internal/core/shard/outbox"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/shardtest"
)

var equal = shardtest.Equal

// fixture is a node with one queue. It implements core.ActiveHolder, core.Settler and consumer.Leader.
type fixture struct {
	*shardtest.Node
	box    outbox.Outbox
	m      consumer.Manager
	def    *core.Stream
	events []string
}

func (f *fixture) event(a ...any) { f.events = append(f.events, strings.TrimSpace(fmt.Sprintln(a...))) }

func (f *fixture) Lent(all []core.Lend) {
	for _, l := range all {
		f.event("message", l.Offset)
	}
}

func (f *fixture) Drained(core.ConsumerID, int64)           { f.event("drained") }
func (f *fixture) Ended(_ core.ConsumerID, err error)       { f.event("ended", core.KindOf(err)) }
func (f *fixture) Activated(_ core.ConsumerID, active bool) { f.event("active", active) }
func (f *fixture) Settled(_ uint64, err error)              { f.event("settled", core.KindOf(err)) }
func (f *fixture) Credit(m *core.CreditAsk)                 { f.event("local credit", m.Drain) }
func (f *fixture) Detach(*core.DetachAsk) *core.Error       { f.event("local detach"); return nil }

func (f *fixture) Attach(*core.AttachAsk, core.NodeID) (core.Attached, *core.Error) {
	f.event("local attach")
	return core.Attached{Epoch: f.def.Epoch}, nil
}

func (f *fixture) Settle(_ *core.SettleAsk, _ core.Incarnation, done func(*core.Error)) {
	f.event("local settle")
	done(nil)
}

func newFixture(t *testing.T, settings core.QueueSettings) *fixture {
	f := &fixture{Node: shardtest.NewNode(t, 3)}
	ownsAll := func(core.StreamID) bool { return true }
	f.box, f.m = outbox.New(f.Env, &f.box, ownsAll, nil, f.m.ForRoute), consumer.New(f.Env, &f.box, f)
	settings.TTLMs, settings.DeliveryLimit = -1, -1
	f.def = f.Define(core.Definition{Policy: core.Mirror(2, core.FlushEach), Queue: &settings}, 2, 3)
	return f
}

// attach adds a consumer, by default number 1.
func (f *fixture) attach(a core.Attach) {
	a.Stream, a.Consumer = cmp.Or(a.Stream, f.def.ID), cmp.Or(a.Consumer, 1)
	f.m.Attach(&a, f, func(err error) { f.event("attached", core.KindOf(err)) })
}

// accept accepts the one pending registration, and returns it.
func (f *fixture) accept() *core.AttachAsk {
	f.T.Helper()
	r := shardtest.Only[core.AttachAsk](f.Node)
	r.Reply(&core.Attached{Epoch: f.def.Epoch, Rank: 7})
	f.box.Flush()
	return r.Body
}

// registered returns a node whose consumer 1 is registered with node 2, and has the messages 0 to 2.
func registered(t *testing.T, settings core.QueueSettings, a core.Attach) *fixture {
	f := newFixture(t, settings)
	f.attach(a)
	equal(t, "new", f.accept().New, true)
	f.deliver(2, 1, 1, 0, 1, 2)
	f.expect("first events", "attached ok", "message 0", "message 1", "message 2")
	return f
}

func (f *fixture) deliver(from core.NodeID, epoch core.Epoch, attempt uint32, offsets ...core.Offset) {
	m := &core.Lends{Stream: f.def.ID, Epoch: epoch}
	for _, o := range offsets {
		m.Lends = append(m.Lends, core.Lend{Consumer: 1, Offset: o, Try: attempt, Record: core.Record{Value: make([]byte, 10)}})
	}
	f.m.Receive(f.Peers.Get(from), m)
}

func (f *fixture) settle(o core.Offset, outcome core.Outcome) {
	f.m.Settle([]core.Settle{{Stream: f.def.ID, Consumer: 1, Verdicts: []core.Verdict{{From: o, To: o, Outcome: outcome}}, To: f}})
}

func (f *fixture) detach() {
	f.m.Detach(&core.DetachAsk{Stream: f.def.ID, Consumer: core.Consumer{ID: 1}}, func(error) { f.event("detached") })
}

func (f *fixture) lead(leader core.NodeID) {
	f.def.Leader, f.def.Epoch = leader, f.def.Epoch+1
	f.box.LeaderChanged(f.def)
	f.box.Flush()
}

// expect makes the callbacks and checks them. It keeps the requests that have not been taken.
func (f *fixture) expect(when string, want ...string) {
	f.T.Helper()
	f.box.Flush()
	sends := f.Answer().Sends
	equal(f.T, when, f.events, want)
	f.events, f.Loop.Out.Sends = nil, sends
}

func ended(kind core.Kind) string { return fmt.Sprint("ended ", kind) }

func TestNewLeaderLearnsWhichMessagesAreUnacknowledged(t *testing.T) {
	f := registered(t, core.QueueSettings{}, core.Attach{Messages: 10, Bytes: 100})
	f.settle(0, core.Accept)
	f.settle(1, core.Release)
	f.box.Flush()
	late := shardtest.Only[core.SettleAsk](f.Node)
	f.lead(3)
	equal(t, "acknowledgments before the registration", len(shardtest.Requests[core.SettleAsk](f.Node)), 0)
	a := f.accept()
	equal(t, "registration", fmt.Sprint(a.Held, a.New, a.Try, a.Messages, a.Bytes), "[{0 0} {2 2}] false 2 7 70")
	r := shardtest.Only[core.SettleAsk](f.Node)
	equal(t, "resent", fmt.Sprint(r.To, r.Body.Seq, r.Body.Known, len(r.Body.Settles[0].Verdicts), len(r.Body.Settles[1].Verdicts)), "3 1 0 1 0")
	r.Reply(&core.SettleDone{})
	late.Refuse(core.Unknown)
	f.expect("results", "settled ok", "settled ok")
	f.settle(2, core.Accept)
	f.box.Flush()
	r = shardtest.Only[core.SettleAsk](f.Node)
	equal(t, "next sequence", fmt.Sprint(r.Body.Seq, r.Body.Known), "2 1")
	r.Refuse(core.Unavailable)
	f.Advance(rpc.RetryDelay)
	equal(t, "registered again after a refusal", f.accept().Held, "[{2 2}]")
}

func TestOutdatedDeliveriesAreDiscarded(t *testing.T) {
	f := registered(t, core.QueueSettings{}, core.Attach{Renew: true, Messages: 5})
	f.lead(2)
	equal(t, "renewed credit", f.accept().Messages, 5)
	f.deliver(3, 2, 2, 3)
	f.deliver(2, 1, 2, 4)
	f.deliver(2, 2, 1, 5)
	f.deliver(2, 2, 2, 2, 6)
	f.m.Deliver(2, 99, 2, core.Lend{Consumer: 1, Try: 2, Offset: 7})
	f.expect("only the new message of the current registration", "message 6")
	f.LoseLease()
	f.deliver(2, 2, 2, 8)
	f.RenewLease()
	f.box.LeaseRenewed()
	f.Advance(2 * core.Second)
	equal(t, "registration with a new lease", f.accept().Held, "[{0 2} {6 6}]")
	f.Peers.CheckSilence(f.Peers.Get(2))
	f.deliver(2, 2, 3, 9)
	f.expect("without a lease, or from a silent leader")
}

func TestNodeAcknowledgesForAConsumerThatDoesNot(t *testing.T) {
	f := registered(t, core.QueueSettings{}, core.Attach{Settled: true})
	f.deliver(2, 1, 1, 3, 5, 6)
	f.box.Flush()
	var got []core.OffsetRange
	for _, r := range shardtest.Requests[core.SettleAsk](f.Node) {
		for _, v := range r.Body.Settles[0].Verdicts {
			got = append(got, core.OffsetRange{From: v.From, To: v.To})
		}
	}
	equal(t, "accepted", got, "[{0 2} {3 3} {5 6}]")
	f.lead(3)
	equal(t, "the leader waits for acknowledgments", f.accept().Settled, false)
}

func TestRegistrationIsRetriedOrRefused(t *testing.T) {
	f := newFixture(t, core.QueueSettings{})
	f.def.Epoch = 5
	f.attach(core.Attach{Stream: 99})
	f.attach(core.Attach{})
	shardtest.Only[core.AttachAsk](f.Node).Reply(&core.Attached{Epoch: 4})
	f.Advance(rpc.RetryDelay)
	shardtest.Only[core.AttachAsk](f.Node).Refuse(core.Locked)
	f.settle(0, core.Accept)
	f.detach()
	f.expect("events", fmt.Sprint("attached ", core.NotExist), fmt.Sprint("attached ", core.Locked), fmt.Sprint("settled ", core.NotExist), "detached")
	f.attach(core.Attach{})
	f.accept()
	f.attach(core.Attach{Consumer: 2})
	shardtest.Only[core.AttachAsk](f.Node).Reply(&core.Attached{Epoch: 6})
	equal(t, "registered again in a newer epoch", shardtest.Only[core.AttachAsk](f.Node).Body.Consumer, 1)
}

func TestCreditIsSentOrIncludedInTheNextRegistration(t *testing.T) {
	f := registered(t, core.QueueSettings{}, core.Attach{Messages: 3})
	credit := func(c core.Credit) int {
		c.Consumer = 1
		f.m.Credit(&c)
		return len(shardtest.Requests[core.CreditAsk](f.Node))
	}
	equal(t, "sent", credit(core.Credit{Messages: 4, Bytes: 1 << 30, Drain: true}), 1)
	f.Disconnect(3)
	f.lead(3)
	equal(t, "without a leader", credit(core.Credit{Messages: 1, Pause: true}), 0)
	f.lead(2)
	a := f.accept()
	equal(t, "registration", fmt.Sprint(a.Messages, a.Bytes, a.Paused, shardtest.Only[core.CreditAsk](f.Node).Body.Drain), fmt.Sprint(5, 1<<20, true, true))
	for _, attempt := range []uint32{1, 2} {
		f.m.Drained(3, core.DrainedCredit{Consumer: 1, Try: attempt})
		f.m.Receive(f.Peers.Get(2), &core.Lends{Drained: []core.DrainedCredit{{Consumer: 1, Try: attempt}}})
	}
	f.expect("drained once", "drained")
	f.lead(2)
	equal(t, "credit and drains afterward", fmt.Sprint(f.accept().Messages, len(f.Take().Sends)), "0 0")
	credit(core.Credit{Messages: 1, Resume: true, Stop: true})
	f.lead(2)
	a = f.accept()
	equal(t, "stopped", fmt.Sprint(a.Messages, a.Aside, a.Paused), "0 true false")
}

func TestDetachFollowsTheConsumersAcknowledgments(t *testing.T) {
	f := registered(t, core.QueueSettings{}, core.Attach{Exclusive: true})
	f.lead(3)
	f.settle(0, core.Accept)
	f.detach()
	equal(t, "detaches before the acknowledgment is sent", len(shardtest.Requests[core.DetachAsk](f.Node)), 0)
	f.accept()
	f.deliver(3, 2, 2, 5)
	f.Take()
	f.lead(2)
	a := f.accept()
	equal(t, "registration of the detached consumer", fmt.Sprint(a.Held, a.Exclusive, a.Aside), "[{0 0}] false true")
	shardtest.Only[core.DetachAsk](f.Node).Reply(&core.Done{})
	shardtest.Only[core.SettleAsk](f.Node).Reply(&core.SettleDone{})
	f.expect("events", "detached", "settled ok")
	shardtest.Only[core.DetachAsk](f.Node).Refuse(core.Unknown)
	f.Advance(rpc.RetryDelay)
	f.box.Flush()
	shardtest.Only[core.DetachAsk](f.Node).Reply(&core.Done{})
	f.lead(3)
	equal(t, "further requests", len(f.Take().Sends), 0)
}

func TestCanceledConsumerDoesNotWaitForALeader(t *testing.T) {
	f := newFixture(t, core.QueueSettings{})
	f.Disconnect(2)
	f.attach(core.Attach{})
	f.detach()
	f.expect("events", fmt.Sprint("attached ", core.Shut), "detached")
	f.Peers.Connect(f.Peers.Get(2), shardtest.Process(2))
	f.box.Tick()
	f.box.Flush()
	shardtest.Only[core.DetachAsk](f.Node)
}

func TestReplacedSingleActiveConsumerEndsIfItHasMessages(t *testing.T) {
	for _, busy := range []bool{true, false} {
		f := registered(t, core.QueueSettings{SingleActive: true}, core.Attach{WatchActive: true})
		activate := func(attempt uint32, active bool) {
			f.m.Receive(f.Peers.Get(2), &core.Lends{Epoch: f.def.Epoch, Active: []core.Activation{{Consumer: 1, Try: attempt, Active: active}}})
		}
		for _, active := range []bool{true, true, false, true} {
			activate(1, active)
		}
		f.expect("changes", "active true", "active false", "active true")
		for o := range core.Offset(map[bool]int{false: 3}[busy]) {
			f.m.Settle([]core.Settle{{Stream: f.def.ID, Consumer: 1, Verdicts: []core.Verdict{{From: o, To: o, Outcome: core.Accept}}}})
		}
		f.lead(2)
		a := f.accept()
		equal(t, "rank and status", fmt.Sprint(a.Rank, a.WasActive), "7 true")
		activate(2, false)
		f.expect("replaced", map[bool]string{true: ended(core.Locked), false: "active false"}[busy])
		equal(t, "detaches", len(shardtest.Requests[core.DetachAsk](f.Node)) == 1, busy)
	}
}

func TestLeaderIsNotifiedOnceItsPrematureRegistrationsAreAnswered(t *testing.T) {
	f := registered(t, core.QueueSettings{}, core.Attach{})
	lead := core.Lead{Stream: f.def.ID, Epoch: 2}
	equal(t, "complete", []bool{f.m.Reregister(3, core.Lead{Stream: 99}), f.m.Reregister(3, core.Lead{Stream: f.def.ID}), f.m.Reregister(3, lead)}, "[true true true]")
	premature := shardtest.Only[core.AttachAsk](f.Node)
	equal(t, "complete with a registration in flight", f.m.Reregister(3, lead), false)
	premature.Refuse(core.Unavailable)
	turn := f.Take()
	equal(t, "registration and notice", fmt.Sprintf("%T %T", turn.Sends[0].Msg, turn.Sends[1].Msg), "*core.Request *core.Held")
	f.lead(2)
	f.accept()
	equal(t, "further notices", len(f.Take().Sends), 0)
}

func TestLocalLeaderIsCalledDirectly(t *testing.T) {
	f := registered(t, core.QueueSettings{}, core.Attach{})
	f.m.Credit(&core.Credit{Consumer: 1, Drain: true})
	f.Take()
	f.lead(1)
	f.m.LeaderReady(f.def.ID)
	f.settle(0, core.Accept)
	f.box.Flush()
	f.m.Ended(2, core.EndedAttachment{Consumer: 1})
	f.m.Ended(1, core.EndedAttachment{Consumer: 1, Kind: core.Shut})
	f.expect("events", "local attach", "local credit true", "local attach", "local credit true", "local settle", "local detach", "settled ok", ended(core.Shut))
}

func TestOutcomesReachTheLeaderUnchanged(t *testing.T) {
	f := registered(t, core.QueueSettings{}, core.Attach{})
	f.settle(0, core.Requeue)
	f.settle(1, core.RejectFailed)
	f.box.Flush()
	s := shardtest.Only[core.SettleAsk](f.Node).Body.Settles
	equal(t, "outcomes", []core.Outcome{s[0].Verdicts[0].Outcome, s[1].Verdicts[0].Outcome}, []core.Outcome{core.Requeue, core.RejectFailed})
}

func TestConsumerLearnsWhyItsQueueWasDeleted(t *testing.T) {
	for _, tt := range []struct {
		settings core.QueueSettings
		fenced   bool
		want     core.Kind
	}{{core.QueueSettings{}, true, core.NotExist}, {core.QueueSettings{AutoDelete: true}, false, core.NotExist},
		{core.QueueSettings{AutoDelete: true}, true, core.Fenced}, {core.QueueSettings{IdleMs: 1}, true, core.Fenced}} {
		f := registered(t, tt.settings, core.Attach{})
		f.settle(0, core.Accept)
		f.Meta.Node(1).Alive = !tt.fenced
		f.box.Remove(f.def)
		f.expect("events", fmt.Sprint("settled ", core.NotExist), ended(tt.want))
	}
}

func TestDeliveriesOfOneStepShareACallback(t *testing.T) {
	f := registered(t, core.QueueSettings{}, core.Attach{})
	f.deliver(2, 1, 1, 3, 4)
	f.m.Drained(2, core.DrainedCredit{Consumer: 1})
	f.deliver(2, 1, 1, 5)
	equal(t, "callbacks", len(f.Loop.Out.Lends), 3)
	f.expect("order", "message 3", "message 4", "drained", "message 5")
}

func TestOnlyTheCurrentRegistrationIsDrained(t *testing.T) {
	f := registered(t, core.QueueSettings{}, core.Attach{})
	f.m.Drained(2, core.DrainedCredit{Consumer: 9})
	f.m.Drained(3, core.DrainedCredit{Consumer: 1})
	f.m.Drained(2, core.DrainedCredit{Consumer: 1, Try: 2})
	f.expect("outdated")
	f.m.Drained(2, core.DrainedCredit{Consumer: 1, Try: 1})
	f.expect("current", "drained")
}

func TestRouteIsBusyWithConsumersOrRequests(t *testing.T) {
	f := registered(t, core.QueueSettings{}, core.Attach{})
	busy := func() string { return fmt.Sprint(f.box.Route(f.def.ID).Consumers.Busy()) }
	equal(t, "registered", busy(), "false true")
	f.detach()
	equal(t, "detaching", busy(), "true false")
	shardtest.Only[core.DetachAsk](f.Node).Reply(nil)
	equal(t, "detached", busy(), "false false")
}

func TestOnlyTheFirstRegistrationIsNew(t *testing.T) {
	f := newFixture(t, core.QueueSettings{})
	f.attach(core.Attach{})
	first := f.accept()
	f.lead(2)
	equal(t, "new, watches, and new again", fmt.Sprint(first.New, first.WatchActive, f.accept().New), "true false false")
}

func TestLateResponseToAnEarlierRegistrationIsIgnored(t *testing.T) {
	f := newFixture(t, core.QueueSettings{})
	f.attach(core.Attach{})
	first := shardtest.Only[core.AttachAsk](f.Node)
	f.lead(2)
	first.Refuse(core.Locked)
	f.expect("earlier registration")
	f.accept()
	f.expect("current registration", "attached ok")
}
