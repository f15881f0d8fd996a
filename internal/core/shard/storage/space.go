package storage

import (
	"cmp"

	"trine/internal/core"
)

// outOfSpace reports whether the stream cannot commit without full disks.
func (r *Replica) outOfSpace() bool {
	set := r.writer.Peers
	return (set.LowOnSpace || set.Penalized) && r.Def != nil &&
		r.Def.OutOfSpace(func(n core.NodeID) (reachable, full bool) { return set.Reachable(n), !set.HasSpace(n) })
}

// CheckAppend returns an error if a leader must reject an entry because of the disks.
func (r *Replica) CheckAppend(hasMessages bool) *core.Error {
	switch {
	case r.writer.disk.Congested:
		return r.Fail("append", core.Unavailable, "the leader's disk is stalled")
	case !r.Blocked() && (!hasMessages || r.consumerState || !r.rejectsMessages()):
		return nil
	case r.Blocked() || r.writer.Peers.LowOnSpace:
		return r.Fail("append", core.Full, "the leader's disk is full")
	}
	return r.Fail("append", core.Full, "too few replicas have free disk space")
}

// rejectsMessages is stricter for a tiered stream, because only later entries can release its space. Such a stream
// continues without a minority of full replicas only while uploads work.
func (r *Replica) rejectsMessages() bool {
	if !r.Def.Keep.Tier.Upload {
		return r.outOfSpace()
	}
	set, members, full := r.writer.Peers, len(r.Def.Members), 0
	for _, m := range r.Def.Members {
		if p := set.Get(m.Node); p != nil && p.Verdict.LowOnSpace {
			full++
		}
	}
	return set.LowOnSpace || full > 0 && (r.writer.disk.uploadsStalled || members-full < cmp.Or(r.Def.Policy.MinInSync, members/2+1))
}

// reserve returns how much of the disk's reserve a write may use. A full replica that the stream can do without falls
// behind, so traffic through other nodes cannot use up its reserve.
func (r *Replica) reserve(w *core.Write) core.Reserve {
	needed := r.writer.Peers.LowOnSpace && r.outOfSpace() && (!w.Fill || r.consumerState || r.indispensable())
	switch {
	case needed && r.consumerState:
		return core.ReserveThreeQuarters
	case needed, r.consumerState, r.Def != nil && r.Def.Keep.Tier.Upload && !w.Fill:
		return core.ReserveHalf
	}
	return core.ReserveNone
}

func (r *Replica) indispensable() bool {
	reachable := 0
	for _, m := range r.Def.Members {
		if r.writer.Peers.Reachable(m.Node) {
			reachable++
		}
	}
	return reachable <= r.Def.CommitQuorum()
}

// MayRejoin reports whether a node has enough disk space for its replica to return to the in-sync set. A full one
// returns only if consumers depend on it.
func (r *Replica) MayRejoin(n core.NodeID) bool {
	set := r.writer.Peers
	return set.HasSpace(n) || set.CanFlush(n) && r.outOfSpace() && (r.consumerState || r.Def.InSyncCount() < r.Def.CommitQuorum())
}

// Limits for the segments of a tiered stream. The disk frees only whole segments.
const (
	TieredSegmentMin = 1 << 20
	tieredSegmentMax = 64 << 20
)

// rules returns the retention rules for the disk. A fenced stream keeps everything, because it may have the only copy
// of records that an operator has yet to recover. While a stream has objects, its leader applies the rules to those.
func (r *Replica) rules(def *core.Stream) *core.Keep {
	if def.Role == core.RoleFenced && deletes(&def.Keep) {
		return &core.Keep{SegmentBytes: def.Keep.SegmentBytes}
	}
	if def.Keep.Tier == (core.Tiering{}) && !r.HasObjects && def.RestoredAt == 0 {
		return &def.Keep
	}
	k := def.Retention()
	if r.HasObjects {
		k = core.Keep{SegmentBytes: k.SegmentBytes}
	}
	if tier := def.Keep.Tier; tier.Upload {
		limit := min(max(cmp.Or(tier.LocalBytes/4, tieredSegmentMax), TieredSegmentMin), tieredSegmentMax)
		k.SegmentBytes = min(cmp.Or(k.SegmentBytes, limit), limit)
	}
	k.SegmentMs, k.Tier = def.Keep.SegmentAgeMs(), core.Tiering{}
	return &k
}

func deletes(k *core.Keep) bool { return k.MsMax > 0 || k.BytesMax > 0 || k.Compact }

