package appender_test

import (
	"cmp"
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/pace"
	"trine/internal/core/record"
	"trine/internal/core/shard/appender"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/shard/step"
	"trine/internal/core/stream"
)

var (
	equal   = shardtest.Equal
	mirror  = core.Definition{Policy: core.Mirror(2, core.FlushEach)}
	limited = core.Definition{Policy: mirror.Policy, Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1, BytesMax: 100}}
	session = core.SessionOf(2)
)

// fixture is a node with one leader. It implements core.Appender and appender.Queue.
type fixture struct {
	*shardtest.Node
	a       appender.Appender
	base    *shardtest.Replica
	r       *appender.Replica
	results []string
	last    core.Appended
	limit   *core.Error
	bytes   int64
}

func (f *fixture) Appended(_ uint64, a core.Appended, err error) {
	f.last = a
	if err != nil {
		f.results = append(f.results, core.KindOf(err).String())
	} else {
		f.results = append(f.results, fmt.Sprint(a.Base))
	}
}

func (f *fixture) CheckLimit(int32, int64) *core.Error                     { return f.limit }
func (f *fixture) BatchAppended(_ *core.Enter, _ *core.Entry, bytes int64) { f.bytes += bytes }

func newFixture(t *testing.T, def core.Definition) *fixture {
	f, table := &fixture{Node: shardtest.NewNode(t, 3)}, &shardtest.Table[appender.Replica]{}
	f.a, f.base = appender.New(f.Env, table), f.Leader(def, []core.NodeID{1, 2, 3}[:def.Policy.Copies]...)
	f.r = table.Add(f.base.ID, &appender.Replica{Replica: f.base.Replica, Delivery: f})
	return f
}

// gathered appends a batch of an outbox with two records.
func (f *fixture) gathered(sequence int32, level core.Ack) {
	m := &core.Enter{Stream: f.r.ID, Ack: level, After: sequence - 1, Batch: shardtest.Batch(session, sequence, f.Loop.Now.Wall, "ab", "c")}
	f.a.AppendLocal(m, f, f.Loop.Now.Mono+core.Hour, false)
}

// submit appends a client's own batch with two records. The producer -1 has no sequence numbers.
func (f *fixture) submit(producer core.Session, sequence int32, a core.Append) {
	a.Stream, a.Batch, a.To = cmp.Or(a.Stream, f.r.ID), shardtest.Batch(producer, sequence, 1, "ab", "c"), f
	f.a.Submit(&a)
}

// expect checks the results since its last call, which are offsets or kinds of errors.
func (f *fixture) expect(when string, want ...any) {
	f.T.Helper()
	f.a.Acknowledge(f.r)
	f.Answer()
	equal(f.T, when, f.results, want)
	f.results = nil
}

func TestBatchIsAcknowledgedAtItsLevel(t *testing.T) {
	f := newFixture(t, core.Definition{Policy: core.Mirror(2, core.FlushLazy)})
	f.gathered(0, core.AckCommit)
	f.gathered(2, core.AckLeader)
	f.gathered(4, core.AckNone)
	f.expect("appended", 4)
	f.base.Log.State.Persisted = 2
	f.LoseLease()
	f.expect("written, without a lease")
	f.RenewLease()
	f.Peers.Isolated = true
	f.expect("written, without a majority")
	f.Peers.Isolated = false
	f.r.SetTransfer(&local.Transfer{Proposed: true, Through: 1})
	f.expect("written, but the successor lacks it")
	f.r.Transfer.Through = 2
	f.expect("written", 2)
	f.LoseLease()
	f.base.Commit()
	f.r.Def.Policy.MinZones = 2
	f.expect("committed in one zone")
	f.base.Log.State.Zoned = 1
	f.expect("committed", 0)
	equal(t, "waiting", f.r.Waiting(), false)
}

func TestDuplicateWaitsForTheOriginalAndAGapIsRefused(t *testing.T) {
	for _, producer := range []core.Session{session, 7} {
		f := newFixture(t, mirror)
		add := func(sequence int32) {
			if producer == session {
				f.gathered(sequence, core.AckCommit)
			} else {
				f.submit(producer, sequence, core.Append{})
			}
		}
		add(0)
		add(4)
		f.expect("gap", core.OutOfOrder)
		f.r.Role = core.RoleFenced
		add(0)
		f.expect("duplicate")
		f.base.Commit()
		f.expect("committed", 0, 0)
		f.r.Role, f.base.Log.State.MinOK = core.RoleOwn, false
		add(4)
		f.expect("gap after a refusal", core.Refused)
		f.base.Log.State.MinOK = true
		f.LoseLease()
		add(4)
		f.expect("gap without a lease", map[bool]core.Kind{true: core.NoLeader, false: core.NotLeader}[producer == session])
	}
}

