package appender_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/shard/storage"
)

func TestWaitingBatchIsExaminedAgainWithANewLease(t *testing.T) {
	f := newFixture(t, mirror)
	f.gathered(0, core.AckLeader)
	f.Marked()
	f.gathered(0, core.AckLeader)
	equal(t, "marked by a duplicate", f.Marked(), true)
	f.base.Log.State.Persisted, f.base.Log.State.InSync = 1, 2
	f.LoseLease()
	f.expect("without a lease")
	f.RenewLease()
	f.Group.LeaseRenewed()
	equal(t, "marked by the lease", f.Marked(), true)
	f.expect("with a lease", 0, 0)
	equal(t, "in-sync replicas", f.last.InSync, 2)
}

func TestEachBatchOfALongListIsAnsweredOnce(t *testing.T) {
	f := newFixture(t, mirror)
	var rest []any
	for i := range int32(40) {
		if i == 1 {
			f.gathered(2*i, core.AckLeader)
		} else {
			f.gathered(2*i, core.AckCommit)
			rest = append(rest, 2*i)
		}
	}
	f.base.Log.State.Persisted = 40
	f.expect("flushed", 2)
	f.base.Commit()
	f.expect("committed", rest...)
	f.gathered(80, core.AckCommit)
	f.a.StepDown(f.r)
	f.a.StepDown(f.r)
	f.expect("after stepping down", core.Unknown)
}

func TestThrottleEarnsItsRateOnlyWhileABatchWaits(t *testing.T) {
	f := newFixture(t, mirror)
	size := int64(len(shardtest.Batch(session, 0, 1, "ab", "c")))
	f.a.Limit(&core.WriteLimit{Stream: f.r.ID, Rate: size, DelayMax: core.Minute})
	f.Advance(10 * core.Second)
	f.gathered(0, core.AckNone)
	f.base.Commit()
	for range 2 {
		f.expect("after an idle time")
		f.Marked()
		f.Advance(core.Second / 100)
		f.expect("before the timer")
		f.Advance(core.Second / 100)
		equal(t, "marked by the timer", f.Marked(), true)
		_, pending := f.Loop.Timers.Next()
		equal(t, "a second timer", pending, false)
	}
	f.Advance(core.Second)
	f.a.Limit(&core.WriteLimit{Stream: f.r.ID, Burst: -size, DelayMax: core.Minute})
	f.expect("earned under the previous limit", 0)
	_, pending := f.Loop.Timers.Next()
	equal(t, "timer pending afterward", pending, false)
	equal(t, "delayed afterward", f.a.Limit(&core.WriteLimit{Stream: f.r.ID}), false)
}

func TestEarlyAcknowledgmentsWaitForTheCommitWhileTailsAreFull(t *testing.T) {
	f := newFixture(t, mirror)
	for range 100 {
		f.Writer.Tails.Weigh(new(0), 1<<20)
	}
	f.gathered(0, core.AckNone)
	f.expect("small tail", 0)
	_ = f.r.Propose(core.Entry{Kind: core.EntryQueue, Data: make([]byte, 1<<20)})
	f.r.CheckpointIfDue()
	f.gathered(2, core.AckLeader)
	f.gathered(4, core.AckNone)
	f.base.Log.State.Persisted = 4
	f.expect("large tail")
	f.base.Log.State.MinOK = false
	f.gathered(6, core.AckLeader)
	f.expect("too few replicas for a commit", core.Refused)
	f.base.Commit()
	f.expect("committed", 2, 4)
}

func TestRequestedFlushIsSharedAndKeepsTheOrder(t *testing.T) {
	f := newFixture(t, core.Definition{Policy: core.Single(core.FlushLazy)})
	add := func(flush bool) {
		f.submit(-1, 0, core.Append{Origin: map[bool]core.Origin{false: core.OriginClient, true: core.OriginMoved}[flush]})
		f.base.Commit()
		f.base.Log.State.Persisted = f.r.Log.Tail().Last()
	}
	start := func(want int) []core.Write {
		t.Helper()
		f.a.Acknowledge(f.r)
		writes := f.Answer().Writes
		if len(writes) != want {
			t.Fatalf("%d flushes were started, want %d", len(writes), want)
		}
		return writes
	}
	f.Take()
	for _, flush := range []bool{false, true, false, true} {
		add(flush)
	}
	first := start(1)[0].ID
	add(true)
	start(0)
	f.expect("during the first flush", 0)
	f.Writer.Flushed(first)
	f.r.Flush = core.FlushEach // which does not cover earlier writes yet
	second := start(1)[0].ID
	f.expect("after the first flush", 2, 4, 6)
	f.Writer.Flushed(second)
	f.expect("after the second flush", 8)
	f.r.Submit(storage.Write{Write: core.Write{Cut: 2}})
	equal(t, "a replaced entry needs a flush", f.r.NeedsFlush(2), true)
}
