package index

import (
	"slices"
	"sort"

	"trine/internal/core"
	"trine/internal/journal/format"
)

// Stream is all that the journal keeps in memory for one stream. The index lock guards it, except for WriterState.
type Stream struct {
	ID            core.StreamID
	Path          core.Flush
	MarkedIdle    bool // the log records that all entries of the unsynced path are flushed
	Stored        bool // the disk has a record of the stream
	Removed       bool // that record is its removal
	NeedsTruncate bool // recovery has dropped the entries after a corruption, and the log does not record that yet
	HasCheckpoint bool
	Version       uint32 // changes when a copy of Parts becomes invalid
	State         core.HardState
	Retention     *core.Keep
	Checkpoint    CheckpointInfo
	CheckpointAt  format.Location
	Start         core.Offset
	Reclaim       *core.Reclaim
	Parts         []format.Part // in index order
	CatchUp       []format.Part // fetched entries that wait for their checkpoint
	Last          core.Index
	Compacted     core.Index // the last compacted entry
	Corruption    string

	CorruptInPlace bool // no corrupt entry has been dropped from Parts, so a read of one fails; kept in memory only
	Undecodable    UndecodableBatch
	Unconfirmed    bool // Retention was written by an earlier process, and may be outdated
	MayBeTruncated bool // see core.Recovered.Unflushed

	FileRefs
	WriterState
	FlushState
	CleanerState
}

// CheckpointInfo has the fields of a checkpoint that are kept in memory.
type CheckpointInfo struct {
	Index       core.Index
	Epoch       core.Epoch
	Next, Start core.Offset
	Gen         core.Generation
}

// FileRefs records which shared files refer to a stream. It outlasts the stream's removal.
type FileRefs struct {
	LastPack     uint64 // the pack with the newest descriptor
	Tombstoned   bool   // that descriptor records the removal
	LastLivePack uint64 // if Tombstoned, the last pack that describes the stream as present
	LastLog      uint64 // the last generation of the log with a frame of the stream
	PackedSeq    uint64 // recovery skips the writes up to this one, because the descriptor includes them
}

// WriterState belongs to the stream's current writer, which uses it without the lock. The planned values include the
// writes of the current call that are not applied yet.
type WriterState struct {
	Call              uint64 // the call for which the planned values are valid
	PlannedLast       core.Index
	PlannedCatchUp    core.Index
	PlannedCheckpoint core.Index
	PlannedPath       core.Flush
	PlannedStored     bool
	TornSegment       uint64 // the segment that has bytes of a rejected write after its end
	RejectedAttempt   uint64 // see core.Write.Attempt
}

// FlushState describes the open segment. Package flusher shares it with the stream's writer.
type FlushState struct {
	Queued    bool         // the stream is in the flusher's queue
	FlushSoon bool         // see core.Write.FlushSoon
	MustRoll  bool         // the next write must begin a new segment
	Writing   bool         // a writer is about to append, so the segment must stay open
	Dirty     bool         // the segment was written since its last flush began
	FlushAt   int64        // when the oldest unflushed write is due
	Durable   *format.Part // the segment at its last recorded flush

	MarkingIdle bool   // an idle mark is being logged
	Resumptions uint8  // how often a write has recently removed that mark
	QuietRounds uint16 // rounds of the cleaner since the last write

	PendingCheckpoint *core.Checkpoint // is stored once the entries that it covers are flushed
	PendingReclaim    *core.Reclaim

	IdleEnd   int64      // the segment's end at the last check
	IdleSince core.Stamp // when that last changed
	SeenFile  uint64     // the open segment in which the cleaner last saw records
	SeenAt    core.Stamp // when it first saw them
}

// CleanerState is the cleaner's progress in a stream. A restart forgets it.
type CleanerState struct {
	Partial *PartialEntry          // where the last compaction stopped, if its keys did not fit
	Uses    map[uint64]*SegmentUse // by format.Part.Key

	Publishing *Publication // not nil while a pack with the stream's new parts is being flushed
}