// WriteRules passes the stream's retention rules to the disk, and deletes the entries from cut on unless that is 0.
// Rules that delete records wait until the node is a member and not paused, because its metadata may be outdated.
func (r *Replica) WriteRules(cut core.Index) {
	keep, meta := r.rules(r.Def), r.writer.Meta
	r.Empty, r.rulesPending = false, (!meta.Member || meta.Paused(r.Replica)) && deletes(keep)
	if r.rulesPending {
		keep = nil
	}
	if keep != nil || cut != 0 {
		r.Submit(Write{Write: core.Write{Keep: keep, Cut: cut}})
	}
}

// WritePendingRules repeats WriteRules if that had to wait.
func (r *Replica) WritePendingRules() {
	if r.rulesPending && !r.Dropped {
		r.WriteRules(0)
	}
}

// Update adopts a new version of the stream's metadata, and writes its rules if they have changed.
func (r *Replica) Update(def *core.Stream) {
	changed := *r.rules(r.Def) != *r.rules(def)
	r.Redefine(def)
	r.classify()
	if !r.volatile() {
		r.writeDeferred(nil)
	}
	if changed && !r.Empty {
		r.WriteRules(0)
	}
	r.FlushEarlierWrites()
}

// FollowManifest updates the rules when the stream gets its first object in tiered storage, or loses its last one.
func (r *Replica) FollowManifest() {
	if has := r.Memory.Manifest().HasObjects(); has != r.HasObjects {
		r.HasObjects = has
		r.WriteRules(0)
	}
}

// reclaim tells the disk which messages of a queue are acknowledged. It is part of a checkpoint, unless a backup or a
// link may still read those messages.
type reclaim struct {
	core.Reclaim
	takenAt core.Time
}

// KeepAcknowledged keeps the space of acknowledged messages from being freed until a time.
func (d *Disk) KeepAcknowledged(until core.Time) { d.keepUntil = until }

// RetainAcknowledged delays freeing the space of acknowledged messages by a duration, for that duration.
func (d *Disk) RetainAcknowledged(now, duration core.Time) {
	if duration > 0 && now+duration >= d.retainUntil {
		d.retainFor, d.retainUntil = duration, now+duration
	}
}

func (d *Disk) reclaimableAt(takenAt core.Time) core.Time {
	return max(d.keepUntil, min(d.retainUntil, takenAt+d.retainFor))
}

// ReclaimAfterRestart makes up for a reclaim that the previous process may have deferred. stored is the replica's size.
func (w *Writer) ReclaimAfterRestart(r *Replica, stored int64) {
	if r.Queue != nil && r.Checkpointed() > 0 {
		if _, live := r.Queue.Live(); stored-live > 1<<20 {
			w.deferReclaim(r, coarsen(r.Queue.Reclaim(r.Next), r.backlogBytes()), r.Now()+core.Minute)
		}
	}
}

// reclaimAfterInstall frees the messages that were acknowledged while the replica lagged. An idle queue would keep them,
// because it writes no further checkpoint. As after a restart, backups and links have a minute to claim them.
func (r *Replica) reclaimAfterInstall() {
	installed, snapshot, next, backlog := r.Checkpoint, r.Queue.Snapshot(), r.Next, r.backlogBytes()
	var needed *core.Reclaim
	list := func() { needed = coarsen(snapshot.Reclaim(next), backlog) }
	schedule := func() {
		if r.Checkpoint == installed {
			r.writer.deferReclaim(r, needed, r.Now()+core.Minute)
		}
	}
	if r.hasLargeQueue() {
		r.Loop.Compute(list, schedule)
		return
	}
	list()
	schedule()
}

// deferReclaim keeps the oldest and the newest reclaim, so space is freed after at most twice the retention.
func (w *Writer) deferReclaim(r *Replica, needed *core.Reclaim, due core.Time) {
	r.reclaims = append(r.reclaims[:min(len(r.reclaims), 1)], reclaim{*needed, r.Now()})
	if len(r.reclaims) == 1 {
		w.scheduleReclaim(r, due)
	}
}

func (w *Writer) scheduleReclaim(r *Replica, due core.Time) {
	takenAt := r.reclaims[0].takenAt
	w.Loop.Timers.Add(due, func() {
		if r.Dropped || len(r.reclaims) == 0 || r.reclaims[0].takenAt != takenAt {
			return
		}
		for ; len(r.reclaims) > 0; r.reclaims = r.reclaims[1:] {
			oldest := r.reclaims[0]
			if due := w.disk.reclaimableAt(oldest.takenAt); due > r.Now() || r.Rebuild.CatchingUp() || r.Rebuild.Replacing() {
				w.scheduleReclaim(r, max(due, r.Now()+core.Second))
				return
			}
			r.Submit(Write{Write: core.Write{Reclaim: &oldest.Reclaim}})
		}
		r.reclaims = nil
	})
}
