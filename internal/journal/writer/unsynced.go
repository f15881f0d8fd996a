package writer

import (
	"fmt"
	"syscall"

	"trine/internal/core"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
)

var (
	errBlocked = fmt.Errorf("an earlier write to this stream was rejected: %w", syscall.ENOSPC)
	errLogFull = fmt.Errorf("no space left for the write-ahead log: %w", syscall.ENOSPC)
)

// Unsynced is a writer for the unsynced path. Only one goroutine may use it at a time. It plans writes until a note would
// have to follow planned entries of its stream. It then executes the plan: first all notes, then all entries.
type Unsynced struct {
	group
	appends    []plannedAppend
	appendsTo  map[segmentKey]bool    // with entries in appends
	deferred   map[core.StreamID]bool // with anything in appends that follows the notes
	incomplete map[core.StreamID]bool // lack entries that were planned in this call
	toFlush    []core.StreamID        // that have reached LocalRules.FlushRecords, or have a write with Sync
	newFile    bool
	catchUp    bool // the call is WriteCatchUp
}

type plannedAppend struct {
	s *index.Stream
	w *core.Write
}

// Write appends entries to their streams' open segments, and returns when they are in the page cache.
func (u *Unsynced) Write(ws []core.Write) ([]Rejection, error) { return u.run(ws, false) }

// WriteSlow is like Write, but first waits while the disk is far behind these streams. See [Set.SlowStreams].
func (u *Unsynced) WriteSlow(ws []core.Write) ([]Rejection, error) {
	u.set.awaitRoom(ws)
	return u.run(ws, false)
}

// WriteCatchUp stores catch-up entries of streams on either path in segments, and returns when the disk has nearly caught
// up with them. A write with Sync flushes its stream.
func (u *Unsynced) WriteCatchUp(ws []core.Write) ([]Rejection, error) {
	rejected, err := u.run(ws, true)
	if err != nil || u.set.dir.Volume == nil {
		return rejected, err
	}
	if names := u.set.segmentNames(ws, true); len(names) > 0 { // clients wait for the writes that only have Sync
		u.set.dir.Volume.Pace(names...)
	}
	return rejected, nil
}

func (u *Unsynced) run(ws []core.Write, catchUp bool) ([]Rejection, error) {
	if err := u.set.dir.Writable(); err != nil {
		return nil, err
	}
	size := entryBytes(ws)
	u.set.written.Add(size)
	u.begin(u.set.appending.Add(size) - size)
	defer u.set.appending.Add(-size)
	defer u.end()
	u.catchUp, u.newFile = catchUp, false
	if u.appendsTo == nil || len(u.appendsTo)+len(u.deferred) > core.KeptMost { // a map never shrinks
		u.appendsTo, u.deferred = map[segmentKey]bool{}, map[core.StreamID]bool{}
	}
	for i := range ws {
		first, then := splitWrite(&ws[i])
		ok, err := u.planOrReject(first)
		if ok && then != nil {
			_, err = u.planOrReject(then)
		}
		if err != nil {
			return u.rejected, err
		}
	}
	err := u.execute()
	return u.rejected, err
}

// end ends a call. Control records are rarely large on this path, so a large buffer for them is not kept.
func (u *Unsynced) end() {
	u.group.end()
	u.incomplete = nil
	if len(u.batches) > 0 && u.batches[0].Cap() > format.LargeDataBytes {
		u.batches = nil
	}
}

// splitWrite splits a write whose notes must follow its entries: an install follows catch-up entries, and votes and trims
// follow all entries.
func splitWrite(w *core.Write) (one, other *core.Write) {
	if len(w.Entries) == 0 || w.State == nil && w.Trim == 0 && (!w.Fill || w.Install == nil) {
		return w, nil
	}
	first, then := *w, *w
	first.State, first.Trim, first.Checkpoint, first.Reclaim = nil, 0, nil, nil
	then.Keep, then.Remove, then.Cut, then.Entries, then.Fill, then.Anew = nil, false, 0, nil, false, false
	if w.Fill {
		first.Install, first.Cut = nil, 0
		then.Cut = w.Cut
	} else {
		then.Install = nil
	}
	return &first, &then
}

// planOrReject plans a write, or rejects it. An error means that the journal has stopped.
func (u *Unsynced) planOrReject(w *core.Write) (ok bool, err error) {
	err = u.plan(w)
	if err == nil {
		return true, nil
	}
	if core.KindOf(err) == core.Unknown {
		return false, u.set.dir.Fail(err)
	}
	u.reject(w, err)
	return false, nil
}

func (u *Unsynced) plan(w *core.Write) error {
	again := w.Fill && len(w.Entries) > 0 && w.Entries[0].Index <= u.stream(w.Stream).PlannedCatchUp
	if (w.Remove || w.Install != nil || w.Cut != 0 || w.State != nil || w.Trim != 0 ||
		w.Keep != nil || w.Anew || again) &&
		u.deferred[w.Stream] {
		if err := u.execute(); err != nil {
			return err
		}
		u.batches = u.batches[:0]
	}
	if err := u.validate(w); err != nil {
		return err
	}
	u.split()
	batch, s := &u.batches[len(u.batches)-1], u.stream(w.Stream)
	batch.Requests = append(batch.Requests, w)
	u.truncateCorrupt(s, batch, w)
	if w.Remove {
		u.remove(s, batch)
	}
	if !u.catchUp {
		if err := u.switchPath(s, batch, w, core.FlushLazy); err != nil {
			return err
		}
	}
	if w.Anew {
		u.dropCatchUp(s, batch)
	}
	if err := u.installAndTruncate(s, batch, w); err != nil {
		return err
	}
	if w.Install != nil && !w.Fill && len(w.Entries) > 0 {
		// The entries replace some that may have been acknowledged, so they must take effect together with the note.
		u.addEntries(s, batch, w, 0)
		rest := *w
		rest.Entries, w = nil, &rest
	}
	if err := u.flushTrimmed(s, w.Trim); err != nil {
		return err
	}
	u.addState(batch, w)
	if len(w.Entries) > 0 {
		if l := (segmentKey{w.Stream, w.Fill}); !u.appendsTo[l] {
			u.appendsTo[l] = true
			if err := u.ensureSegment(s, batch, w); err != nil {
				return err
			}
		}
		if last := w.Entries[len(w.Entries)-1].Index; w.Fill {
			s.PlannedCatchUp = last
		} else {
			s.PlannedLast = last
		}
	}
	if w.Checkpoint != nil {
		s.PlannedCheckpoint = max(s.PlannedCheckpoint, w.Checkpoint.Index)
	}
	u.deferred[w.Stream] = u.deferred[w.Stream] || len(w.Entries) > 0 || w.Checkpoint != nil ||
		w.Reclaim != nil
	u.appends = append(u.appends, plannedAppend{s, w})
	return nil
}

