package rewrite

import (
	"errors"
	"fmt"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/journal/commit"
	"trine/internal/journal/datadir"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/reader"
	"trine/internal/journal/segment"
)

// ErrUnreadable means that the cleaner must skip a segment, which is corrupt or has just been deleted.
var ErrUnreadable = errors.New("segment is unreadable")

// Config has the settings for New.
type Config struct {
	LargeBytes  int64           // size from which an entry is written in pieces
	CountMemory func(bytes int) // if not nil, receives each change in the memory in use
}

// Rewriter scans and replaces closed segments. Only the cleaner's goroutine uses it.
type Rewriter struct {
	dir      *datadir.Dir
	files    *filecache.Cache
	index    *index.Index
	pipeline *commit.Pipeline
	reader   *reader.Reader
	cfg      Config

	read   int64
	copied atomic.Int64
}

// New returns a rewriter that records replacements through pipeline.
func New(dir *datadir.Dir, files *filecache.Cache, idx *index.Index, pipeline *commit.Pipeline,
	rd *reader.Reader, cfg Config) *Rewriter {
	return &Rewriter{dir: dir, files: files, index: idx, pipeline: pipeline, reader: rd, cfg: cfg}
}

// CopiedBytes returns the size of the entries that were written. Any goroutine may call it.
func (rw *Rewriter) CopiedBytes() int64 { return rw.copied.Load() }

// BytesRead returns the size of the entries that were scanned.
func (rw *Rewriter) BytesRead() int64 { return rw.read }

// CountMemory reports bytes as used until release is called.
func (rw *Rewriter) CountMemory(bytes int) (release func()) {
	if rw.cfg.CountMemory == nil {
		return func() {}
	}
	rw.cfg.CountMemory(bytes)
	return func() { rw.cfg.CountMemory(-bytes) }
}

// Scan passes the entries of a segment to fn until that returns false or an error. It records any corruption that it
// finds. Only the cleaner calls it.
func (rw *Rewriter) Scan(s *index.Stream, p *format.Part, fn func(*format.Header, []byte) (bool, error)) (failure error) {
	err := rw.reader.ScanPart(s, p, func(h *format.Header, data []byte) (more bool) {
		if len(data) > format.LargeDataBytes {
			defer rw.CountMemory(len(data))()
		}
		rw.read += h.Size()
		more, failure = fn(h, data)
		return more && failure == nil
	})
	if err == nil {
		return failure
	}
	d, damaged := err.(*format.CorruptionError)
	if !damaged {
		return err
	}
	rw.index.Lock()
	present := s.Has(p)
	rw.index.Unlock()
	if present {
		rw.index.MarkCorrupt(s.ID, d)
	}
	return ErrUnreadable
}

// Rewrite replaces consecutive segments with one that has the result of fn for each entry, unless that is nil. Indexes,
// offsets and counts stay the same. liveOffsets is stored in the new part.
func (rw *Rewriter) Rewrite(s *index.Stream, old []format.Part, liveOffsets core.Offset,
	fn func(*format.Header, []byte) ([]byte, error)) (err error) {
	out := segment.NewBuilder(rw.files, s.ID, rw.cfg.LargeBytes).Background()
	var written format.Part
	var copied int64
	for i := 0; i < len(old) && err == nil; i++ {
		err = rw.Scan(s, &old[i], func(h *format.Header, data []byte) (bool, error) {
			left, err := fn(h, data)
			if err == nil && left != nil {
				copied += format.HeaderBytes + int64(len(left))
				err = out.Add(h, left)
			}
			return true, err
		})
	}
	if err == nil {
		written, err = out.Finish()
	}
	if d, ok := err.(*format.CorruptionError); ok { // the new segment cannot be opened
		rw.index.MarkCorrupt(s.ID, d)
		err = ErrUnreadable
	}
	if err == nil {
		err = rw.dir.SyncSegmentDir()
	}
	if err == nil {
		written.LiveOffsets = liveOffsets
		err = rw.pipeline.ReplaceSegments(s, old, written)
	}
	rw.index.Lock()
	defer rw.index.Unlock()
	for _, n := range out.Created() {
		if err != nil || s.Removed { // after a failure, datadir keeps the files: the log may refer to them
			rw.files.MarkObsolete(format.FileID{Kind: format.InSegment, Number: n})
		}
	}
	if err == nil {
		rw.copied.Add(copied)
		return nil
	}
	if err == ErrUnreadable {
		return err
	}
	return fmt.Errorf("rewrite segments of %s: %w", format.StreamName(s.ID), err)
}
