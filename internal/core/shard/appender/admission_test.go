package appender_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/stream"
)

// transactional returns the first batch of a producer's transaction.
func transactional(producer int64, sequence int32) []byte {
	batch := shardtest.Batch(-1, 0, 1, "m")
	record.SetProducer(batch, producer, 0, sequence, true)
	return batch
}

// refusal appends a batch that needs no commit, and returns its error.
func (f *fixture) refusal(batch []byte, txn *core.TxnAppend) (kind core.Kind, detail string) {
	f.a.Submit(&core.Append{Stream: f.r.ID, To: f, Ack: core.AckNone, Batch: batch, Txn: txn})
	answer := f.Take().Answers[0]
	f.last = answer.Appended
	if answer.Err == nil {
		return core.OK, ""
	}
	return core.KindOf(answer.Err), core.AsError("", answer.Err).Detail
}

func TestTransactionMustBeginAndEndBeforeOtherBatches(t *testing.T) {
	f := newFixture(t, mirror)
	kind, _ := f.refusal(transactional(7, 0), &core.TxnAppend{})
	equal(t, "before it has begun", kind, core.NotBegun)
	equal(t, "epoch in the refusal", f.last.Epoch, 1)
	kind, _ = f.refusal(transactional(7, 0), &core.TxnAppend{Begin: true, Marker: f.last.Base})
	equal(t, "first batch", kind, core.OK)
	kind, detail := f.refusal(shardtest.Batch(7, 1, 1, "m"), nil)
	equal(t, "outside the transaction", kind, core.Conflict)
	equal(t, "reason", detail, "the producer has an open transaction")
	f.LowOnSpace(2)
	f.Peers.SetLowOnSpace(true)
	kind, _ = f.refusal(shardtest.Batch(-1, 0, 1, "m"), nil)
	equal(t, "message on full disks", kind, core.Full)
	kind, _ = f.refusal(record.NewMarker(record.Commit, 7, 0, 0, 1), nil)
	equal(t, "marker on full disks", kind, core.OK)
	last := f.r.Log.Tail().Last()
	f.a.Track(&core.TrackRequest{Stream: f.r.ID, Update: core.Tracking{Offsets: []core.Tracked{{Name: "c", Value: 5}}}}, nil)
	equal(t, "stored offset on full disks", f.r.Log.Tail().Last(), last+1)
	kind, _ = newFixture(t, limited).refusal(transactional(7, 0), nil)
	equal(t, "queue", kind, core.Invalid)
}

func TestNamedProducerMustContinueAtItsHighestID(t *testing.T) {
	f := newFixture(t, mirror)
	for i, want := range []string{"", "the named producer has another highest ID"} {
		var b record.Builder
		b.Reset(session, int32(i), 1)
		b.AddAll(make([]core.Record, 1), &core.NamedBatch{Producer: "p", Last: 5})
		_, detail := f.refusal(b.Finish(), nil)
		equal(t, "error", detail, want)
	}
}

func TestProducerZeroIsAClientLikeAnyOther(t *testing.T) {
	f := newFixture(t, mirror)
	add := func(sequence int32) {
		batch := shardtest.Batch(-1, 0, 1, "m")
		record.SetProducer(batch, 0, 0, sequence, false)
		f.a.Submit(&core.Append{Stream: f.r.ID, To: f, Batch: batch})
	}
	add(0)
	f.r.SetTransfer(&local.Transfer{})
	add(4)
	f.LoseLease()
	add(0)
	f.expect("gap during a transfer, and duplicate without a lease", core.Unavailable, core.Unknown)
}

func TestOnlyAGapOutsideATransactionIsAcceptedAfterATakeover(t *testing.T) {
	f := newFixture(t, mirror)
	f.submit(7, 0, core.Append{Ack: core.AckNone})
	f.expect("before", 0)
	_ = f.r.Propose(stream.RoleEntry{Role: core.RoleOwn, Takeover: true}.Entry())
	gap, _ := f.refusal(transactional(7, 9), nil)
	next, _ := f.refusal(shardtest.Batch(7, 2, 1, "m"), nil)
	equal(t, "transactional gap, and next batch", []core.Kind{gap, next}, []core.Kind{core.OutOfOrder, core.OK})
}

func TestOnlyAnOutboxBatchOfAQueueGetsTheLeadersTime(t *testing.T) {
	f := newFixture(t, mirror)
	f.refusal(shardtest.Batch(session, 0, 1, "m"), nil)
	equal(t, "log", f.last.Stamp, 1)
	f = newFixture(t, limited)
	f.refusal(shardtest.Batch(-1, 0, 1, "m"), nil)
	equal(t, "client", f.last.Stamp, 1)
	compressed := shardtest.Batch(session, 0, 1, "m")
	compressed[22] |= 1
	f.a.AppendLocal(&core.Enter{Stream: f.r.ID, Ack: core.AckNone, After: -1, Batch: compressed}, f, 1, false)
	equal(t, "timestamp of an unreadable batch", f.last.Stamp, 1)
	equal(t, "log", f.Logged(), []string{"failed to adjust batch timestamps"})
}

func TestCopiedBatchLosesItsSessionAndWaitsForItsCommit(t *testing.T) {
	f := newFixture(t, mirror)
	f.r.Role = core.RoleFollowing
	f.submit(session, 0, core.Append{Copied: &core.Copied{RoleRevision: f.r.RoleRevision, SourceEpoch: 5}})
	f.expect("uncommitted")
	f.base.Commit()
	f.expect("committed", 0)
	h, _ := record.Parse(f.r.Log.Tail().Entry(f.r.Applied).Data)
	equal(t, "entries, with one for the source's epoch", f.r.Applied, 2)
	equal(t, "producer is a session", h.Producer < -1, false)
}

func TestOutboxDoesNotWaitBehindParkedBatches(t *testing.T) {
	f := newFixture(t, core.Definition{Policy: core.Majority(3)})
	f.base.Log.Refusal, f.base.Log.State.Leads = &core.Error{Kind: core.NoLeader}, false
	f.submit(-1, 0, core.Append{})
	f.gathered(0, core.AckNone)
	f.expect("results", core.NoLeader)
}

func TestTrackingQuerySucceedsOnAFullDisk(t *testing.T) {
	f := newFixture(t, mirror)
	done := func(_ core.Tracking, err error) { f.Appended(0, core.Appended{}, err) }
	f.base.FillDisk()
	f.a.TrackLocal(&core.TrackRequest{Stream: f.r.ID, All: true}, done)
	f.expect("query on a full disk", 0)
}
