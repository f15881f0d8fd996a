package flusher

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/varint"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/wal"
)

// segmentFlush is the flush of one stream's open segment.
type segmentFlush struct {
	s        *index.Stream
	p        format.Part // the segment before the flush, or zero if there is none
	last     core.Index  // the stream's last entry before the flush
	later    core.Index  // the first index of an open segment that was begun during the flush, or 0
	cp       *core.Checkpoint
	rec      *core.Reclaim
	recorded bool

	// What was pending before the flush, and the stream's version at that time.
	earlierCP  *core.Checkpoint
	earlierRec *core.Reclaim
	ver        uint32
}

// covers reports whether what the checkpoint covers is flushed. A stream without an open segment may
// have begun one during the flush.
func (o *segmentFlush) covers() bool {
	if o.cp != nil && o.later != 0 && o.cp.Index >= o.later { // a truncation or an install has replaced the flushed entries
		return false
	}
	if o.p.Kind == 0 {
		return o.cp == nil || o.cp.Index <= o.last
	}
	return o.cp == nil || o.cp.Index <= o.p.Last
}

// flushSegments flushes the open segments of streams, and then records the flushes and the pending checkpoints in the log.
// The segments are flushed in parallel, so that they share the file system's journal commits. Catch-up entries are
// flushed by their install instead.
func (fl *Flusher) flushSegments(ss []*index.Stream) error {
	all := make([]segmentFlush, len(ss))
	var hs []*filecache.Handle
	fl.index.Lock()
	for i, s := range ss {
		all[i] = segmentFlush{s: s, last: s.Last, earlierCP: s.PendingCheckpoint, earlierRec: s.PendingReclaim, ver: s.Version}
		s.Dirty = false
		if o := s.OpenSegment(false); o != nil {
			all[i].p = *o
			if fl.synced[s] != endOf(o) {
				hs = append(hs, fl.files.Pin(format.InSegment, o.File)) // under the lock, so that it cannot be removed first
			}
		}
		delete(fl.synced, s)
	}
	fl.index.Unlock()
	if err := fl.files.SyncAll(hs, true); err != nil {
		return err
	}
	for len(all) > 0 { // streams whose writer is closing a segment do not delay the others
		ids := make([]core.StreamID, len(all))
		for i := range all {
			ids[i] = all[i].s.ID
		}
		locked := fl.Locks.lockAvailable(ids)
		var ready, busy []segmentFlush
		for _, o := range all {
			if slices.Contains(locked, o.s.ID) {
				ready = append(ready, o)
			} else {
				busy = append(busy, o)
			}
		}
		err := fl.recordFlushes(ready)
		fl.Locks.Unlock(locked...)
		if err != nil {
			return err
		}
		all = busy
	}
	return nil
}

// recordFlushes records flushes in the log. Call it with the streams' segment locks held.
func (fl *Flusher) recordFlushes(all []segmentFlush) error {
	batch := fl.pipeline.Acquire()
	defer fl.pipeline.Release()
	for from, i := 0, 0; i < len(all); i++ {
		fl.addNotes(batch, &all[i])
		if batch.Size() < wal.SplitBytes && i+1 < len(all) {
			continue
		}
		if !batch.Empty() {
			if err := fl.pipeline.Commit(batch); err != nil {
				return err
			}
			fl.clearRecorded(all[from : i+1])
		}
		from = i + 1
		batch.Reset()
	}
	return nil
}

// addNotes adds the notes for one flush to a batch.
func (fl *Flusher) addNotes(batch *wal.Batch, o *segmentFlush) {
	s, p := o.s, &o.p
	q, _ := fl.index.OpenSegment(s, false)
	if q.Kind != 0 && q.File != p.File {
		o.later = q.First
	}
	fl.index.Lock()
	known, removed := s.Durable, s.Removed
	o.cp, o.rec = s.PendingCheckpoint, s.PendingReclaim
	if !o.covers() && o.ver == s.Version { // a fast writer replaces its checkpoint during every flush
		o.cp, o.rec = o.earlierCP, o.earlierRec
	}
	if !o.covers() { // the stored checkpoint may still need what the pending one gives up
		o.rec = nil
	}
	fl.index.Unlock()
	if removed {
		return
	}
	before := batch.Size()
	if q.File == p.File && p.Kind != 0 && (known == nil || known.End < p.End) {
		batch.Add(format.Header{Stream: s.ID, Kind: format.NoteFlushed}, format.FlushedNote(p, false))
	}
	if o.covers() && o.cp != nil {
		batch.Add(format.Header{Stream: s.ID, Kind: format.NoteCheckpoint}, varint.EncodeCheckpoint(o.cp))
	}
	if o.rec != nil {
		wanted := varint.Of(func(e *varint.Encoder) { e.Reclaim(o.rec) })
		batch.Add(format.Header{Stream: s.ID, Kind: format.NoteReclaim}, wanted)
	}
	o.recorded = batch.Size() > before
}

// clearRecorded clears the pending state that was recorded, and queues a stream again if it has received more.
func (fl *Flusher) clearRecorded(all []segmentFlush) {
	fl.index.Lock()
	defer fl.index.Unlock()
	for i := range all {
		o := &all[i]
		if !o.recorded {
			continue
		}
		if o.s.PendingCheckpoint == o.cp && o.covers() {
			o.s.PendingCheckpoint = nil
		}
		if o.s.PendingReclaim == o.rec {
			o.s.PendingReclaim = nil
		}
		if o.s.PendingCheckpoint != nil || o.s.PendingReclaim != nil {
			fl.EnqueueLocked(o.s)
		}
	}
}
