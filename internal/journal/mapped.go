package journal

import (
	"fmt"
	"io"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

// A load with core.Load.Map returns batches that were verified recently as slices of a mapped segment, so that the
// kernel copies them straight from the page cache to a socket. Decision 022 explains why that is safe.
const (
	mappedBytesMin = 64 << 10 // copying less costs less than the additional system calls

	windowBytes     = 16 << 20
	windowAlignment = 2 << 20
	windowsMax      = 32

	// A window is closed once so many sweeps have found it unused. Counting them makes this independent of clock jumps.
	windowSweeps  = 4
	windowSweepMs = 500 // between two sweeps, at least
)

// window is a mapped part of a segment.
type window struct {
	vfs.Mapping
	segment *handle // pinned until the window is closed
	pos     int64
	sweeps  int // since it was last used

	// loads counts the results that were not freed. It protects the window from being replaced, but not from sweeps, so
	// neither a slow client nor a lost result can keep a deleted segment on the disk.
	loads atomic.Int32
}

// windows is the set of open windows. Its lock comes before Journal.mu.
type windows struct {
	mu      sync.Mutex
	open    []*window // least recently used first
	sweptAt core.Stamp
}

// loadMapped returns the result of a load in a window, or nil if the load must read the file.
func (j *Journal) loadMapped(l *core.Load) []core.Entry {
	frames, h := j.findVerified(l)
	if h == nil {
		return nil
	}
	defer j.release([]*handle{h})
	from, to := frames[0].pos, frames[len(frames)-1].end()
	w := j.useWindow(h, from, to)
	if w == nil {
		return nil
	}
	if !w.Cached(from, to) { // an ordinary read waits for the disk where that is monitored, and reports errors
		w.loads.Add(-1)
		return nil
	}
	l.Lent.Back = append(l.Lent.Back, func() { w.loads.Add(-1) })
	l.Lent.Mapped = &mappedBatches{reader: reader{j: j, lent: l.Lent}, window: w, frames: frames, from: from, to: to}
	es := make([]core.Entry, 0, len(frames))
	for i := range frames {
		if f := &frames[i]; f.Kind == uint8(core.EntryBatch) {
			es = append(es, f.ToEntry(w.Slice(f.pos+HeadBytes, f.end())))
		}
	}
	return es
}

// findVerified returns the frames that a load can take from a window, and pins their segment. h is nil if there are none.
func (j *Journal) findVerified(l *core.Load) (frames []verifiedFrame, h *handle) {
	const spanMax = windowBytes - windowAlignment
	j.mu.Lock()
	defer j.mu.Unlock()
	s := j.streams[l.Stream]
	if s == nil || s.removed || l.From < s.start {
		return nil, nil
	}
	i := sort.Search(len(s.parts), func(i int) bool { return s.parts[i].next > l.From })
	if i == len(s.parts) || !mappable(l, &s.parts[i]) {
		return nil, nil
	}
	frames = j.tables.find(&s.parts[i], l.From, min(l.BytesMax, spanMax))
	if len(frames) == 0 || l.FirstMax > 0 && int(frames[0].Length) > l.FirstMax {
		return nil, nil
	}
	if span := frames[len(frames)-1].end() - frames[0].pos; span < mappedBytesMin || span > spanMax {
		return nil, nil
	}
	return frames, j.pin(inSegment, s.parts[i].file)
}

// useWindow returns a window that contains a range of a segment, and counts a load in it. It returns nil if all windows
// are in use, or if the file cannot be mapped.
func (j *Journal) useWindow(h *handle, from, to int64) *window {
	f, err := j.file(h)
	if err != nil {
		return nil
	}
	var unpinned []*handle
	defer func() { j.release(unpinned) }()
	ws := &j.windows
	ws.mu.Lock()
	defer ws.mu.Unlock()
	var w *window
	contains := func(w *window) bool { return w.segment == h && w.pos <= from && to <= w.pos+windowBytes }
	if i := slices.IndexFunc(ws.open, contains); i >= 0 {
		w = ws.open[i]
		ws.open = slices.Delete(ws.open, i, i+1)
	} else {
		if len(ws.open) == windowsMax {
			if i = slices.IndexFunc(ws.open, func(w *window) bool { return w.loads.Load() == 0 }); i < 0 {
				return nil
			}
			unpinned = append(unpinned, ws.close(i))
		}
		w = &window{pos: from - from%windowAlignment}
		if w.Mapping, err = f.Map(w.pos, windowBytes); err != nil {
			return nil
		}
		j.mu.Lock()
		w.segment = j.pin(inSegment, h.key.number)
		j.mu.Unlock()
	}
	ws.open, w.sweeps = append(ws.open, w), 0
	w.loads.Add(1)
	return w
}

// close closes a window, and returns its segment for the caller to release.
func (ws *windows) close(i int) *handle {
	w := ws.open[i]
	w.Close()
	ws.open = slices.Delete(ws.open, i, i+1)
	return w.segment
}

// sweep closes the windows that are no longer used, and returns their segments for the caller to release.
func (ws *windows) sweep(now core.Stamp) (unpinned []*handle) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if since := now - ws.sweptAt; since >= 0 && since < windowSweepMs {
		return nil
	}
	ws.sweptAt = now
	for i := len(ws.open) - 1; i >= 0; i-- {
		if ws.open[i].sweeps++; ws.open[i].sweeps == windowSweeps {
			unpinned = append(unpinned, ws.close(i))
		}
	}
	return unpinned
}

// closeAll is like sweep, but closes every window.
func (ws *windows) closeAll() (unpinned []*handle) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for len(ws.open) > 0 {
		unpinned = append(unpinned, ws.close(0))
	}
	return unpinned
}

// mappedBatches implements core.MappedBatches for the result of one load.
type mappedBatches struct {
	reader   reader // provides the memory for copies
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
	j, segment := m.reader.j, m.window.segment.key.number
	h, f, err := j.use(inSegment, segment) // the window may have been closed
	defer j.release([]*handle{h})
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
		m.err = fmt.Errorf("send bytes %d to %d of %q: %w", m.from, m.to, h.name, err)
		j.mu.Lock()
		j.tables.remove(segment) // the next load reads the file, and reports the damage
		j.mu.Unlock()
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
