package journal

import (
	"sort"

	"trine/internal/core"
	"trine/internal/core/record"
)

// FindStamp gives the first record at or after a stamp that is on disk and not
// trimmed: its offset and its own stamp. Offset -1 where there is none. What is not
// committed yet is found too; the caller knows where that begins.
func (j *Journal) FindStamp(id core.StreamID, stamp core.Stamp) (o core.Offset, at core.Stamp, err error) {
	return j.findPast(id, stamp, false)
}

// findPast does so, and passes over what is damaged if told so.
func (j *Journal) findPast(id core.StreamID, stamp core.Stamp, past bool) (o core.Offset,
	at core.Stamp, err error) {
	err = j.steady("find offset by timestamp", id, func() (changed bool, err error) {
		o, at, changed, err = j.findStamp(&reader{j: j, s: id, past: past}, stamp)
		return changed, err
	})
	return o, at, err
}

func (j *Journal) findStamp(r *reader, stamp core.Stamp) (o core.Offset, at core.Stamp,
	changed bool, err error) {
	id := r.s
	j.mu.Lock()
	s := j.streams[id]
	if s == nil || s.removed {
		j.mu.Unlock()
		return -1, -1, false, &core.Error{Op: "find offset by timestamp", Name: streamName(id), Kind: core.NotExist}
	}
	ver, start := s.ver, s.start
	var ps []part
	var hs []*handle
	for i := range s.parts {
		if p := &s.parts[i]; p.stamp >= stamp && p.next > start && len(ps) < loadPartsMax {
			ps = append(ps, *p)
			hs = append(hs, j.pin(p.kind, p.file))
		}
	}
	j.mu.Unlock()
	o, at = -1, -1
	for i := range ps {
		if o, at, err = r.findIn(hs[i], &ps[i], stamp, start); err != nil || o >= 0 {
			break
		}
	}
	j.release(hs)
	j.mu.Lock()
	defer j.mu.Unlock()
	return o, at, s.ver != ver, err
}

// findIn looks in one part.
func (r *reader) findIn(h *handle, p *part, stamp core.Stamp, start core.Offset) (o core.Offset,
	at core.Stamp, err error) {
	pos := p.pos
	if p.kind == inSegment && p.bytes() >= indexBytesMin {
		marks, err := r.j.index(h, p, r.s)
		if r.passes(err) {
			return -1, -1, nil
		}
		if err != nil {
			return -1, -1, err
		}
		i := sort.Search(len(marks), func(i int) bool { return marks[i].stamp >= stamp })
		if i > 0 {
			pos = marks[i-1].pos
		}
	}
	o, at = -1, -1
	err = r.through(h, p, pos, func(h *Head, data []byte) bool {
		e := h.ToEntry(data)
		f, ok := record.FirstAt(&e, stamp, start, h.Next())
		if ok {
			o, at = f.Offset, f.Stamp
		}
		return !ok
	})
	return o, at, err
}