func TestLeaderRefusesWhatItCannotStore(t *testing.T) {
	for name, tt := range map[string]struct {
		change         func(*fixture)
		outbox, client any
	}{
		"follower":        {func(f *fixture) { f.r.StepDown() }, core.NotLeader, core.NotLeader},
		"paused":          {func(f *fixture) { f.Apply(catalog.Put(f.Self, []core.Change{{Key: "pause", Value: []byte{1}}})) }, core.Unavailable, core.Unavailable},
		"sealing":         {func(f *fixture) { f.r.Sealing = true }, core.Unavailable, core.Unavailable},
		"transfer":        {func(f *fixture) { f.r.SetTransfer(&local.Transfer{}) }, core.Unavailable, core.Unavailable},
		"full disk":       {func(f *fixture) { f.base.FillDisk() }, core.Full, core.Full},
		"too few in sync": {func(f *fixture) { f.base.Log.State.MinOK = false }, core.Refused, core.Refused},
		"too few zones":   {func(f *fixture) { f.base.Log.State.FewZones = true }, core.Refused, core.Refused},
		"length limit":    {func(f *fixture) { f.limit = &core.Error{Kind: core.Full} }, core.Full, core.Full},
		"drops the head": {func(f *fixture) {
			f.limit, f.r.Def.Queue = &core.Error{}, &core.QueueSettings{BytesMax: 1, DropHead: true}
		}, 0, 2},
		"expired lease":     {(*fixture).LoseLease, 0, core.NotLeader},
		"pending role":      {func(f *fixture) { f.r.RolePending = true }, core.Unavailable, core.Unavailable},
		"fenced":            {func(f *fixture) { f.r.Role = core.RoleFenced }, core.NotWritable, core.NotWritable},
		"fenced, not ready": {func(f *fixture) { f.r.Role, f.r.Ready = core.RoleFenced, false }, core.Unavailable, core.NotWritable},
		"the log refuses":   {func(f *fixture) { f.base.Log.Refusal = &core.Error{Kind: core.Shut} }, core.Shut, core.Shut},
	} {
		f := newFixture(t, limited)
		tt.change(f)
		f.gathered(0, core.AckCommit)
		f.base.Commit()
		f.expect(name+", from an outbox", tt.outbox)
		f.submit(-1, 0, core.Append{})
		f.base.Commit()
		f.expect(name+", from a client", tt.client)
	}
	f := newFixture(t, mirror)
	f.submit(-1, 0, core.Append{IfEpoch: 2})
	f.a.Submit(&core.Append{Stream: f.r.ID, To: f, Batch: append(shardtest.Batch(-1, 0, 1, "m"), 0)})
	f.expect("another epoch, and trailing bytes", core.Fenced, core.Invalid)
}

func TestQueueUsesTheLeadersClock(t *testing.T) {
	for skew, want := range map[core.Stamp]core.Stamp{10: 10, -10: -10, 11: 0, -11: 0} {
		f := newFixture(t, limited)
		f.a.AppendLocal(&core.Enter{Stream: f.r.ID, Ack: core.AckNone, After: -1, Batch: shardtest.Batch(session, 0, f.Loop.Now.Wall+skew, "abc")}, f, 1, false)
		equal(t, "remaining skew", f.last.Stamp-f.Loop.Now.Wall, want)
		equal(t, "bytes", f.bytes, 3)
	}
}

func TestUnacknowledgedBatchFailsAfterItsTimeoutOrTheLeadership(t *testing.T) {
	f := newFixture(t, mirror)
	f.gathered(0, core.AckCommit)
	f.submit(-1, 0, core.Append{WaitMax: core.Minute})
	f.a.Serve(step.Caller{Node: 2, Process: 2}, &core.Enter{Stream: f.r.ID, Batch: shardtest.Batch(-1, 0, 1, "m")})
	f.Advance(core.Minute - 1)
	f.a.Expire(f.r)
	equal(t, "peer", shardtest.Sent[*core.Response](f.Loop.Out)[0].Err.Kind, core.Unknown)
	f.expect("before the timeout")
	f.Advance(1)
	f.a.Expire(f.r)
	f.expect("client", core.Unknown)
	f.a.StepDown(f.r)
	f.expect("outbox", core.Unknown)
}

