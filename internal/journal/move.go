package journal

import (
	"fmt"
	"path"
	"slices"

	"trine/internal/core"
	"trine/internal/core/varint"
)

// copyAll copies what is wanted.
func (r *recycling) copyAll() error {
	for _, m := range r.moves {
		if m.cp {
			if err := r.checkpoint(m); err != nil {
				return err
			}
		}
		for i := range m.runs {
			if err := r.copy(m, &m.runs[i]); err != nil {
				return err
			}
		}
	}
	if len(r.made) > 0 {
		return r.j.fs.SyncDir(path.Join(r.j.dir, segmentDir))
	}
	return nil
}

func (r *recycling) checkpoint(m *move) error {
	c, err := r.j.readCheckpoint(m.s.id, m.cpAt)
	if d, ok := err.(*Damage); ok {
		r.j.found(m.s.id, d)
		if unreadable(err) {
			return err
		}
		m.cp = false
		return nil
	}
	if err != nil {
		return err
	}
	h, b := Head{Stream: m.s.id, Kind: NoteCheckpoint}, varint.EncodeCheckpoint(c)
	if m.cpNew, err = r.pack.add(h, b); err == nil {
		_, err = r.pack.add(h, b) // all that a stream remembers rests on it: readCheckpoint
	}
	return err
}

// copy writes the wanted entries of a run to where they shall be.
func (r *recycling) copy(m *move, u *run) error {
	out := &copyOut{r: r, s: m.s, own: u.own}
	if u.into != nil {
		out.to = *u.into
		out.pos = out.to.end
	}
	for i := range u.old {
		err := r.j.intactEntriesOf(m.s, &u.old[i], func(h *Head, data []byte) bool {
			if u.fill {
				out.add(h, data)
			} else if m.keep.wants(h) {
				out.add(h, m.keep.shrink(h, data))
			}
			return out.err == nil
		})
		if err == nil {
			err = out.err
		}
		if err != nil {
			return err
		}
	}
	if err := out.close(); err != nil {
		return err
	}
	u.made, u.moved = out.to, true
	return nil
}

// intactEntriesOf passes the readable entries of a part to fn, and marks the stream as damaged if
// some are corrupt. It continues after those, because the part may be the only replica of the rest.
func (j *Journal) intactEntriesOf(s *stream, p *part, fn func(*Head, []byte) bool) error {
	last := core.Index(0)
	err := j.entriesOf(s, p, func(h *Head, data []byte) bool {
		last = h.Index
		return fn(h, data)
	})
	d, damaged := err.(*Damage)
	if !damaged {
		return err
	}
	j.found(s.id, d)
	j.mu.Lock()
	file := j.pin(p.kind, p.file)
	j.mu.Unlock()
	defer j.release([]*handle{file})
	r := reader{j: j, s: s.id, past: true}
	err = r.through(file, p, p.pos, func(h *Head, data []byte) bool { return h.Index <= last || fn(h, data) })
	if d, damaged := err.(*Damage); damaged && d.lost() {
		return nil
	}
	return err
}

// copyOut collects entries into one part, of a segment or of the pack.
type copyOut struct {
	r   *recycling
	s   *stream
	own bool
	to  part
	buf []byte
	pos int64 // in the segment, of the start of buf
	err error
}

func (o *copyOut) add(h *Head, data []byte) {
	c := *h
	c.Flags, c.Length = 0, uint32(len(data))
	o.r.copied += c.Size()
	if !o.own {
		at, err := o.r.pack.add(c, data)
		o.err = err
		o.grow(&c, data, at)
		return
	}
	if o.to.kind == 0 {
		n, err := o.r.j.newSegment(o.s.id)
		if err != nil {
			o.err = err
			return
		}
		o.r.made = append(o.r.made, n)
		o.to, o.pos = part{file: n}, segmentHead
	}
	at := place{inSegment, o.to.file, o.pos + int64(len(o.buf))}
	o.grow(&c, data, at)
	if int64(len(data)) < o.r.j.opt.LargeBytes {
		if o.buf = AppendFrame(o.buf, c, data); len(o.buf) >= readBytesMax {
			o.err = o.drain()
		}
		return
	}
	o.buf = appendHead(o.buf, c, data)
	o.err = o.drain()
	for piece := range slices.Chunk(data, int(o.r.j.opt.LargeBytes)) {
		if o.err == nil {
			o.err = o.write(piece)
		}
	}
}

func (o *copyOut) grow(h *Head, data []byte, at place) {
	ps := []part{o.to}
	if o.to.kind == 0 {
		ps = ps[:0]
	}
	gaps := len(ps) > 0 && h.Index != o.to.last+1
	if len(ps) > 0 && at.pos != o.to.end {
		core.Assert(false, "copied entries are not contiguous")
	}
	appendPart(&ps, h, data, at, nil)
	o.to = ps[len(ps)-1]
	if gaps {
		o.to.flags |= partGaps
	}
}

// drain writes what is gathered and flushes it: whoever waits for the disk meanwhile
// waits for one piece, and not for all that the cleaner copies.
func (o *copyOut) drain() error {
	b := o.buf
	o.buf = o.buf[:0]
	return o.write(b)
}

// write appends b to the segment, and flushes it.
func (o *copyOut) write(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	j := o.r.j
	h, f, err := j.use(inSegment, o.to.file)
	if err == nil {
		if _, err = f.WriteAt(b, o.pos); err != nil {
			err = fmt.Errorf("write segment %q at byte offset %d: %w", h.name, o.pos, err)
		} else {
			err = f.Sync()
		}
	}
	j.release([]*handle{h})
	if err != nil {
		return err
	}
	o.pos += int64(len(b))
	return nil
}

func (o *copyOut) close() error {
	if o.err != nil || !o.own || o.to.kind == 0 {
		return o.err
	}
	return o.drain()
}

// apply puts the new parts in the place of those that moved. What was cut off or
// given up meanwhile stays so.
func (m *move) apply(ps []part) []part {
	out := make([]part, 0, len(ps))
	for i := 0; i < len(ps); {
		u, n := m.runAt(ps[i:])
		if u == nil {
			out = append(out, ps[i])
			i++
			continue
		}
		i += n
		if u.made.kind == 0 {
			continue
		}
		p := u.made
		if last := ps[i-1].last; last < u.old[len(u.old)-1].last {
			if p.first > last && (u.into == nil || u.into.first > last) {
				continue
			}
			if p.last > last {
				p.last, p.flags = last, p.flags|partCut
				p.next = min(p.next, ps[i-1].next)
			}
		}
		if u.into != nil && len(out) > 0 && same(&out[len(out)-1], u.into) {
			out[len(out)-1] = p
			continue
		}
		out = append(out, p)
	}
	return slices.Clone(out) // most were of the files that go: their room goes too
}

func same(a, b *part) bool { return a.kind == b.kind && a.file == b.file && a.pos == b.pos }

// runAt gives the run whose parts ps begins with, and how many of them are left: any may
// have been given up meanwhile.
func (m *move) runAt(ps []part) (*run, int) {
	for i := range m.runs {
		u, n := &m.runs[i], 0
		for k := 0; u.moved && k < len(u.old); k++ {
			if n < len(ps) && same(&ps[n], &u.old[k]) {
				n++
			}
		}
		if n > 0 {
			return u, n
		}
	}
	return nil, 0
}
