package index

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/wal"
)

// ApplyLocked applies the next write of the log, which must be flushed.
func (idx *Index) ApplyLocked(batch *wal.Batch) {
	pos := batch.Pos + wal.WriteHeaderBytes
	for h, data := range batch.Frames {
		idx.applyOrWarn(batch.File, &h, data, pos, batch.Seq)
		pos += h.Size()
	}
	idx.applied = batch.Seq
}

// AppliedLocked returns the sequence number of the last applied write.
func (idx *Index) AppliedLocked() uint64 { return idx.applied }

// EndRecovery records the last replayed write. From now on, segments that no stream needs are marked as obsolete.
func (idx *Index) EndRecovery(seq uint64) { idx.applied, idx.recovering = seq, false }

// ApplyFramesLocked applies verified frames at a position of a log file, during recovery.
func (idx *Index) ApplyFramesLocked(f *wal.File, pos int64, frames []byte, seq uint64) {
	for len(frames) > 0 {
		h, err := format.ParseHeader(frames)
		core.Assert(err == nil, "validated write contains an invalid frame: %v", err)
		idx.applyOrWarn(f, &h, frames[format.HeaderBytes:h.Size()], pos, seq)
		frames, pos = frames[h.Size():], pos+h.Size()
	}
}

func (idx *Index) applyOrWarn(f *wal.File, h *format.Header, data []byte, pos int64, seq uint64) {
	if err := idx.applyFrame(f, h, data, pos, seq); err != nil {
		idx.cfg.Warn(fmt.Sprintf("read %q at byte offset %d: %v", f.Name, pos, err))
	}
}

func (idx *Index) applyFrame(f *wal.File, h *format.Header, data []byte, pos int64, seq uint64) error {
	s := idx.GetOrCreateLocked(h.Stream)
	if s.LastLog != f.Gen {
		s.LastLog = f.Gen
		idx.byLog[f.Gen] = append(idx.byLog[f.Gen], s)
	}
	if seq <= s.PackedSeq {
		return nil
	}
	s.Stored = true
	at := format.Location{Kind: format.InLog, File: f.Gen, Pos: pos}
	if s.Removed {
		switch h.Kind {
		case format.NoteRemove, format.NoteTrim, format.NoteFlushed, format.NoteParts, format.NoteCheckpoint,
			format.NoteCompacted, format.NoteDropCatchUp, format.NoteCorruption:
			return nil // the cleaner wrote it before it saw the removal
		}
		s.Removed = false
	}
	if h.IsEntry() {
		idx.DiscardLocked(s.AddEntry(h, data, at))
		return nil
	}
	err := s.ApplyNote(h, data, at, idx.DiscardLocked)
	idx.deleted = idx.deleted || h.Kind == format.NoteRemove // a queue may have forgotten its parts
	if h.Kind == format.NoteReclaim && !idx.recovering {
		idx.QueueReclaimedLocked(s)
	}
	if idx.recovering && (h.Kind == format.NoteSegment || h.Kind == format.NoteParts) {
		idx.ReserveNumbersLocked(s)
	}
	return err
}

// ReserveNumbersLocked prevents the reuse of a recovered stream's segment numbers.
func (idx *Index) ReserveNumbersLocked(s *Stream) {
	for _, ps := range [][]format.Part{s.Parts, s.CatchUp} {
		for i := range ps {
			if ps[i].Kind == format.InSegment {
				idx.files.ReserveNumber(ps[i].File)
			}
		}
	}
}

// DiscardLocked marks the segments among removed parts as obsolete. Recovery removes unused files at its end instead. The caller
// holds the index lock.
func (idx *Index) DiscardLocked(ps []format.Part) {
	if idx.recovering {
		return
	}
	idx.deleted = idx.deleted || len(ps) > 0
	for _, n := range format.SegmentNumbers(ps) {
		idx.files.MarkObsolete(format.FileID{Kind: format.InSegment, Number: n})
	}
	for i := range ps {
		if ps[i].IsSpan() {
			idx.discardedSpans = append(idx.discardedSpans, ps[i])
		}
	}
}

// TakeDiscardedSpans returns the spans that were removed from their streams since the last call.
func (idx *Index) TakeDiscardedSpans() []format.Part {
	idx.Lock()
	defer idx.Unlock()
	spans := idx.discardedSpans
	idx.discardedSpans = nil
	return spans
}

// InLogLocked returns the streams that have frames in a generation of the log.
func (idx *Index) InLogLocked(gen uint64) []*Stream { return idx.byLog[gen] }

// ForgetLogLocked drops the result of InLogLocked for a recycled generation.
func (idx *Index) ForgetLogLocked(gen uint64) { delete(idx.byLog, gen) }

// NeedsPurgeLocked reports whether records were deleted since the last purge began.
func (idx *Index) NeedsPurgeLocked() bool { return idx.deleted }

// SetNeedsPurgeLocked sets the result of NeedsPurgeLocked.
func (idx *Index) SetNeedsPurgeLocked(needed bool) { idx.deleted = needed }

// QueueReclaimedLocked records that a stream may have segments without live records.
func (idx *Index) QueueReclaimedLocked(s *Stream) { idx.reclaimed.Push(s) }

// TakeReclaimed returns the streams that were queued since the last call.
func (idx *Index) TakeReclaimed() []*Stream {
	idx.Lock()
	defer idx.Unlock()
	streams := idx.reclaimed.order
	idx.reclaimed = Queue{}
	return streams
}
