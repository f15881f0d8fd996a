package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"sort"

	"trine/internal/core"
)

const (
	readBytesMin  = 64 << 10
	readBytesMax  = 1<<20 + 2*markSpacing // a mebibyte from anywhere between two marks is one read
	loadPartsMax  = 1024
	loadTriesMax  = 4
	markSpacing   = 64 << 10 // bytes of a segment from one mark to the next
	indexBytesMin = 2 * markSpacing
)

// mark is one point of a segment's sparse index: the frame at pos is the entry
// index, the next offset before it was base, and no stamp before it is above stamp.
type mark struct {
	pos   int64
	index core.Index
	base  core.Offset
	stamp core.Stamp
}

// Load gives entries from a point on, whole and in order, as far as they are there:
// from the log, packs and segments alike. By index it gives all kinds of entry, by
// offset and stamp batches alone. What a trim or a reclaim gave up may or may not come;
// where nothing comes, nothing is left from there on.
// Many may call it at once. A damaged place gives a *Damage.
func (j *Journal) Load(l core.Load) (es []core.Entry, err error) {
	if l.Compute != nil {
		l.Compute()
		return nil, nil
	}
	if l.Cleaned {
		return []core.Entry{{Base: j.cleanedTo(l.Stream)}}, nil
	}
	if len(l.Records) > 0 {
		return j.loadRecords(l.Stream, l.Records), nil
	}
	if l.ByStamp {
		if l.From, _, err = j.findPast(l.Stream, l.Stamp, l.Past); err != nil || l.From < 0 {
			return nil, err
		}
	}
	if l.Map {
		if es = j.loadMapped(&l); es != nil {
			return es, nil
		}
	}
	var oversize oversizeError
	err = j.steady("load", l.Stream, func() (changed bool, err error) {
		es, changed, err = j.load(&l)
		if size, ok := err.(oversizeError); ok {
			oversize, err = size, nil
		}
		if d, damaged := errors.AsType[*Damage](err); damaged && l.Uploaded {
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

// steady reads, and again where what was read had been cut off or moved meanwhile.
func (j *Journal) steady(op string, id core.StreamID, read func() (changed bool, err error)) error {
	for try := 1; ; try++ {
		changed, err := read()
		if err == nil {
			return nil
		}
		if changed && try < loadTriesMax {
			continue
		}
		var d *Damage
		if errors.As(err, &d) {
			j.found(id, d)
		}
		return &core.Error{Op: op, Name: streamName(id), Kind: core.Unavailable, Err: err}
	}
}

func (j *Journal) load(l *core.Load) (es []core.Entry, changed bool, err error) {
	j.mu.Lock()
	s := j.streams[l.Stream]
	if s == nil || s.removed {
		j.mu.Unlock()
		return nil, false, &core.Error{Op: "load", Name: streamName(l.Stream), Kind: core.NotExist}
	}
	ver, from := s.ver, l.From
	if !l.ByIndex {
		from = max(from, s.start)
	}
	ps, hs := j.choose(s, l, from)
	r := reader{j: j, s: s.id, past: l.Past, bytesMax: max(l.BytesMax, 1), lent: l.Lent,
		sound: sound{round: j.soundRound}, firstMax: l.FirstMax, from: from}
	j.mu.Unlock()

	for i := range ps {
		p := &ps[i]
		r.expect(hs[i], p)
		at := p.pos
		if r.exact = p.kind == inSegment; r.exact {
			at, r.exact, err = j.start(hs[i], p, l, from)
		}
		if err == nil {
			err = r.through(hs[i], p, at, func(h *Head, data []byte) bool {
				if mappable(l, p) {
					r.recordFrame(h, data)
				}
				return r.take(h, data, l, from)
			})
		}
		r.keepSound(hs[i])
		r.keepFrames(p, err)
		if r.full && p.kind == inSegment {
			hs[i].saveResumePoint(r.next)
		}
		if r.passes(err) {
			err = nil
		}
		if err != nil || r.full {
			break
		}
	}
	j.release(hs)
	if r.oversize > 0 {
		return nil, false, oversizeError(r.oversize)
	}
	if n := len(ps); l.Past && err == nil && n > 0 && len(r.es) == 0 { // all of that is lost
		on := *l
		on.Index, on.From = ps[n-1].last+1, ps[n-1].next
		return j.load(&on)
	}
	if err != nil && len(r.es) > 0 {
		err = nil // what stands before is good; the next Load meets the error
	}
	j.mu.Lock()
	changed = s.ver != ver
	j.mu.Unlock()
	return r.es, changed, err
}

// choose copies the parts that a load wants and pins their files.
func (j *Journal) choose(s *stream, l *core.Load, from core.Offset) ([]part, []*handle) {
	i := sort.Search(len(s.parts), func(i int) bool {
		if l.ByIndex {
			return s.parts[i].last >= l.Index
		}
		return s.parts[i].next > from
	})
	var ps []part
	var hs []*handle
	for bytes := int64(0); i < len(s.parts) && len(ps) < loadPartsMax; i++ {
		p := s.parts[i]
		if p.last < p.first || !l.ByIndex && p.next == p.base {
			continue
		}
		ps = append(ps, p)
		hs = append(hs, j.pin(p.kind, p.file))
		if bytes += p.bytes(); len(ps) > 1 && bytes > int64(l.BytesMax)+p.bytes() {
			break
		}
	}
	return ps, hs
}

func (j *Journal) release(hs []*handle) {
	var closing []*handle
	j.mu.Lock()
	for _, h := range hs {
		closing = append(closing, j.unpin(h)...)
	}
	j.mu.Unlock()
	if len(closing) > 0 {
		j.bury(closing...)
	}
}

// reader collects entries.
type reader struct {
	j        *Journal
	s        core.StreamID
	past     bool // as core.Load's
	bytesMax int
	bytes    int
	es       []core.Entry
	full     bool
	lent     *core.Lent // as core.Load's
	unused   []byte     // the rest of the last borrowed buffer
	sound    sound
	verified []verifiedFrame // of the current part
	exact    bool            // the current part is read from the first entry that is wanted
	next     mark            // the current frame; if full is set, the one that did not fit

	firstMax int         // as core.Load's
	from     core.Offset // of the first record that is wanted
	oversize int         // the size of a first entry that exceeds firstMax and was not read, or 0
}

func (r *reader) take(h *Head, data []byte, l *core.Load, from core.Offset) bool {
	if l.ByIndex {
		if h.Index < l.Index {
			return true
		}
	} else if h.Kind != uint8(core.EntryBatch) || h.Next() <= from {
		return true
	}
	size := len(data) + core.EntryOverhead
	if len(r.es) > 0 && r.bytes+size > r.bytesMax {
		r.full = true
		return false
	}
	r.bytes += size
	if l.Positions != nil {
		*l.Positions = append((*l.Positions)[:len(r.es)], r.next.pos+HeadBytes)
	}
	r.es = append(r.es, h.ToEntry(data))
	return true
}

// chunk is how much to read next: what may still be taken, and what may stand before it.
func (r *reader) chunk() int64 {
	left := int64(max(0, r.bytesMax-r.bytes))
	if !r.exact {
		left += markSpacing
	}
	return min(max(left+HeadBytes, readBytesMin), readBytesMax)
}

// sated says, by the head of an entry alone, that no more is to be taken.
func (r *reader) sated(h *Head) bool {
	if len(r.es) == 0 && r.firstMax > 0 && int(h.Length) > r.firstMax && h.Next() > r.from {
		r.oversize = int(h.Length)
	}
	r.full = r.oversize > 0 || len(r.es) > 0 && r.bytes+int(h.Length)+core.EntryOverhead > r.bytesMax
	return r.full
}

// part gives fn the entries of a part, from a frame at pos on, until it says false.
// Their data lies in fresh memory that nobody writes to again.
func (r *reader) part(h *handle, p *part, pos int64, fn func(*Head, []byte) bool) error {
	f, err := r.j.file(h)
	if err != nil {
		return err
	}
	chunk := r.chunk()
	seen, bad := core.Index(0), (*Damage)(nil)
	for pos < p.end {
		b, lack := readSome(f, r.memory(min(chunk, p.end-pos)), pos)
		var at, need int64
		for at < int64(len(b)) {
			n, more := skip(p.kind, b[at:], pos+at)
			if more > 0 {
				need = more
				break
			}
			if n > 0 { // an empty write may follow
				at = min(at+n, p.end-pos)
				if at >= int64(len(b)) {
					break
				}
				continue
			}
			hd, err := ParseHead(b[at:])
			if int64(len(b))-at < HeadBytes {
				need = HeadBytes
				break
			}
			if err != nil || hd.Size() > p.end-pos-at {
				return &Damage{h.name, pos + at, errors.New("invalid frame header")}
			}
			mine := hd.Stream == r.s && hd.Entry() && hd.Index > seen &&
				(hd.Flags&FlagFill != 0) == (p.flags&partFill != 0)
			r.next = mark{pos: pos + at, index: hd.Index, base: hd.Base}
			if hd.Size() > int64(len(b))-at {
				if mine && r.sated(&hd) {
					return nil
				}
				need = hd.Size()
				break
			}
			full, data, err := r.frame(b[at:], pos+at)
			if err != nil && (mine || p.kind != inLog) {
				return &Damage{h.name, pos + at, err}
			}
			if err != nil && bad == nil {
				bad = &Damage{h.name, pos + at, err} // of another, unless ours are missing
			}
			if mine {
				if hd.Index > p.last || seen > 0 && full.Index != seen+1 && p.flags&partGaps == 0 {
					return missing(h, p, seen, bad)
				}
				seen = full.Index
				if !fn(&full, data[:len(data):len(data)]) || seen == p.last {
					return nil
				}
			}
			at += hd.Size()
		}
		if lack != nil { // all before was given
			return &Damage{h.name, pos + min(at, int64(len(b))), lack}
		}
		if at == 0 && (need <= int64(len(b)) || pos+int64(len(b)) == p.end) {
			return &Damage{h.name, pos, errors.New("invalid frame header")}
		}
		pos += at
		chunk = max(r.chunk(), need)
	}
	return missing(h, p, seen, bad)
}

// missing says what is wrong when a part ends before its last entry was seen. bad is
// a frame in it that might have been the one.
func missing(h *handle, p *part, seen core.Index, bad *Damage) error {
	if bad != nil {
		return bad
	}
	if seen < p.last && p.flags&partGaps == 0 {
		return &Damage{h.name, p.end, fmt.Errorf("entries after %d are missing", seen)}
	}
	return nil
}

// skip gives how many bytes at the start of b are the log's own, not frames; more
// says how many bytes are needed to tell.
func skip(k placeKind, b []byte, pos int64) (n, more int64) {
	if k != inLog {
		return 0, 0
	}
	pad := -pos & 7
	if int64(len(b)) < pad+TrailerBytes {
		if len(b) >= HeadBytes {
			return 0, 0
		}
		return 0, HeadBytes
	}
	t := b[pad:]
	if binary.BigEndian.Uint32(t) != TrailerMagic {
		return 0, 0
	}
	size := TrailerBytes + 8*int64(binary.BigEndian.Uint32(t[4:]))
	if int64(len(t)) < size {
		if size > joinBytesMax {
			return 0, 0
		}
		return 0, pad + size + WriteHeadBytes
	}
	if crc32.Checksum(t[:size-4], Castagnoli) != binary.BigEndian.Uint32(t[size-4:]) {
		return 0, 0
	}
	return pad + size + WriteHeadBytes, 0
}

// seek finds where in a segment to begin.
func (j *Journal) seek(h *handle, p *part, l *core.Load, from core.Offset) (int64, error) {
	marks, err := j.index(h, p, l.Stream)
	if err != nil {
		return 0, err
	}
	i := sort.Search(len(marks), func(i int) bool {
		if l.ByIndex {
			return marks[i].index > l.Index
		}
		return marks[i].base > from
	})
	if i == 0 {
		return p.pos, nil
	}
	return marks[i-1].pos, nil
}

// index gives a segment's sparse index, reading on from where it ends. It passes over what
// is damaged: who reads there meets that himself.
func (j *Journal) index(h *handle, p *part, id core.StreamID) ([]mark, error) {
	f, err := j.file(h)
	r := reader{j: j, s: id}
	if err != nil {
		return nil, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.indexed == 0 {
		h.indexed, h.stamp = p.pos, -1
	}
	b := make([]byte, min(readBytesMax, max(p.end-h.indexed, 0)))
	for h.indexed < p.end {
		b, lack := readSome(f, b[:min(int64(cap(b)), p.end-h.indexed)], h.indexed)
		at, bad := int64(0), lack != nil
		for int64(len(b))-at >= HeadBytes {
			hd, err := ParseHead(b[at:])
			if err != nil || hd.Stream != id || hd.Size() > p.end-h.indexed-at {
				bad = true
				break
			}
			if int64(len(b))-at < min(hd.Size(), HeadBytes+BatchHeader) {
				break
			}
			pos := h.indexed + at
			if n := len(h.marks); n == 0 || pos >= h.marks[n-1].pos+markSpacing {
				h.marks = append(h.marks, mark{pos, hd.Index, hd.Base, h.stamp})
			}
			h.stamp = max(h.stamp,
				StampOf(&hd, b[at+HeadBytes:min(int64(len(b)), at+hd.Size())]))
			at += hd.Size()
		}
		if h.indexed += at; at > 0 && !bad {
			continue
		}
		next, err := r.frameAfter(f, p, h.indexed)
		if err != nil {
			break // it may be readable the next time
		}
		h.indexed = next
	}
	return h.marks, nil
}
