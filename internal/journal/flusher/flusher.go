package flusher

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/journal/commit"
	"trine/internal/journal/datadir"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
)

const (
	IdleMs         = 1000 // a stream is flushed after this time without a write, if the flushBudget allows it
	FlushesPerStep = 16
	flushesAtClose = 256
	ChecksPerStep  = 512

	// fewStreams is the number of waiting streams up to which IdleMs applies. With more, most idle streams are just
	// written rarely, and FlushAgeMs lets several of their writes share a flush.
	fewStreams = 64
)

// Flusher flushes and closes open segments. It is safe for concurrent use.
type Flusher struct {
	dir      *datadir.Dir
	files    *filecache.Cache
	index    *index.Index
	pipeline *commit.Pipeline

	Locks *SegmentLocks

	// The index lock guards these fields, because they change together with the streams.
	queue      []*index.Stream // have an unflushed segment or a pending checkpoint
	deadlines  deadlineQueue
	budget     flushBudget
	synced     map[*index.Stream]segmentEnd // of queued streams that SyncStreams has flushed
	unflushed  map[core.StreamID]backlog    // of streams with a flush limit
	flushClock core.Stamp                   // when FlushOverdue last ran
}

// New returns a flusher with an empty queue.
func New(dir *datadir.Dir, files *filecache.Cache, idx *index.Index, pipeline *commit.Pipeline) *Flusher {
	return &Flusher{dir: dir, files: files, index: idx, pipeline: pipeline,
		Locks: newSegmentLocks(), synced: map[*index.Stream]segmentEnd{}, unflushed: map[core.StreamID]backlog{}}
}

// EnqueueLocked schedules a stream's open segment for a flush. The caller holds the index lock.
func (fl *Flusher) EnqueueLocked(s *index.Stream) {
	if !s.Queued {
		s.Queued = true
		fl.queue = append(fl.queue, s)
	}
}

// DeferCheckpoint keeps a checkpoint until the entries that it covers are flushed.
func (fl *Flusher) DeferCheckpoint(s *index.Stream, w *core.Write) {
	if w.Checkpoint == nil && w.Reclaim == nil && !w.FlushSoon {
		return
	}
	fl.index.Lock()
	defer fl.index.Unlock()
	if w.Checkpoint != nil {
		s.PendingCheckpoint = w.Checkpoint
	}
	if w.Reclaim != nil {
		s.PendingReclaim = w.Reclaim
	}
	s.FlushSoon = s.FlushSoon || w.FlushSoon
	fl.EnqueueLocked(s)
}

// QueuedLocked returns the streams that wait for a flush. The caller holds the index lock, and must not change the result.
func (fl *Flusher) QueuedLocked() []*index.Stream { return fl.queue }

// UnflushedBytes returns the bytes in open segments whose flush is not recorded.
func (fl *Flusher) UnflushedBytes() (n int64) {
	fl.index.Lock()
	defer fl.index.Unlock()
	for _, s := range fl.queue {
		if p := s.OpenSegment(false); p != nil {
			n += p.End - s.FlushedEnd(p)
		}
	}
	return n
}

// FlushAll flushes all segments and stores all checkpoints, for a clean shutdown. If the log has no space for the notes,
// it still flushes the segments, which recovery then scans.
func (fl *Flusher) FlushAll() (full error) {
	for {
		did, err := fl.FlushDue(0, true)
		if core.KindOf(err) == core.Full {
			full = err
		} else if err != nil {
			return err
		}
		if !did {
			return full
		}
	}
}

// FlushDue flushes some of the streams that are idle or have a pending checkpoint, and reports whether there were any. If
// closing is set, all queued streams are due.
func (fl *Flusher) FlushDue(now core.Stamp, closing bool) (did bool, err error) {
	ss := fl.takeDue(now, closing)
	if len(ss) == 0 {
		return false, nil
	}
	err = fl.flushSegments(ss)
	for i := 0; i < len(ss) && err == nil && !closing; i++ {
		err = fl.rollIfRequested(ss[i])
	}
	if core.KindOf(err) == core.Full && !closing {
		fl.index.Lock()
		for _, s := range ss {
			fl.EnqueueLocked(s)
		}
		fl.index.Unlock()
	}
	return true, err
}

// takeDue removes the next streams to flush from the queue.
func (fl *Flusher) takeDue(now core.Stamp, closing bool) (ss []*index.Stream) {
	fl.index.Lock()
	defer fl.index.Unlock()
	n, limit := min(len(fl.queue), ChecksPerStep), FlushesPerStep
	if closing {
		limit = flushesAtClose
	}
	idleMs := core.Stamp(IdleMs)
	if len(fl.queue) > fewStreams {
		idleMs = FlushAgeMs
	}
	fl.budget.refill(now)
	var left []*index.Stream
	for i, s := range fl.queue[:n] {
		if len(ss) == limit {
			n = i
			break
		}
		end := int64(0)
		if p := s.OpenSegment(false); p != nil {
			end = p.End
		}
		switch {
		case s.PendingCheckpoint != nil || s.PendingReclaim != nil || s.FlushSoon || closing ||
			end == s.IdleEnd && now-s.IdleSince >= idleMs && (!s.Dirty || fl.budget.available()):
			if s.Dirty {
				fl.budget.charge(1)
			}
			s.Queued = false
			ss = append(ss, s)
		default:
			if end != s.IdleEnd {
				s.IdleEnd, s.IdleSince = end, now
			}
			left = append(left, s)
		}
	}
	// Those that were checked move to the back, so that every stream is checked in turn.
	fl.queue = append(slices.Clone(fl.queue[n:]), left...)
	return ss
}

// CheckFiles stops the journal if a file that it writes was removed, moved or replaced, because further writes would be
// lost.
func (fl *Flusher) CheckFiles() error {
	fl.index.Lock()
	hs := fl.files.PinLogs()
	for _, s := range fl.queue {
		if p := s.OpenSegment(false); p != nil {
			// A segment that is not cached is opened by name when it is next used.
			h := fl.files.PinCached(format.FileID{Kind: format.InSegment, Number: p.File})
			if h != nil {
				hs = append(hs, h)
			}
		}
	}
	fl.index.Unlock()
	defer func() { fl.files.Release(hs...) }()
	for _, h := range hs {
		if err := h.Check(); err != nil {
			return fl.dir.Fail(fmt.Errorf("writes to %q are not being persisted: %w", h.Name, err))
		}
	}
	return nil
}