// ensureSegment removes a stream's idle mark, and begins a segment unless it has an open one that can take the write.
func (u *Unsynced) ensureSegment(s *index.Stream, batch *wal.Batch, w *core.Write) error {
	u.set.index.Lock()
	markedIdle := false
	if !w.Fill {
		markedIdle = u.set.flusher.BeginAppendLocked(s)
	}
	old, roll := u.set.openSegmentLocked(s, w.Fill)
	u.set.index.Unlock()
	if markedIdle {
		u.lockSegment(s) // waits for a mark that is being logged
		batch.Add(format.Header{Stream: s.ID, Kind: format.NoteWritePath, Count: int32(core.FlushLazy)}, nil)
	}
	if old.Kind != 0 && !u.closed[segmentKey{s.ID, w.Fill}] && !roll && old.Last < w.Entries[0].Index {
		return nil
	}
	u.lockSegment(s)
	// The new file comes first, so that a journaling file system stores its name with the flush of the old one.
	n, err := u.set.files.CreateSegment(s.ID)
	if err != nil {
		return err
	}
	u.newFile, u.segments = true, append(u.segments, newSegment{s.ID, n})
	if err := u.closeSegment(s, batch, w.Fill); err != nil {
		return err
	}
	e := &w.Entries[0]
	batch.Add(format.Header{Stream: s.ID, Kind: format.NoteSegment}, format.SegmentNote(n, e.Index, e.Base, w.Fill))
	u.set.index.Lock()
	s.MustRoll = false
	u.set.index.Unlock()
	return nil
}

// execute commits the planned notes, and then appends the planned entries.
func (u *Unsynced) execute() error {
	defer u.unlockSegments()
	defer u.resetPlan()
	if u.newFile {
		u.newFile = false
		if err := u.set.dir.SyncSegmentDir(); err != nil {
			return u.set.dir.Fail(err)
		}
	}
	before := len(u.rejected)
	u.closed = nil
	if err := u.commit(); err != nil {
		return err
	}
	logFull := len(u.rejected) > before
	u.rejected = u.rejected[:before]
	if logFull {
		u.removeUnusedSegments()
	}
	u.segments = nil
	for _, a := range u.appends {
		var err error
		switch {
		case logFull:
			err = errLogFull
		case u.incomplete[a.s.ID] && (len(a.w.Entries) > 0 || a.w.Checkpoint != nil):
			err = errBlocked
		case len(a.w.Entries) > 0:
			err = u.append(a.s, a.w)
		}
		switch {
		case err == nil:
			u.set.flusher.DeferCheckpoint(a.s, a.w)
		case vfs.Full(err):
			u.rejectAppend(a.w, err)
		default:
			return u.set.dir.Fail(err)
		}
	}
	if u.catchUp {
		return u.syncCatchUp()
	}
	return u.set.flusher.SyncStreams(u.toFlush)
}

// rejectAppend rejects a write that was planned, and then found no space.
func (u *Unsynced) rejectAppend(w *core.Write, cause error) {
	if u.incomplete == nil {
		u.incomplete = map[core.StreamID]bool{}
	}
	u.incomplete[w.Stream] = true
	u.reject(w, &core.Error{Op: "write journal", Name: format.StreamName(w.Stream), Kind: core.Full, Err: cause})
}

// resetPlan empties the plan, and allows the flusher to close its segments again.
func (u *Unsynced) resetPlan() {
	u.set.index.Lock()
	defer u.set.index.Unlock()
	for l := range u.appendsTo {
		if !l.catchUp {
			u.set.index.GetOrCreateLocked(l.stream).Writing = false
		}
	}
	clear(u.appendsTo)
	clear(u.deferred)
	u.appends, u.toFlush = core.Emptied(u.appends), nil
}

// syncCatchUp flushes the open segments of each stream that has a write with Sync.
func (u *Unsynced) syncCatchUp() error {
	var files []*filecache.Handle
	u.set.index.Lock()
	for _, a := range u.appends {
		if !a.w.Sync {
			continue
		}
		u.toFlush = append(u.toFlush, a.s.ID)
		if p := a.s.OpenSegment(true); p != nil {
			files = append(files, u.set.files.Pin(format.InSegment, p.File))
		}
	}
	u.set.index.Unlock()
	if err := u.set.files.SyncAll(files, true); err != nil {
		return u.set.dir.Fail(err)
	}
	return u.set.flusher.SyncStreams(u.toFlush)
}

// SegmentBuffer returns the capacity of the buffer that the writer keeps for small entries.
func (u *Unsynced) SegmentBuffer() int { return cap(u.buf) }
