package storage

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
)

// A volatile queue ends with this process, so it needs the disk only for messages that leave memory. Its writes therefore
// complete at once, and their entries stay in the tail, which keeps them until the next checkpoint anyway. That checkpoint
// writes them first, with an empty batch instead of each one that has been acknowledged.

// deferredWrites is what a replica has reported to its log as written, although the disk lacks it.
type deferredWrites struct {
	first, last core.Index // 0 if no entry is deferred
	state       *core.HardState
	writing     int    // submitted writes of such entries
	checkpoint  *Write // waits for those
}

// volatile reports whether nothing of the replica is needed after this process. Pending dead letters can outlive a queue.
func (r *Replica) volatile() bool {
	d := r.Def
	return d != nil && d.Owner.Incarnation == r.writer.Self.Incarnation && d.Queue != nil && len(d.Queue.ForwardTo) == 0 &&
		len(d.Members) == 1 && !d.Changing && !r.Raft && r.Flush == core.FlushLazy
}

// Defer reports whether a write of the replica's log needs no disk for now. The caller then completes it. While memory or
// the disk is short, no write is deferred, so that publishers wait for the disk.
func (r *Replica) Defer(request *core.Write) bool {
	w := r.writer
	if !r.volatile() || request.Cut != 0 || request.Install != nil || r.Blocked() || w.Peers.LowOnSpace ||
		w.SpareTailBytes() < 0 || r.Log.Tail().Bytes() > 2*w.disk.TailBytes {
		return false
	}
	if r.deferred == nil {
		r.deferred = &deferredWrites{}
	}
	d := r.deferred
	d.state = cmp.Or(request.State, d.state)
	if es := request.Entries; len(es) > 0 {
		d.first, d.last = cmp.Or(d.first, es[0].Index), es[len(es)-1].Index
	}
	return true
}

// writeDeferred submits the deferred writes. Unless needed is nil, it omits the records that the queue no longer needs.
func (r *Replica) writeDeferred(needed *core.Reclaim) {
	d := r.deferred
	if d == nil || d.first == 0 && d.state == nil {
		return
	}
	w := Write{Write: core.Write{State: d.state}, wasDeferred: true}
	if d.first != 0 {
		w.Entries = withoutAcknowledged(r.Log.Tail().Slice(d.first, d.last, 1<<62), needed, r.Loop.Now.Wall)
	}
	if r.Empty {
		w.Keep, r.Empty = r.rules(r.Def), false
	}
	d.first, d.last, d.state = 0, 0, nil
	d.writing++
	r.Submit(w)
}

func withoutAcknowledged(entries []core.Entry, needed *core.Reclaim, now core.Stamp) []core.Entry {
	if needed == nil {
		return entries
	}
	entries, keep := slices.Clone(entries), needed.Keep
	for i := range entries {
		e := &entries[i]
		for len(keep) > 0 && keep[0].To < e.Base {
			keep = keep[1:]
		}
		if e.Kind == core.EntryBatch && e.Count > 0 && e.Next() <= needed.Below && (len(keep) == 0 || keep[0].From >= e.Next()) {
			e.Data = record.Blank(e.Count, now)
			record.SetBase(e.Data, e.Base, e.Epoch)
		}
	}
	return entries
}

// writeCheckpoint starts the write of a checkpoint once the disk has its entries.
func (r *Replica) writeCheckpoint(w Write) {
	r.writeDeferred(w.Reclaim)
	if d := r.deferred; d != nil && d.writing > 0 {
		d.checkpoint = new(w)
		return
	}
	r.writer.startAtOnce(r, w)
}

// deferredWritten completes a write of writeDeferred.
func (r *Replica) deferredWritten() {
	d := r.deferred
	d.writing--
	if d.writing == 0 && d.checkpoint != nil {
		r.writer.startAtOnce(r, *d.checkpoint)
		d.checkpoint = nil
	}
}

// awaitsDeferred reports whether an encoded checkpoint waits for its entries.
func (r *Replica) awaitsDeferred() bool { return r.deferred != nil && r.deferred.checkpoint != nil }
