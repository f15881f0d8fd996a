package delivery_test

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/queue"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
	"trine/internal/core/shard/shardtest"
)

// sent lets the queue decide, and returns the node, the deliveries and the activations of each message.
func (f *fixture) sent() (messages []string) {
	for range 3 {
		f.d.Dispatch(f.r)
		f.base.Commit()
	}
	f.d.Flush()
	for _, s := range f.Take().Sends {
		m := s.Msg.(*core.Lends)
		messages = append(messages, fmt.Sprint(s.To, ":", len(m.Lends), "+", len(m.Active)))
	}
	return messages
}

func TestDeliveriesForOneNodeShareAMessageUpToItsLimit(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{})
	f.attach(2, core.AttachAsk{Attach: core.Attach{Messages: 3}})
	f.base.Add("a", "b")
	equal(t, "small messages", f.sent(), "[2:2+0]")
	f.attach(3, core.AttachAsk{Attach: core.Attach{Messages: 1}})
	f.base.Add("c", "d")
	equal(t, "two nodes", slices.Sorted(slices.Values(f.sent())), "[2:1+0 3:1+0]")
	f.d.Credit(&core.CreditAsk{Credit: core.Credit{Stream: f.r.ID, Consumer: 1, Messages: 3}, Incarnation: 2})
	large := string(make([]byte, core.PeerPayloadBytesMax/2))
	f.base.Add(large, large, "e")
	equal(t, "large messages", f.sent(), "[2:1+0 2:2+0]")
}

func TestActivationDoesNotOvertakeDeliveries(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{SingleActive: true})
	f.attach(2, core.AttachAsk{Attach: core.Attach{WatchActive: true}})
	f.base.Add("a")
	for range 3 {
		f.d.Dispatch(f.r)
		f.base.Commit()
	}
	f.d.Detach(&core.DetachAsk{Stream: f.r.ID, Consumer: core.Consumer{Incarnation: 2, ID: 1}})
	f.attach(2, core.AttachAsk{Attach: core.Attach{WatchActive: true}})
	equal(t, "messages", f.sent(), "[2:1+1 2:1+1]")
}

func TestOnlyRemoteDeliveriesCountAsRemoteConsumers(t *testing.T) {
	f := newFixture(t, single, core.QueueSettings{})
	f.attach(1, core.AttachAsk{})
	f.base.Add("a")
	f.d.Dispatch(f.r)
	f.base.ApplyAll()
	f.dispatch("before the reservation is flushed")
	f.d.Credit(&core.CreditAsk{Credit: core.Credit{Stream: f.r.ID, Consumer: 1, Drain: true}, Incarnation: 1})
	f.attach(2, core.AttachAsk{})
	f.d.Credit(&core.CreditAsk{Credit: core.Credit{Stream: f.r.ID, Consumer: 1, Drain: true}, Incarnation: 2})
	f.dispatch("notices wait behind the delivery")
	equal(t, "remote consumers", f.r.HasRemoteConsumers(), false)
	f.expect("flushed", "1:a", "1:drained", "2:notice")
	f.r.Shrink()
	equal(t, "in use", f.r.InUse(), true)
}

func TestResultOfADeadLetterMarksOnlyAReadyLeader(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{TTLMs: 1000, ForwardTo: []byte("x")})
	f.base.Add("a")
	f.Advance(2 * core.Second)
	f.expect("expired")
	equal(t, "routed with unknown metadata", f.Take().Forwards[0].Sure, false)
	f.r.BatchAppended(&core.Enter{Agreed: 5}, new(f.base.Add("a")), 0)
	f.Advance(2 * core.Second)
	f.expect("expired")
	turn := f.Take()
	equal(t, "routed with metadata that the node lacks", turn.Forwards[0].Sure, false)
	equal(t, "warnings", len(turn.Log), 0)
	f.Marked()
	f.d.Forwarded(&request.ForwardDone{Stream: 99})
	f.d.Forwarded(&request.ForwardDone{Stream: f.r.ID})
	equal(t, "marked by the result", f.Marked(), true)
	f.r.Ready = false
	f.d.Forwarded(&request.ForwardDone{Stream: f.r.ID})
	f.d.Release(2, (*queue.Queue).DetachNode)
	equal(t, "marked before it is ready", f.Marked(), false)
}