func TestClientsBatchIsForwardedOnce(t *testing.T) {
	f := newFixture(t, mirror)
	id := f.Define(mirror, 2, 3).ID
	f.submit(-1, 0, core.Append{Stream: id})
	shardtest.Only[core.Enter](f.Node).Reply(&core.Entered{Appended: core.Appended{Base: 9}})
	f.submit(-1, 0, core.Append{Stream: id})
	shardtest.Only[core.Enter](f.Node).Refuse(core.Unavailable)
	f.submit(-1, 0, core.Append{Stream: id, Here: true})
	f.submit(-1, 0, core.Append{Stream: id, Copied: &core.Copied{}, WaitMax: 1})
	f.Advance(1)
	f.Disconnect(2)
	f.submit(-1, 0, core.Append{Stream: id})
	f.expect("results", 9, core.Unavailable, core.NotLeader, core.Unknown, core.NotLeader)
}

func TestClientsLargeBatchIsForwardedWithoutACopy(t *testing.T) {
	f := newFixture(t, mirror)
	batch := make([]byte, pace.LargeBytes)
	f.a.Submit(&core.Append{Stream: f.Define(mirror, 2, 3).ID, Batch: batch, To: f})
	sent := shardtest.Only[core.Enter](f.Node).Body.Batch
	equal(t, "same memory", &sent[0] == &batch[0], true)
}

func TestClientsBatchesWaitForAQuiescedGroupsElection(t *testing.T) {
	for _, elected := range []bool{true, false} {
		f := newFixture(t, core.Definition{Policy: core.Majority(3)})
		f.base.Log.Refusal, f.base.Log.State.Leads, f.base.Log.State.Leader = &core.Error{Kind: core.NoLeader}, false, 0
		f.gathered(0, core.AckNone)
		f.submit(-1, 0, core.Append{Ack: core.AckNone})
		f.r.StepDown()
		f.submit(-1, 0, core.Append{Ack: core.AckNone})
		f.Advance(core.Second - 1)
		f.a.Unpark(f.r)
		f.expect("during the election", core.NoLeader)
		if !elected {
			f.Advance(1)
			f.expect("timeout", core.NotLeader, core.NotLeader)
			continue
		}
		f.base.Log.Refusal = nil
		f.base.Elect()
		f.a.Unpark(f.r)
		f.expect("elected", 0, 2)
	}
}

func TestCopiedBatchKeepsItsOffsets(t *testing.T) {
	f := newFixture(t, mirror)
	add := func(base core.Offset, revision core.Revision, epoch core.Epoch) {
		batch := shardtest.Batch(7, 0, 1, "a", "b")
		record.SetBase(batch, base, 0)
		f.a.Submit(&core.Append{Stream: f.r.ID, Batch: batch, To: f, Ack: core.AckNone, Copied: &core.Copied{RoleRevision: f.r.RoleRevision + revision, SourceEpoch: epoch}})
	}
	add(0, 0, 0)
	f.r.Role = core.RoleFollowing
	add(0, 1, 0)
	add(-1, 0, 0)
	add(2, 0, 0)
	f.expect("refusals", core.NotWritable, core.NotWritable, core.Invalid, core.OutOfOrder)
	add(0, 0, 0)
	add(0, 0, 0)
	add(2, 0, 5)
	f.expect("accepted", 0, 0, 2)
	equal(t, "entries, with one for the source's epoch", f.r.Log.Tail().Last(), 3)
}

