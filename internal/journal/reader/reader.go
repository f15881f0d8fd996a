package reader

import (
	"errors"
	"fmt"
	"sort"
	"sync"

	"trine/internal/core"
	"trine/internal/journal/datadir"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/kept"
)

const (
	ReadBytesMin  = 64 << 10
	ReadBytesMax  = format.ChunkBytes // 1 MiB from anywhere between two index points is one read
	loadPartsMax  = 1024
	loadTriesMax  = 4
	IndexSpacing  = 64 << 10 // bytes between two points of a sparse index
	indexBytesMin = 2 * IndexSpacing
)

// Reader reads the entries and checkpoints of all streams. It is safe for concurrent use.
type Reader struct {
	dir   *datadir.Dir
	files *filecache.Cache
	index *index.Index
	kept  *kept.Store

	buffers [len(bufferSizes)]sync.Pool // of *[]byte
	windows windows

	tablesMu    sync.Mutex // guards the following fields; taken after the index lock
	tables      frameTables
	period      uint32     // verifications of earlier periods have expired
	periodStart core.Stamp // when this period began
}

// New returns a reader with empty caches.
func New(dir *datadir.Dir, files *filecache.Cache, idx *index.Index) *Reader {
	return &Reader{dir: dir, files: files, index: idx, kept: kept.NewStore(dir, files)}
}

// Close closes all windows.
func (rd *Reader) Close() {
	rd.files.Release(rd.windows.closeAll()...)
}

// Load returns whole entries in order. A load by index returns all kinds of entries, and one by offset or time only
// batches. Trimmed and reclaimed entries may be included. An empty result means that no later entry exists. The error for
// corrupt data wraps a *format.CorruptionError. If corrupt entries may have been dropped, a load by offset or time also
// fails at a gap, unless it sets Past.
func (rd *Reader) Load(l core.Load) (es []core.Entry, err error) {
	if l.Compute != nil {
		l.Compute()
		return nil, nil
	}
	if l.Cleaned {
		return []core.Entry{{Base: rd.index.CompactedOffset(l.Stream)}}, nil
	}
	if len(l.Records) > 0 {
		return rd.loadRecords(l.Stream, l.Records), nil
	}
	if l.ByStamp {
		l.From, _, err = rd.FindStampSkipping(l.Stream, l.Stamp, l.Past)
		if err != nil || l.From < 0 {
			return nil, err
		}
	}
	if l.Map {
		es = rd.loadMapped(&l)
		if es != nil {
			return es, nil
		}
	}
	var oversize oversizeError
	err = rd.retryIfChanged("load", l.Stream, func() (changed bool, err error) {
		es, changed, err = rd.LoadOnce(&l)
		if size, ok := err.(oversizeError); ok {
			oversize, err = size, nil
		}
		if d, damaged := errors.AsType[*format.CorruptionError](err); damaged && l.Uploaded {
			err = errors.New(d.Error()) // the stream has lost nothing
		}
		return changed, err
	})
	if oversize > 0 {
		return nil, &core.Error{Op: "load", Kind: core.TooLarge, Err: oversize}
	}
	return es, err
}

// oversizeError is the size of a first entry that exceeds the FirstMax of its Load.
type oversizeError int

func (e oversizeError) Error() string { return fmt.Sprintf("the first entry has %d bytes", int(e)) }

// EntryBytes returns the memory that the caller needs for the entry.
func (e oversizeError) EntryBytes() int { return int(e) }

// retryIfChanged calls read, and repeats it after an error if the stream's parts were changed meanwhile.
func (rd *Reader) retryIfChanged(op string, id core.StreamID, read func() (changed bool, err error)) error {
	for try := 1; ; try++ {
		changed, err := read()
		if err == nil {
			return nil
		}
		if changed && try < loadTriesMax {
			continue
		}
		var d *format.CorruptionError
		if errors.As(err, &d) {
			rd.index.MarkCorrupt(id, d)
		}
		return &core.Error{Op: op, Name: format.StreamName(id), Kind: core.Unavailable, Err: err}
	}
}

