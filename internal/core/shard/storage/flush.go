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
