package reader

import (
	"fmt"
	"io"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/vfs"
)

// A load with core.Load.Map returns batches that were verified recently as slices of a mapped segment, so that the
// kernel copies them straight from the page cache to a socket. Decision 022 explains why that is safe.
const (
	MappedBytesMin = 64 << 10 // copying less costs less than the additional system calls

	windowBytes     = 16 << 20
	windowAlignment = 2 << 20
	windowsMax      = 32

	// A window is closed once so many sweeps have found it unused. Counting them makes this independent of clock jumps.
	WindowSweeps  = 4
	WindowSweepMs = 500 // between two sweeps, at least
)

// window is a mapped part of a segment.
type window struct {
	vfs.Mapping
	segment *filecache.Handle // pinned until the window is closed
	pos     int64
	sweeps  int // since it was last used

	// loads counts the results that were not freed. It protects the window from being replaced, but not from sweeps, so
	// neither a slow client nor a lost result can keep a deleted segment on the disk.
	loads atomic.Int32
}

// windows is the set of open windows. Its lock is taken before that of the file cache.
type windows struct {
	mu      sync.Mutex
	open    []*window // least recently used first
	sweptAt core.Stamp
}

// loadMapped returns the result of a load in a window, or nil if the load must read the file.
func (rd *Reader) loadMapped(l *core.Load) []core.Entry {
	frames, h := rd.findVerified(l)
	if h == nil {
		return nil
	}
	defer rd.files.Release(h)
	from, to := frames[0].pos, frames[len(frames)-1].end()
	w := rd.useWindow(h, from, to)
	if w == nil {
		return nil
	}
	if !w.Cached(from, to) { // an ordinary read waits for the disk where that is monitored, and reports errors
		w.loads.Add(-1)
		return nil
	}
	l.Lent.Back = append(l.Lent.Back, func() { w.loads.Add(-1) })
	l.Lent.Mapped = &mappedBatches{reader: cursor{rd: rd, borrowed: l.Lent}, window: w, frames: frames, from: from, to: to}
	es := make([]core.Entry, 0, len(frames))
	for i := range frames {
		if f := &frames[i]; f.Kind == uint8(core.EntryBatch) {
			es = append(es, f.ToEntry(w.Slice(f.pos+format.HeaderBytes, f.end())))
		}
	}
	return es
}

// findVerified returns the frames that a load can take from a window, and pins their segment. h is nil if there are none.
func (rd *Reader) findVerified(l *core.Load) (frames []verifiedFrame, h *filecache.Handle) {
	const spanMax = windowBytes - windowAlignment
	rd.index.Lock()
	defer rd.index.Unlock()
	s := rd.index.GetLocked(l.Stream)
	if s == nil || s.Removed || l.From < s.Start || s.Corruption != "" && !l.Past {
		return nil, nil
	}
	i := sort.Search(len(s.Parts), func(i int) bool { return s.Parts[i].Next > l.From })
	if i == len(s.Parts) || !mappable(l, &s.Parts[i]) {
		return nil, nil
	}
	rd.tablesMu.Lock()
	frames = rd.tables.find(&s.Parts[i], l.From, min(l.BytesMax, spanMax))
	rd.tablesMu.Unlock()
	if len(frames) == 0 || l.FirstMax > 0 && int(frames[0].Length) > l.FirstMax {
		return nil, nil
	}
	if span := frames[len(frames)-1].end() - frames[0].pos; span < MappedBytesMin || span > spanMax {
		return nil, nil
	}
	return frames, rd.files.Pin(format.InSegment, s.Parts[i].File)
}

// useWindow returns a window that contains a range of a segment, and counts a load in it. It returns nil if all windows
// are in use, or if the file cannot be mapped.
func (rd *Reader) useWindow(h *filecache.Handle, from, to int64) *window {
	f, err := rd.files.Open(h)
	if err != nil {
		return nil
	}
	var unpinned []*filecache.Handle
	defer func() { rd.files.Release(unpinned...) }()
	ws := &rd.windows
	ws.mu.Lock()
	defer ws.mu.Unlock()
	var w *window
	contains := func(w *window) bool { return w.segment == h && w.pos <= from && to <= w.pos+windowBytes }
	if i := slices.IndexFunc(ws.open, contains); i >= 0 {
		w = ws.open[i]
		ws.open = slices.Delete(ws.open, i, i+1)
	} else {
		if len(ws.open) == windowsMax {
			i = slices.IndexFunc(ws.open, func(w *window) bool { return w.loads.Load() == 0 })
			if i < 0 {
				return nil
			}
			unpinned = append(unpinned, ws.close(i))
		}
		w = &window{pos: from - from%windowAlignment}
		w.Mapping, err = f.Map(w.pos, windowBytes)
		if err != nil {
			return nil
		}
		w.segment = rd.files.Pin(format.InSegment, h.ID.Number)
	}
	ws.open, w.sweeps = append(ws.open, w), 0
	w.loads.Add(1)
	return w
}

