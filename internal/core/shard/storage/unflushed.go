package storage

import "trine/internal/core"

// FlushBelowMinimum flushes a replica that may lead when its in-sync set has fallen below the minimum. The committed
// entries then survive a power failure, although too few running replicas have them.
func (r *Replica) FlushBelowMinimum() {
	w, before := r.writer, r.belowMinimum
	r.belowMinimum = r.Flush == core.FlushLazy && w.Meta.Member && r.Def.BelowMinInSync() && !r.Def.ComparingLogs &&
		(r.InSync(w.Self.Disk) || r.Def.IsEligible(w.Self.Disk))
	if r.belowMinimum && !before && !r.Empty {
		r.Submit(Write{Write: core.Write{FlushSoon: true}})
	}
}

// AwaitsRegistration reports whether a replica that may be truncated must not store entries yet. After a write on the
// synced path, a restart would report it as complete, so the metadata must learn of the unclean shutdown first.
func (r *Replica) AwaitsRegistration() bool {
	return r.truncated && !r.Raft && r.Flush == core.FlushEach && !r.writer.Meta.Member
}