func TestThrottleDelaysAcknowledgmentsToItsRate(t *testing.T) {
	f := newFixture(t, mirror)
	size := int64(len(shardtest.Batch(session, 0, 1, "ab", "c")))
	limit := func(rate int64, delayMax core.Time) bool {
		return f.a.Limit(&core.WriteLimit{Stream: f.r.ID, Burst: size, Rate: rate, DelayMax: delayMax})
	}
	limit(size, 5*core.Second)
	for i := range int32(3) {
		f.gathered(2*i, core.AckNone)
	}
	f.base.Commit()
	f.expect("burst", 0)
	f.Marked()
	f.Advance(core.Second - 1)
	equal(t, "marked by a timer", f.Marked(), true)
	f.expect("before the rate allows it")
	f.Advance(2)
	f.expect("one second", 2)
	equal(t, "delay is reported", limit(0, 5*core.Second), true)
	equal(t, "delay is reported again", limit(0, 5*core.Second), false)
	f.expect("new burst", 4)
	f.gathered(6, core.AckNone)
	f.gathered(8, core.AckNone)
	f.base.Commit()
	f.Advance(5*core.Second - 1)
	f.expect("before the longest delay", 6)
	f.Advance(1)
	f.expect("longest delay", 8)
	f.gathered(10, core.AckNone)
	f.base.Commit()
	f.r.SetTransfer(&local.Transfer{})
	f.expect("transfer", 10)
}

func TestNewLeaderOfATieredStreamAppliesAProvisionalLimit(t *testing.T) {
	f := newFixture(t, mirror)
	f.r.Def.Keep.Tier = core.Tiering{Upload: true, LocalBytes: 1}
	add := func() {
		f.a.Submit(&core.Append{Stream: f.r.ID, To: f, Batch: shardtest.Batch(-1, 0, 1, string(make([]byte, 1<<20)))})
		f.base.Commit()
	}
	add()
	f.Advance(core.Second)
	add()
	f.expect("two segments", 0)
	f.Advance(core.Second)
	f.expect("after two seconds", 1)
}

func TestStoredOffsetIsReturnedOnceItIsCommitted(t *testing.T) {
	f := newFixture(t, mirror)
	track := func(req core.TrackRequest) {
		req.Stream = f.r.ID
		f.a.Track(&req, func(got core.Tracking, err error) {
			f.Appended(0, core.Appended{Base: core.Offset(len(got.Offsets))}, err)
		})
	}
	update := core.Tracking{Offsets: []core.Tracked{{Name: "c", Value: 5}}}
	track(core.TrackRequest{All: true})
	track(core.TrackRequest{Update: update, RoleRevision: 3})
	f.expect("empty, and from a link", 0, core.NotWritable)
	f.LoseLease()
	track(core.TrackRequest{Update: update})
	f.RenewLease()
	f.Advance(rpc.RetryDelay)
	track(core.TrackRequest{Name: "c"})
	f.expect("uncommitted")
	f.base.Commit()
	f.r.AnswerCommitWaits()
	f.expect("committed", 0, 1)
	f.base.FillDisk()
	update.Offsets[0].Value++
	f.a.TrackLocal(&core.TrackRequest{Stream: f.r.ID, Update: update}, func(_ core.Tracking, err error) { f.Appended(0, core.Appended{}, err) })
	f.expect("full disk", core.Unavailable)
	f = newFixture(t, limited)
	track(core.TrackRequest{All: true})
	f.expect("queue", core.Invalid)
}

func TestGapAfterATakeoverIsAcceptedWhenItsLowestBatchIsRepeated(t *testing.T) {
	f := newFixture(t, mirror)
	add := func(producer core.Session, sequence int32) {
		f.submit(producer, sequence, core.Append{Ack: core.AckNone})
	}
	add(7, 0)
	add(8, 0)
	add(7, 10)
	add(7, 10)
	f.expect("without a takeover", 0, 2, core.OutOfOrder, core.OutOfOrder)
	_ = f.r.Propose(stream.RoleEntry{Role: core.RoleOwn, Takeover: true}.Entry())
	f.base.Log.State.MinOK = false
	f.submit(7, 6, core.Append{})
	f.base.Log.State.MinOK = true
	f.expect("while the stream refuses batches", core.Refused)
	for _, sequence := range []int32{8, 6, 10, 8} {
		add(7, sequence)
		add(8, 20-sequence)
		f.expect("first attempts", core.Unavailable, core.Unavailable)
	}
	add(7, 6)
	add(8, 10)
	add(7, 8)
	add(7, 20)
	f.expect("repeated", 4, 6, 8, core.OutOfOrder)
}

func TestLeaderWithoutItsLeaseConfirmsOnlyCommittedDuplicates(t *testing.T) {
	f := newFixture(t, mirror)
	f.submit(7, 0, core.Append{})
	f.gathered(0, core.AckCommit)
	f.LoseLease()
	f.submit(7, 0, core.Append{})
	f.gathered(0, core.AckCommit)
	f.expect("uncommitted", core.Unknown)
	f.base.Commit()
	f.submit(7, 0, core.Append{})
	f.expect("committed", 2, 2, 0, 0)
}

