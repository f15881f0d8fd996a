package outbox_test

import (
	"bytes"
	"runtime"
	"testing"
	"weak"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/shardtest"
)

func TestTimedOutBatchIsNotResentAndKeepsItsSequenceNumbers(t *testing.T) {
	f := newFixture(t, log, 2, 3)
	f.add(core.Append{})
	f.add(core.Append{WaitMax: core.Second})
	f.add(core.Append{})
	sent := f.sent("first attempts", "[2:-1<0 2:1<2 2:3<4]")
	f.Advance(core.Second - 1)
	f.box.Tick()
	f.expect("early")
	f.Advance(1)
	f.box.Tick()
	f.box.Tick()
	sent[1].Reply(stored(2))
	f.expect("only one result", core.Unknown)
	sent[2].Refuse(core.OutOfOrder)
	f.Advance(rpc.RetryDelay)
	f.add(core.Append{})
	f.sent("second attempts", "[2:-1<0 2:1<4 2:5<6]")
}

func TestTimedOutBatchIsFreedAlthoughItsLeadersAreSilent(t *testing.T) {
	f := newFixture(t, log, 2, 3)
	f.add(core.Append{WaitMax: core.Second})
	data := weak.Make(&f.sent("first leader", "[2:-1<0]")[0].Body.Batch[0])
	f.failOver(3, 2)
	f.sent("second leader", "[3:-1<0]")
	f.Advance(core.Second)
	f.box.Tick()
	f.Take()
	runtime.GC()
	equal(t, "freed", data.Value() == nil, true)
	runtime.KeepAlive(f)
}

func TestSequenceNumbersOfUnsentBatchesAreReused(t *testing.T) {
	f := newFixture(t, log, 2, 3)
	f.add(core.Append{WaitMax: 1})
	f.sent("before the outage", "[2:-1<0]")
	f.Disconnect(2)
	f.box.LeaderChanged(f.def)
	f.add(core.Append{WaitMax: 1})
	f.add(core.Append{})
	f.sent("during the outage", "[]")
	f.Advance(core.Second)
	f.Peers.Connect(f.Peers.Get(2), shardtest.Process(2))
	f.box.Tick()
	got := f.sent("after the outage", "[2:-1<2]")[0].Body.Batch
	var want record.Builder
	want.Reset(f.Meta.Session, 2, 0)
	want.AddAll(make([]core.Record, 2), nil)
	equal(t, "header and checksum are right", bytes.Equal(got, want.Finish()), true)
	f.add(core.Append{})
	f.sent("next batch", "[2:3<4]")
}

func TestBatchThatWasOpenDuringAHeartbeatTimesOut(t *testing.T) {
	f := newFixture(t, log, 2, 3)
	f.add(core.Append{WaitMax: core.Second})
	f.box.Tick()
	f.box.Flush()
	f.Advance(core.Second)
	f.box.Tick()
	f.expect("after the timeout", core.Unknown)
}
