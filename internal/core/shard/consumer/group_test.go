package consumer_test

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/shardtest"
)

// two returns a node whose consumers 1 and 2 are registered, and have sent an acknowledgment. Consumer 1 has the
// messages 1 and 2.
func two(t *testing.T) *fixture {
	f := registered(t, core.QueueSettings{}, core.Attach{})
	f.attach(core.Attach{Consumer: 2})
	f.accept()
	f.settle(0, core.Accept)
	f.box.Flush()
	shardtest.Only[core.SettleAsk](f.Node).Reply(&core.SettleDone{})
	f.expect("first events", "attached ok", "settled ok")
	return f
}

// sent returns the number of requests of one type since the last call.
func sent[B any](f *fixture) int {
	f.box.Flush()
	return len(shardtest.Requests[B](f.Node))
}

func TestAcknowledgmentsWaitUntilAllConsumersAreRegistered(t *testing.T) {
	for name, unregister := range map[string]func(*fixture){
		"new consumer": func(f *fixture) { f.attach(core.Attach{Consumer: 3}) },
		"new consumer, after another has left": func(f *fixture) {
			f.attach(core.Attach{Consumer: 3})
			f.m.Detach(&core.DetachAsk{Stream: f.def.ID, Consumer: core.Consumer{ID: 2}}, nil)
		},
		"new epoch": func(f *fixture) {
			f.attach(core.Attach{Consumer: 3})
			f.def.Epoch++
			f.accept()
		},
	} {
		f := two(t)
		unregister(f)
		f.settle(1, core.Accept)
		equal(t, name, sent[core.SettleAsk](f), 0)
		for _, r := range shardtest.Requests[core.AttachAsk](f.Node) {
			r.Reply(&core.Attached{Epoch: f.def.Epoch})
		}
		f.box.Flush()
		equal(t, name+": epoch", shardtest.Only[core.SettleAsk](f.Node).Body.Epoch, f.def.Epoch)
	}
}

func TestStaleRouteCarriesNoRequests(t *testing.T) {
	f := two(t)
	f.Disconnect(3)
	f.lead(3)
	f.attach(core.Attach{Consumer: 3})
	f.m.Detach(&core.DetachAsk{Stream: f.def.ID, Consumer: core.Consumer{ID: 2}}, func(error) { f.event("detached") })
	f.settle(1, core.Accept)
	f.expect("events", "detached")
	equal(t, "requests", len(f.Take().Sends), 0)
	f.Peers.Connect(f.Peers.Get(3), shardtest.Process(3))
	f.attach(core.Attach{Consumer: 4})
	equal(t, "registrations after a reconnection", sent[core.AttachAsk](f), 3)
	f.box.Route(f.def.ID).Touch()
	f.box.Flush()
	shardtest.Only[core.DetachAsk](f.Node).Reply(&core.Done{})
	f.expect("events after the response")
}

func TestDetachedConsumerIsForgottenOnceItsAcknowledgmentsAreCommitted(t *testing.T) {
	f := two(t)
	f.settle(1, core.Accept)
	f.m.Detach(&core.DetachAsk{Stream: f.def.ID, Consumer: core.Consumer{ID: 1}, Graceful: true}, nil)
	for _, token := range []string{"with the consumer's", "with another's"} {
		f.box.Flush()
		shardtest.Only[core.SettleAsk](f.Node).Reply(&core.SettleDone{})
		detaches := shardtest.Requests[core.DetachAsk](f.Node)
		equal(t, "graceful detaches "+token+" acknowledgment", len(detaches) > 0 && detaches[0].Body.Graceful, token == "with the consumer's")
		f.m.Settle([]core.Settle{{Stream: f.def.ID, Consumer: 2, To: f}})
	}
	f.box.Flush()
	equal(t, "verdicts for messages that it does not have", shardtest.Only[core.SettleAsk](f.Node).Body.Settles, "[]")
}

func TestDeletionAnswersEachRequestOnce(t *testing.T) {
	f := two(t)
	f.settle(1, core.Accept)
	f.box.Flush()
	late := shardtest.Only[core.SettleAsk](f.Node)
	f.m.Ended(2, core.EndedAttachment{Consumer: 2})
	f.m.Detach(&core.DetachAsk{Stream: f.def.ID, Consumer: core.Consumer{ID: 1}}, func(error) { f.event("detached") })
	f.Loop.Out.Lends = nil
	f.box.Remove(f.def)
	f.Loop.Out.Lends = nil
	late.Reply(&core.SettleDone{})
	f.expect("events", fmt.Sprint("settled ", core.NotExist), "detached")
}

func TestResponseForAConsumerThatHasLeftIsIgnored(t *testing.T) {
	f := newFixture(t, core.QueueSettings{})
	f.attach(core.Attach{})
	f.detach()
	shardtest.Only[core.AttachAsk](f.Node).Refuse(core.Locked)
	f.expect("events", fmt.Sprint("attached ", core.Shut))
}