// LoadOnce is one attempt to load by index or offset. It does not mark the stream as corrupt. changed reports whether the
// parts were changed during the read.
func (rd *Reader) LoadOnce(l *core.Load) (es []core.Entry, changed bool, err error) {
	rd.index.Lock()
	s := rd.index.GetLocked(l.Stream)
	if s == nil || s.Removed {
		rd.index.Unlock()
		return nil, false, &core.Error{Op: "load", Name: format.StreamName(l.Stream), Kind: core.NotExist}
	}
	ver, from, gaps := s.Version, l.From, newGapCheck(s, l.Past)
	if !l.ByIndex {
		from = max(from, s.Start)
	}
	ps, hs := rd.pinParts(s, l, from)
	c := cursor{rd: rd, stream: s.ID, skipCorrupt: l.Past, bytesMax: max(l.BytesMax, 1), borrowed: l.Lent,
		checked: verifiedRange{period: rd.Period()}, firstMax: l.FirstMax, from: from}
	rd.index.Unlock()

	passed := func(p *format.Part) bool { return l.ByIndex && p.Last < l.Index || !l.ByIndex && p.Next <= from }
	for i := 0; i < len(ps) && err == nil && !c.full; i++ {
		c.erasable = c.erasable || ps[i].Kind == format.InLog || ps[i].IsSpan()
		err = c.eachRange(hs[i], &ps[i], passed, func(h *filecache.Handle, p *format.Part) (bool, error) {
			err := c.loadRange(h, p, l)
			return !c.full, err
		})
	}
	rd.files.Release(hs...)
	if c.oversize > 0 {
		return nil, false, oversizeError(c.oversize)
	}
	if c.mayHaveSkippedMoved(s, ver) {
		return nil, true, errMoved
	}
	if n := len(ps); l.Past && err == nil && n > 0 && len(c.entries) == 0 { // all of that is lost
		on := *l
		on.Index, on.From = ps[n-1].Last+1, ps[n-1].Next
		return rd.LoadOnce(&on)
	}
	if err != nil && len(c.entries) > 0 {
		err = nil // the entries are intact, and the next load reports the error
	}
	if err == nil && !l.ByIndex {
		c.entries, err = gaps.contiguous(c.entries, from)
	}
	rd.index.Lock()
	changed = s.Version != ver
	rd.index.Unlock()
	return c.entries, changed, err
}

// loadRange adds the wanted entries of a byte range to the result of a load.
func (c *cursor) loadRange(file *filecache.Handle, p *format.Part, l *core.Load) (err error) {
	c.reserveEntries(file, p)
	at := p.Pos
	c.exact = p.Kind == format.InKept && len(c.entries) > 0
	if p.Kind == format.InSegment {
		at, c.exact, err = c.rd.start(file, p, l, c.from)
	}
	if err == nil {
		err = c.readSkipping(file, p, at, func(h *format.Header, data []byte) bool {
			if mappable(l, p) {
				c.recordFrame(h, data)
			}
			return c.take(h, data, l, c.from)
		})
	}
	c.saveVerified(file)
	c.keepFrames(p, err)
	if c.full && p.Kind == format.InSegment {
		hintsOf(file).saveResumePoint(c.next)
	}
	if c.skips(err) {
		return nil
	}
	return err
}

// pinParts copies the parts that a load wants and pins their files.
func (rd *Reader) pinParts(s *index.Stream, l *core.Load, from core.Offset) ([]format.Part, []*filecache.Handle) {
	i := sort.Search(len(s.Parts), func(i int) bool {
		if l.ByIndex {
			return s.Parts[i].Last >= l.Index
		}
		return s.Parts[i].Next > from
	})
	var ps []format.Part
	var hs []*filecache.Handle
	for bytes := int64(0); i < len(s.Parts) && len(ps) < loadPartsMax; i++ {
		p := s.Parts[i]
		if p.Last < p.First || !l.ByIndex && p.Next == p.Base {
			continue
		}
		ps = append(ps, p)
		hs = append(hs, rd.files.Pin(p.Kind, p.File))
		bytes += p.Bytes()
		if len(ps) > 1 && bytes > int64(l.BytesMax)+p.Bytes() {
			break
		}
	}
	return ps, hs
}

// BaseOffset returns the first offset of the entry at an index, or -1 if it cannot be read.
func (rd *Reader) BaseOffset(s *index.Stream, at core.Index) core.Offset {
	es, _ := rd.Load(core.Load{Stream: s.ID, ByIndex: true, Index: at, BytesMax: 1})
	if len(es) == 0 || es[0].Index != at {
		return -1
	}
	return es[0].Base
}

// ScanPart passes the entries of a part to fn until that returns false.
func (rd *Reader) ScanPart(s *index.Stream, p *format.Part, fn func(*format.Header, []byte) bool) error {
	h := rd.files.Pin(p.Kind, p.File)
	defer rd.files.Release(h)
	c := cursor{rd: rd, stream: s.ID}
	more := true
	return c.eachRange(h, p, nonePassed, func(file *filecache.Handle, p *format.Part) (bool, error) {
		err := c.readPart(file, p, p.Pos, func(h *format.Header, data []byte) bool {
			more = fn(h, data)
			return more
		})
		return more, err
	})
}

// SalvagePart passes the readable entries of a part to fn, and marks the stream as corrupt if some are corrupt. It
// continues after those, because the part may be the only replica of the rest.
func (rd *Reader) SalvagePart(s *index.Stream, p *format.Part, fn func(*format.Header, []byte) bool) error {
	last := core.Index(0)
	err := rd.ScanPart(s, p, func(h *format.Header, data []byte) bool {
		last = h.Index
		return fn(h, data)
	})
	d, damaged := err.(*format.CorruptionError)
	if !damaged {
		return err
	}
	rd.index.MarkDropped(s.ID, d)
	file := rd.files.Pin(p.Kind, p.File)
	defer rd.files.Release(file)
	c := cursor{rd: rd, stream: s.ID, skipCorrupt: true}
	err = c.readSkipping(file, p, p.Pos, func(h *format.Header, data []byte) bool { return h.Index <= last || fn(h, data) })
	if d, damaged := err.(*format.CorruptionError); damaged && d.Permanent() {
		return nil
	}
	return err
}