func TestQueueWithoutAutoDeleteOutlivesItsConsumers(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{})
	f.attach(2, core.AttachAsk{})
	f.expect("used")
	f.d.Detach(&core.DetachAsk{Stream: f.r.ID, Consumer: core.Consumer{Incarnation: 2, ID: 1}})
	f.expect("unused")
	equal(t, "deletions", len(f.deleted), 0)
}

func TestBatchResentBeforeTheLeaderIsReadyIsFlagged(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{})
	f.r.StepDown()
	f.d.Suspend(f.r)
	f.r.Shrink()
	equal(t, "remote consumers", f.r.HasRemoteConsumers(), false)
	f.r.Epoch = 2
	f.r.BatchAppended(&core.Enter{Tried: 1}, new(f.base.Add("a")), 0)
	f.r.BatchAppended(&core.Enter{}, new(f.base.Add("b")), 0)
	f.d.Start(f.r)
	f.Advance(core.Second)
	f.attach(1, core.AttachAsk{})
	f.expect("deliveries", "1:a again", "1:b")
}

func TestLeaderOfAFencedQueueStartsSuspended(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{})
	f.r.StepDown()
	f.r.Role = core.RoleFenced
	f.d.Start(f.r)
	f.r.Role = core.RoleOwn
	equal(t, "consumer before the queue has resumed", f.attach(1, core.AttachAsk{}), core.Unavailable)
}

func TestRequestsGoToTheLeaderOnAnotherNode(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{})
	id := f.Define(core.Definition{Policy: mirror, Queue: f.r.Def.Queue}, 2, 3).ID
	f.d.Inspect(&core.InspectAsk{Stream: id}, nil)
	f.d.Purge(&core.PurgeAsk{Stream: id}, nil)
	f.d.Adopt(&core.Adoption{Stream: id}, nil)
	equal(t, "requests", len(shardtest.Sent[*core.Request](f.Take())), 3)
}

func TestRestoreNeedsAnOwnedQueue(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{})
	adopt := func(restore bool) (kind core.Kind) {
		kind = core.Shut
		f.d.Adopt(&core.Adoption{Stream: f.r.ID, Restore: restore}, func(err error) { kind = core.KindOf(err) })
		return kind
	}
	equal(t, "not owned", []core.Kind{adopt(false), adopt(true)}, []core.Kind{core.NotWritable, core.NotWritable})
	f.r.Def.Owner.Node = 1
	equal(t, "owned", []core.Kind{adopt(false), adopt(true)}, []core.Kind{core.NotWritable, core.OK})
	f.r.Sealing = true
	f.d.Adopt(&core.Adoption{Stream: f.r.ID, Restore: true}, func(err error) { f.event(core.KindOf(err)) })
	f.d.AdoptLocal(&core.Adoption{Stream: f.r.ID, Restore: true}, func(err *core.Error) { f.event(core.KindOf(err.OrNil())) })
	equal(t, "during a mode change", f.events, []core.Kind{core.Unavailable})
	f.r.Sealing = false
	_ = f.r.Propose(core.Entry{Kind: core.EntryCleaned}) // a request that changes nothing does not wait for this
	f.Advance(core.Second)
	equal(t, "retried afterward", f.events[1:], []core.Kind{core.OK})
}

func TestFirstLeaderAdmitsNewConsumersAtOnce(t *testing.T) {
	f := newLeader(t, mirror, core.QueueSettings{})
	f.r.Epoch = 1
	equal(t, "new consumer", f.attach(1, core.AttachAsk{New: true}), core.OK)
}

