package appender

import "trine/internal/core"

// A producer that does not wait for the commit needs no flush either, even if the policy is core.FlushEach. The
// synced path cannot serve it: a write there waits for the flush of the previous one before it reaches the page cache. While
// a leader has only such producers, it therefore uses the unsynced path. Its followers still flush each write.
//
// The first batch that needs a flush returns the leader to the synced path, which also flushes all earlier entries. Each
// change of the path costs flushes and a segment, so the leader then stays there for syncedPathMin. Meanwhile, batches with
// core.AckLeader also wait for the leader's flush. They must survive a crash of the process, and the synced path reports a
// write only after it is flushed.

// syncedPathMin is how long a leader keeps flushing each write after a batch that needed it.
const syncedPathMin = 10 * core.Second

// flushDemand describes the last batch that needed a flush.
type flushDemand struct {
	index core.Index
	until core.Time // 0 if there was none
}

// choosePath selects the write path for a batch that the leader has accepted, but not yet passed to the disk. In earlier
// cluster versions, a user has chosen the flush, and other nodes do not mark the batches that need it.
func (r *Replica) choosePath(m *core.Enter, index core.Index, version int) {
	if r.Raft || r.Queue != nil || r.Def.Policy.Flush != core.FlushEach || version < core.SafeDefaultsVersion {
		return
	}
	if m.Ack == core.AckCommit || m.Flush {
		r.demand = flushDemand{index, r.Now() + syncedPathMin}
		r.SetFlush(core.FlushEach)
		return
	}
	if r.Flush == core.FlushEach && r.Now() >= r.demand.until && !r.Def.Changing {
		// No earlier write may still need a flush, because one that a full disk rejects is repeated on the current path.
		if st := r.Log.Status(); st.Caught && st.Persisted >= r.demand.index {
			r.SetFlush(core.FlushLazy)
		}
	}
}
