package appender_test

import (
	"testing"

	"trine/internal/core"
)

func TestLeaderUsesTheUnsyncedPathWhileNoBatchNeedsAFlush(t *testing.T) {
	f := newFixture(t, mirror)
	f.base.Log.State.Caught = true
	f.submit(-1, 0, core.Append{Ack: core.AckLeader})
	equal(t, "path for acks=1", f.r.Flush, core.FlushLazy)
	f.expect("before the page cache has it")
	f.base.Log.State.Persisted = 1
	f.expect("in the page cache", 0)

	f.submit(-1, 0, core.Append{Ack: core.AckCommit})
	equal(t, "path for acks=all", f.r.Flush, core.FlushEach)
	f.submit(-1, 0, core.Append{Ack: core.AckLeader})
	equal(t, "path for both", f.r.Flush, core.FlushEach)
	f.expect("during the flush")

	f.Loop.Now.Mono += 11 * core.Second
	f.RenewLease()
	f.submit(-1, 0, core.Append{Ack: core.AckNone})
	equal(t, "path while the batch with acks=all is not flushed", f.r.Flush, core.FlushEach)
	f.base.Log.State.Persisted = 4
	f.expect("flushed on the leader", 6, 4)
	f.base.Commit()
	f.expect("committed", 2)
	f.submit(-1, 0, core.Append{Ack: core.AckNone})
	equal(t, "path long after the last batch with acks=all", f.r.Flush, core.FlushLazy)
}

func TestNewLeaderAcknowledgesOnlyWhatItHasWritten(t *testing.T) {
	f := newFixture(t, mirror)
	f.base.Log.State.Caught = false
	f.submit(-1, 0, core.Append{Ack: core.AckLeader})
	equal(t, "path", f.r.Flush, core.FlushEach)
	f.expect("before the write")
	f.base.Log.State.Persisted = 1
	f.expect("written", 0)
}

func TestLeaderStaysOnTheSyncedPathAfterABatchThatNeedsAFlush(t *testing.T) {
	f := newFixture(t, mirror)
	f.base.Log.State.Caught = true
	f.submit(-1, 0, core.Append{Ack: core.AckLeader, Flush: true})
	f.expect("before the requested flush")
	f.base.Log.State.Persisted = 1
	f.expect("flushed", 0)
	f.submit(-1, 0, core.Append{Ack: core.AckLeader})
	equal(t, "path", f.r.Flush, core.FlushEach)
}

func TestFormerLeaderFlushesEachWriteAgain(t *testing.T) {
	f := newFixture(t, mirror)
	f.base.Log.State.Caught = true
	f.submit(-1, 0, core.Append{Ack: core.AckLeader})
	relabeled := *f.r.Def
	relabeled.Labels = []byte("{}")
	f.r.Redefine(&relabeled)
	equal(t, "path in the same epoch", f.r.Flush, core.FlushLazy)
	next := relabeled
	next.Epoch++
	f.r.Redefine(&next)
	equal(t, "path in the next epoch", f.r.Flush, core.FlushEach)
}
