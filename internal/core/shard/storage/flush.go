package storage

import "trine/internal/core"

// syncInterval spaces the flushes after a change of many streams, so that they do not stall the disk.
const syncInterval = 10 * core.Millisecond

// FlushEarlierWrites flushes what a replica wrote before its policy required flushes. Call it in a control step.
//
// Until then, the disk records that the replica is unsynced, and the next process reports it: see core.Recovered.Unflushed.
// That record must therefore remain until this process has registered.
func (r *Replica) FlushEarlierWrites() {
	if !r.unsynced || r.Flush != core.FlushEach || r.Def == nil || !r.writer.Meta.Member {
		return
	}
	disk := r.writer.disk
	r.unsynced = false
	disk.lastSyncAt = max(r.Now(), disk.lastSyncAt+syncInterval)
	r.Loop.Timers.Add(disk.lastSyncAt, func() {
		if !r.Dropped {
			r.Submit(Write{Write: core.Write{Sync: true}})
		}
	})
}

// requestedFlush is the state of StartFlush.
type requestedFlush struct {
	running           bool
	target, completed core.Index // the last entry that the running and the previous flush cover
}

// NeedsFlush reports whether an entry that was written with core.FlushLazy may still be only in the page cache.
func (r *Replica) NeedsFlush(index core.Index) bool { return index > r.flush.completed }

// StartFlush flushes all written entries, without blocking the writes of other streams. It does nothing while the given
// entry is being written or another flush is running. Call it again when that write has completed.
func (r *Replica) StartFlush(index core.Index) {
	written := r.Log.Status().Persisted
	if index <= written && !r.flush.running {
		r.flush.running, r.flush.target = true, written
		r.Submit(Write{Write: core.Write{Aside: true, Sync: true}})
	}
}