func TestAutoDeleteQueueWaitsAMinuteForTheConsumersOfAFailedLeader(t *testing.T) {
	for previous, want := range map[core.NodeID]string{0: "[0 0]", 2: "[0 0]", 3: "[0 1]"} {
		f := newFixture(t, mirror, core.QueueSettings{AutoDelete: true})
		f.attach(2, core.AttachAsk{})
		f.expect("used")
		f.r.StepDown()
		f.r.Following(previous)
		f.Fail(3)
		f.r.Epoch++
		f.d.Start(f.r)
		var deletions []int
		for _, pause := range []core.Time{core.Minute - 1, 1} {
			f.Advance(pause)
			f.expect("without consumers")
			deletions = append(deletions, len(f.deleted))
		}
		equal(t, fmt.Sprint("deletions after the leader on node ", previous), deletions, want)
	}
}

func TestFailedDeletionIsNotRetriedOnceTheQueueIsFenced(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{IdleMs: 1000})
	f.expect("new")
	f.Advance(2 * core.Second)
	f.expect("idle")
	f.deleted[0](0, &core.Error{Kind: core.Unknown})
	f.r.Role = core.RoleFenced
	f.Advance(core.Second)
	equal(t, "attempts", len(f.deleted), 1)
	equal(t, "deleting", f.r.Deleting, false)
}

func TestDiscardedAnnotationsAreLoggedOncePerMinute(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{QueueOptions: core.QueueOptions{TrackReturns: true}})
	f.attach(2, core.AttachAsk{})
	f.base.Add("a")
	f.sent()
	tooLarge := core.Verdict{Outcome: core.Requeue, Modify: &core.Modification{Annotations: make([]byte, core.AnnotationsMax+1)}}
	var warnings []int
	for i, pause := range []core.Time{0, core.Minute - 1, 1} {
		f.Advance(pause)
		f.d.Settle(&core.SettleAsk{Stream: f.r.ID, Epoch: f.r.Epoch, Session: session, Seq: int64(i + 1),
			Settles: []core.Settle{{Consumer: 1, Verdicts: []core.Verdict{tooLarge}}}}, 2, func(*core.Error) {})
		f.d.Dispatch(f.r)
		warnings = append(warnings, len(f.Logged()))
		f.sent()
	}
	equal(t, "warnings", warnings, "[1 0 1]")
}

func TestOneLoadFetchesTheRecordsOfAllWaitingDeliveries(t *testing.T) {
	const batches, size = 6, 40
	f := newFixture(t, mirror, core.QueueSettings{Priorities: 1})
	stored := make([]core.Entry, batches)
	for i := range stored {
		var b record.Builder
		b.Reset(session, int32(i*size), 1)
		b.For(f.r.Def.Queue)
		for o := range size {
			b.Add(&core.Record{Stamp: -1, Priority: uint8(o % 2)})
		}
		stored[i] = core.Entry{Kind: core.EntryBatch, Count: size, Data: b.Finish()}
	}
	_ = f.r.Propose(stored...)
	f.base.Commit()
	f.base.DropTail()
	f.attach(1, core.AttachAsk{Attach: core.Attach{Messages: batches * size}})
	f.expect("while loading")
	for i := range stored { // for the higher priority
		load := f.Take().Loads[0]
		*load.Positions = []int64{0}
		f.Loop.Loaded(load.ID, stored[i:i+1], nil)
		f.d.Dispatch(f.r)
	}
	equal(t, "deliveries", len(f.events), batches*size/2)
	equal(t, "records of all but the last batch, which is in memory", len(f.Take().Loads[0].Records), (batches-1)*size/2)
}

func TestProgressOfDeadLettersIsAdopted(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{ForwardTo: []byte("x"), ForwardRetry: true})
	f.base.Add("a")
	f.r.Role = core.RoleFollowing
	f.d.Suspend(f.r)
	f.base.Commit()
	state := core.QueueState{Known: 1, Unsettled: make([]core.OffsetRange, 1), GivenUp: []core.CountedRange{{Count: 1}},
		Progress: []core.ForwardProgress{{Progress: []byte{1}}}}
	f.d.Adopt(&core.Adoption{Stream: f.r.ID, RoleRevision: f.r.RoleRevision, State: state}, func(error) {})
	f.base.Commit()
	equal(t, "progress", len(f.r.Queue.State().Progress), 1)
}