func TestOnlyAPrematureRegistrationIsRepeatedAtOnce(t *testing.T) {
	for name, tt := range map[string]struct {
		from           core.NodeID
		epoch          core.Epoch
		complete       bool
		requests, then int // at once, and after the first registration is refused
	}{
		"no claim":      {0, 0, true, 0, 0},
		"same leader":   {2, 1, false, 0, 1},
		"another epoch": {2, 2, true, 1, 0},
		"another node":  {3, 1, true, 1, 0},
	} {
		f := newFixture(t, core.QueueSettings{})
		f.attach(core.Attach{})
		first := shardtest.Only[core.AttachAsk](f.Node)
		complete := f.m.Reregister(tt.from, core.Lead{Stream: f.def.ID, Epoch: tt.epoch})
		requests := sent[core.AttachAsk](f)
		first.Refuse(core.Unavailable)
		equal(t, name, []any{complete, requests, sent[core.AttachAsk](f)}, []any{tt.complete, tt.requests, tt.then})
	}
}

func TestNoticeToANewLeaderWaitsForAllPrematureRegistrations(t *testing.T) {
	f := newFixture(t, core.QueueSettings{})
	f.attach(core.Attach{})
	f.attach(core.Attach{Consumer: 2})
	f.m.Reregister(2, core.Lead{Stream: f.def.ID, Epoch: 1})
	for i, r := range shardtest.Requests[core.AttachAsk](f.Node) {
		r.Reply(&core.Attached{Epoch: 1})
		equal(t, "notices", len(shardtest.Sent[*core.Held](f.Take())), i)
	}
	f.attach(core.Attach{Consumer: 3})
	f.m.Reregister(2, core.Lead{Stream: f.def.ID, Epoch: 1})
	equal(t, "complete for the next leader", f.m.Reregister(3, core.Lead{Stream: f.def.ID, Epoch: 2}), true)
}

func TestUnlimitedCreditStaysAndALeaderEndsItsConsumer(t *testing.T) {
	for credit, want := range map[int32]int32{-1: -1, 2: 0} {
		f := registered(t, core.QueueSettings{}, core.Attach{Messages: credit})
		f.lead(2)
		equal(t, "credit after three messages", f.accept().Messages, want)
		f.m.Receive(f.Peers.Get(2), &core.Lends{Ended: []core.EndedAttachment{{Consumer: 1, Kind: core.NotWritable}}})
		f.expect("events", ended(core.NotWritable))
	}
}

func TestSingleActiveConsumerEndsGracefullyOnlyIfItWasActive(t *testing.T) {
	for _, active := range []bool{true, false} {
		f := registered(t, core.QueueSettings{SingleActive: true}, core.Attach{})
		f.m.Activated(2, 1, core.Activation{Consumer: 1, Try: 1, Active: active})
		f.lead(2)
		f.accept()
		f.m.Activated(2, 2, core.Activation{Consumer: 1, Try: 2})
		detaches := shardtest.Requests[core.DetachAsk](f.Node)
		equal(t, "ended", []bool{len(detaches) == 1, len(detaches) == 1 && detaches[0].Body.Graceful}, []bool{active, active})
	}
}

// An append that the leader refuses makes the route stale for a moment, but its consumers do not register again.
func TestCreditReachesTheLeaderWhileTheRouteRetries(t *testing.T) {
	f := registered(t, core.QueueSettings{}, core.Attach{Messages: 3})
	f.box.Route(f.def.ID).Retry(false)
	f.m.Credit(&core.Credit{Stream: f.def.ID, Consumer: 1, Messages: 4, Bytes: 30})
	f.Advance(rpc.RetryDelay)
	equal(t, "registrations", sent[core.AttachAsk](f), 0)
	equal(t, "credits", sent[core.CreditAsk](f), 1)
}

func TestRequestForMessagesFollowsEarlierAcknowledgments(t *testing.T) {
	for name, finish := range map[string]func(*fixture){
		"registered": func(f *fixture) { f.accept() },
		"refused": func(f *fixture) {
			shardtest.Only[core.AttachAsk](f.Node).Refuse(core.Locked)
		},
		"canceled": func(f *fixture) {
			f.m.Detach(&core.DetachAsk{Stream: f.def.ID, Consumer: core.Consumer{ID: 3}}, nil)
		},
	} {
		f := two(t)
		f.attach(core.Attach{Consumer: 3}) // which holds back the acknowledgments
		f.settle(1, core.Return)
		f.m.Credit(&core.Credit{Stream: f.def.ID, Consumer: 2, Messages: 1, Drain: true})
		equal(t, name+": early credits", sent[core.CreditAsk](f), 0)
		finish(f)
		equal(t, name+": acknowledgments", sent[core.SettleAsk](f), 1)
		equal(t, name+": credits", sent[core.CreditAsk](f), 1)
	}
}