// close closes a window, and returns its segment for the caller to release.
func (ws *windows) close(i int) *filecache.Handle {
	w := ws.open[i]
	w.Close()
	ws.open = slices.Delete(ws.open, i, i+1)
	return w.segment
}

// sweep closes the windows that are no longer used, and returns their segments for the caller to release.
func (ws *windows) sweep(now core.Stamp) (unpinned []*filecache.Handle) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if since := now - ws.sweptAt; since >= 0 && since < WindowSweepMs {
		return nil
	}
	ws.sweptAt = now
	for i := len(ws.open) - 1; i >= 0; i-- {
		ws.open[i].sweeps++
		if ws.open[i].sweeps == WindowSweeps {
			unpinned = append(unpinned, ws.close(i))
		}
	}
	return unpinned
}

// closeAll is like sweep, but closes every window.
func (ws *windows) closeAll() (unpinned []*filecache.Handle) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for len(ws.open) > 0 {
		unpinned = append(unpinned, ws.close(0))
	}
	return unpinned
}

// mappedBatches implements core.MappedBatches for the result of one load.
type mappedBatches struct {
	reader   cursor // provides the memory for copies
	window   *window
	frames   []verifiedFrame
	from, to int64 // their range in the segment
	err      error // of an earlier Detach
}

func (m *mappedBatches) position(b []byte) (pos int64, ok bool) {
	pos, ok = m.window.Position(b)
	return pos, ok && len(b) > 0 && pos >= m.from && pos+int64(len(b)) <= m.to
}

func (m *mappedBatches) Header(batch []byte) []byte {
	if pos, ok := m.position(batch); ok {
		return m.frames[searchFrames(m.frames, pos)].header[:]
	}
	return nil
}

func (m *mappedBatches) Detach(parts [][]byte) error {
	if m.err != nil {
		return m.err
	}
	rd, segment := m.reader.rd, m.window.segment.ID.Number
	h, f, err := rd.files.Acquire(format.InSegment, segment) // the window may have been closed
	defer rd.files.Release(h)
	if err == nil {
		err = m.copyParts(f, parts)
	}
	// The last page of a truncated file reads as zeros, without an error.
	var size int64
	if err == nil {
		size, err = f.Size()
	}
	if err == nil && size < m.to {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		m.err = fmt.Errorf("send bytes %d to %d of %q: %w", m.from, m.to, h.Name, err)
		rd.tablesMu.Lock()
		rd.tables.remove(segment) // the next load reads the file, and reports the corruption
		rd.tablesMu.Unlock()
	}
	return m.err
}

func (m *mappedBatches) copyParts(f vfs.File, parts [][]byte) error {
	from, to := m.to, m.from
	for _, p := range parts {
		if pos, ok := m.position(p); ok {
			from, to = min(from, pos), max(to, pos+int64(len(p)))
		}
	}
	if from >= to {
		return nil
	}
	b := m.reader.memory(to - from)
	if err := vfs.ReadFull(f, b, from); err != nil {
		return err
	}
	for i, p := range parts {
		if pos, ok := m.position(p); ok {
			parts[i] = b[pos-from:][:len(p)]
		}
	}
	return nil
}

// UnmapIdle closes the windows that are no longer used. Call it regularly.
func (rd *Reader) UnmapIdle(now core.Stamp) {
	rd.files.Release(rd.windows.sweep(now)...)
}

// WindowUse describes a mapped window.
type WindowUse struct {
	File  string // the segment, which the window pins
	Loads int    // results that refer to the window, and were not freed
}

// Windows describes the open windows, least recently used first.
func (rd *Reader) Windows() (uses []WindowUse) {
	rd.windows.mu.Lock()
	defer rd.windows.mu.Unlock()
	for _, w := range rd.windows.open {
		uses = append(uses, WindowUse{w.segment.Name, int(w.loads.Load())})
	}
	return uses
}