func TestDelayLeavesHalfOfABatchsTimeForItsReplication(t *testing.T) {
	f := newFixture(t, mirror)
	equal(t, "unknown stream", f.a.Limit(&core.WriteLimit{Stream: 99}), false)
	f.a.Limit(&core.WriteLimit{Stream: f.r.ID, DelayMax: core.Minute})
	f.submit(-1, 0, core.Append{WaitMax: 2 * core.Second})
	f.base.Commit()
	f.Advance(core.Second - 1)
	f.expect("delayed")
	f.Advance(1)
	f.expect("after half of the time", 0)
	f.Advance(core.Second)
	f.Marked()
	f.a.Limit(&core.WriteLimit{Stream: f.r.ID, Burst: int64(len(shardtest.Batch(-1, 0, 1, "ab", "c"))), DelayMax: core.Minute})
	f.submit(-1, 0, core.Append{Ack: core.AckNone})
	f.expect("within the burst", 2)
}

func TestOnlyLastingRefusalsApplyToEachBatch(t *testing.T) {
	for kind, want := range map[core.Kind]bool{core.NotWritable: true, core.Full: true, core.Refused: true, core.Unavailable: false} {
		equal(t, kind.String(), appender.RefusesEachBatch(kind), want)
	}
	for want, settings := range map[bool]*core.QueueSettings{true: {LengthMax: 1}, false: {}} {
		equal(t, "refuses at its limit", appender.RefusesAtLimit(&core.Stream{Definition: core.Definition{Queue: settings}}), want)
	}
}

func TestCopiedBatchWaitsBehindParkedOnes(t *testing.T) {
	f := newFixture(t, core.Definition{Policy: core.Majority(3)})
	f.r.Role = core.RoleFollowing
	copied := &core.Copied{RoleRevision: f.r.RoleRevision}
	f.base.Log.Refusal, f.base.Log.State.Leads, f.base.Log.State.Leader = &core.Error{Kind: core.NoLeader}, false, 0
	serve := func() {
		f.a.Serve(step.Caller{Node: 2, Process: 2}, &core.Enter{Stream: f.r.ID, Batch: shardtest.Batch(7, 0, 1, "m"), Copied: copied})
	}
	serve()
	f.r.StepDown()
	serve()
	f.a.Unpark(f.r)
	equal(t, "responses during the election", len(f.Take().Sends), 0)
	f.base.Log.State.Leader = 20
	f.a.Unpark(f.r)
	equal(t, "responses after it", len(f.Take().Sends), 2)
}

func TestProducerQueryNeedsASteadyLeaderAndItsZones(t *testing.T) {
	f := newFixture(t, mirror)
	query := func(req core.TrackRequest) {
		req.Stream, req.All = cmp.Or(req.Stream, f.r.ID), true
		f.a.TrackLocal(&req, func(got core.Tracking, err error) {
			f.Appended(0, core.Appended{Base: core.Offset(len(got.Producers))}, err)
		})
	}
	query(core.TrackRequest{Stream: 99})
	f.r.Sealing = true
	query(core.TrackRequest{})
	f.r.Sealing, f.r.Ready = false, false
	query(core.TrackRequest{})
	f.r.Ready = true
	f.expect("refusals", f.Meta.NotLeader("", 99).Kind, core.Unavailable, core.Unavailable)
	commit := func(update core.Tracking) {
		query(core.TrackRequest{Update: update})
		f.base.Commit()
		f.r.AnswerCommitWaits()
		query(core.TrackRequest{Acknowledges: true})
	}
	f.base.Log.State.FewZones = true
	commit(core.Tracking{Offsets: []core.Tracked{{Name: "c", Value: 5}}})
	f.expect("only offsets", 0, 0)
	commit(core.Tracking{Producers: []core.Tracked{{Name: "p", Value: 5}}})
	f.expect("a producer", 1, core.Refused)
	f.a.Track(&core.TrackRequest{Stream: f.Define(mirror, 2, 3).ID, All: true}, nil)
	equal(t, "forwarded to", shardtest.Only[core.TrackRequest](f.Node).To, 2)
}
