package writer

import (
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/journal/commit"
	"trine/internal/journal/datadir"
	"trine/internal/journal/filecache"
	"trine/internal/journal/flusher"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/wal"
)

// Rejection is a write that had no effect. Err has the kind core.Full if the disk has no space, or core.Invalid if the
// write contradicts the stream's state.
type Rejection struct {
	ID  uint64
	Err error
}

// Config has the settings for NewSet.
type Config struct {
	LargeBytes int64                                       // size from which an entry bypasses the log, and is written in pieces
	BaseOffset func(*index.Stream, core.Index) core.Offset // returns an entry's first offset, or -1 if that is unknown
}

// Set is what the writers of one journal share. It is safe for concurrent use.
type Set struct {
	dir      *datadir.Dir
	files    *filecache.Cache
	index    *index.Index
	pipeline *commit.Pipeline
	flusher  *flusher.Flusher
	cfg      Config

	calls     atomic.Uint64 // numbers the calls
	appending atomic.Int64  // bytes that running calls append to segments; not counted as free space
	written   atomic.Int64  // see TakeWritten
	appended  atomic.Int64  // bytes appended to segments, except those of large writes
}

// NewSet returns a set without writers.
func NewSet(dir *datadir.Dir, files *filecache.Cache, idx *index.Index, pipeline *commit.Pipeline,
	fl *flusher.Flusher, cfg Config) *Set {
	return &Set{dir: dir, files: files, index: idx, pipeline: pipeline, flusher: fl, cfg: cfg}
}

// NewSynced returns a writer for the synced path.
func (set *Set) NewSynced() *Synced { return &Synced{group: group{set: set}} }

// NewUnsynced returns a writer for the unsynced path.
func (set *Set) NewUnsynced() *Unsynced { return &Unsynced{group: group{set: set}} }

// NewLarge returns a writer for the writes that IsLarge selects.
func (set *Set) NewLarge() *Large { return &Large{set.NewSynced(), set.NewUnsynced()} }

// TakeWritten returns the size of the entries that were submitted since the last call.
func (set *Set) TakeWritten() int64 { return set.written.Swap(0) }

// SegmentBytes returns how many bytes were appended to segments, and how many running calls are appending.
func (set *Set) SegmentBytes() (appended, pending int64) {
	return set.appended.Load(), set.appending.Load()
}

// bufferBytes returns the memory that a wal.Buffer needs for a write's entries, with room for a few notes.
func bufferBytes(w *core.Write) int {
	n := format.LargeSlackBytes
	for i := range w.Entries {
		n += format.HeaderBytes
		if e := &w.Entries[i]; wal.Copies(e) {
			n += len(e.Data)
		}
	}
	return n
}

// entryBytes returns the size of the frames for the entries of writes.
func entryBytes(ws []core.Write) (n int64) {
	for i := range ws {
		for k := range ws[i].Entries {
			n += int64(format.HeaderBytes + len(ws[i].Entries[k].Data))
		}
	}
	return n
}