// Publication records what happens to a stream between the encoding of its descriptor and the switch to the new parts.
// Recovery applies the same notes to the new parts, and must not need a file that the switch has freed.
type Publication struct {
	CutAt   core.Index  // the lowest index from which entries were truncated, or 0
	CutBase core.Offset // its offset, or -1 if that is unknown
}

// PartialEntry is a batch in which only the keys below an offset were compacted. A restart forgets it, and repeats them.
type PartialEntry struct {
	Index core.Index
	Epoch core.Epoch
	Next  core.Offset
}

// Matches reports whether h is the header of this entry. p may be nil.
func (p *PartialEntry) Matches(h *format.Header) bool {
	return p != nil && p.Index == h.Index && p.Epoch == h.Epoch
}

// SegmentUse decides when to measure a segment in which most records are live. Those may be the small ones.
type SegmentUse struct {
	Live         core.Offset // live records
	Since        core.Stamp  // when that number last changed; a segment that is being consumed is not measured
	MeasureBelow core.Offset
}

func (s *Stream) bytes() (n int64) {
	for i := range s.Parts {
		n += s.Parts[i].Bytes()
	}
	return n
}

// OpenSegment returns the segment to which regular or catch-up entries are appended, or nil.
func (s *Stream) OpenSegment(catchUp bool) *format.Part {
	ps := s.Parts
	if catchUp {
		ps = s.CatchUp
	}
	if n := len(ps); n > 0 && ps[n-1].Flags&format.PartOpen != 0 {
		return &ps[n-1]
	}
	return nil
}

// FlushedEnd returns the position up to which the log records a flush of the open segment p.
func (s *Stream) FlushedEnd(p *format.Part) int64 {
	if s.Durable != nil && s.Durable.File == p.File {
		return s.Durable.End
	}
	return p.Pos
}

// StoredPath returns the value that represents Path and MarkedIdle on the disk.
func (s *Stream) StoredPath() uint64 {
	if s.MarkedIdle {
		return format.PathIdle
	}
	return uint64(s.Path)
}

// SetStoredPath is the inverse of StoredPath.
func (s *Stream) SetStoredPath(path uint64) {
	s.Path, s.MarkedIdle = core.Flush(path), path == format.PathIdle
	if s.MarkedIdle {
		s.Path = core.FlushLazy
	}
}

// RefersTo reports whether a file contains a part or the checkpoint of the stream.
func (s *Stream) RefersTo(k format.FileKind, file uint64) bool {
	if s.CheckpointAt.Kind == k && s.CheckpointAt.File == file {
		return true
	}
	for _, ps := range [][]format.Part{s.Parts, s.CatchUp} {
		for i := range ps {
			if ps[i].Kind == k && ps[i].File == file {
				return true
			}
		}
	}
	return false
}

// Has reports whether the stream still has a segment or span.
func (s *Stream) Has(p *format.Part) bool {
	return slices.ContainsFunc(s.Parts, func(q format.Part) bool { return q.Key() == p.Key() })
}

// Span returns the span that begins at an index and covers the kept file of a generation, or nil.
func (s *Stream) Span(first core.Index, gen uint64) *format.Part {
	i := sort.Search(len(s.Parts), func(i int) bool { return s.Parts[i].First >= first })
	for ; i < len(s.Parts) && s.Parts[i].First == first; i++ {
		if s.Parts[i].Covers(gen) {
			return &s.Parts[i]
		}
	}
	return nil
}

// AddEntry adds an entry at a location. It returns the catch-up parts that the entry replaces.
func (s *Stream) AddEntry(h *format.Header, data []byte, at format.Location) (replaced []format.Part) {
	ps := &s.Parts
	if h.Flags&format.FlagCatchUp != 0 {
		ps = &s.CatchUp
		if n := len(*ps); n > 0 && (*ps)[n-1].Last >= h.Index {
			*ps, replaced = format.TruncateParts(*ps, h.Index)
		}
	} else {
		if s.Last >= h.Index { // a repeated index implies a truncation
			*ps, _ = format.TruncateParts(*ps, h.Index)
			s.Version++
		}
		s.Last = h.Index
	}
	format.LimitTruncatedPart(*ps, h.Base)
	format.AddEntry(ps, h, data, at, s.Retention)
	return replaced
}
