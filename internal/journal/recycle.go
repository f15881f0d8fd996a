package journal

import (
	"slices"
	"sort"

	"trine/internal/core"
	"trine/internal/core/varint"
)

// recycle frees the oldest file of the log, if there are too many: what streams must
// keep of it is copied to segments of their own or to a new pack, that is flushed,
// and then the file may be overwritten. Old packs go the same way.
func (j *Journal) recycle() (did bool, err error) {
	r := j.planRecycle()
	if r == nil {
		return false, j.freeRetired()
	}
	defer j.release(r.pins)
	if r.pack, err = j.newPack(); err == nil {
		err = r.copyAll()
	}
	if err == nil {
		err = r.finish()
	}
	if err != nil {
		if r.pack != nil {
			r.pack.drop()
		}
		j.mu.Lock()
		for _, n := range r.made {
			j.doom(fileKey{inSegment, n})
		}
		j.mu.Unlock()
		if unreadable(err) { // the files stay until they can be read, or the stream is repaired or deleted
			return false, nil
		}
		return true, err
	}
	return true, j.freeRetired()
}

// recycling is one run of the cleaner over files that shall go.
type recycling struct {
	j       *Journal
	log     *logFile
	old     []*pack // the oldest, where they go too
	covered uint64
	moves   []*move
	pack    *packWriter
	made    []uint64 // new segments
	pins    []*handle
	copied  int64
}

// move is what a stream has in the files that go.
type move struct {
	s      *stream
	runs   []run
	cp     bool // its checkpoint is in them
	cpAt   place
	cpNew  place
	keep   keeper
	tell   bool // it is in the new pack's directory
	buried bool // as removed
}

// run is consecutive parts that become one, or none.
type run struct {
	old   []part
	fill  bool    // they are catch-up entries: all are kept, because their checkpoint is not known yet
	own   bool    // they go to a segment of the stream's own, not to the pack
	into  *part   // the segment before them, which they are appended to
	file  *handle // of into
	made  part    // kind 0: nothing of them is needed
	moved bool
}

// planRecycle chooses the files that go and lists who has something in them.
func (j *Journal) planRecycle() *recycling {
	j.mu.Lock()
	defer j.mu.Unlock()
	var gens []uint64
	for g, f := range j.logs {
		if !f.retired {
			gens = append(gens, g)
		}
	}
	slices.Sort(gens)
	full := len(gens)
	if full > 0 && j.begun == gens[full-1] {
		full-- // it is written to
	}
	r := &recycling{j: j, covered: j.covered}
	if (full > j.opt.LogFiles || full > 0 && gens[0] <= j.early) && j.logs[gens[0]].inflight == 0 {
		r.log, r.covered = j.logs[gens[0]], gens[0]
	}
	if r.old = j.wornPacks(r.log != nil); r.log == nil && r.old == nil {
		return nil
	}
	seen := map[*stream]bool{}
	if r.log != nil {
		for _, s := range r.log.streams {
			seen[s] = true
		}
	}
	if r.log != nil && r.log.gen <= j.early {
		for _, s := range j.streams {
			if j.awaitsCompaction(s, j.roundAt) { // its records may all be in packs
				seen[s] = true
			}
		}
	}
	for _, p := range r.old {
		for _, s := range j.streams {
			if s.home == p.number || s.anyIn(inPack, p.number) {
				seen[s] = true
			}
		}
	}
	for s := range seen {
		if s.known {
			r.moves = append(r.moves, r.plan(s))
		}
	}
	sort.Slice(r.moves, func(a, b int) bool { return r.moves[a].s.id < r.moves[b].s.id })
	return r
}

// wornPacks returns the oldest packs if there are many or a purge has scheduled them, and the
// oldest one together with a log file if the packs hold much garbage.
func (j *Journal) wornPacks(beside bool) []*pack {
	if len(j.packs) > packsMax {
		return slices.Clone(j.packs[:packsMax/2])
	}
	if n := sort.Search(len(j.packs), func(i int) bool { return j.packs[i].number > j.purge.pack }); n > 0 {
		return slices.Clone(j.packs[:min(n, packsMax/2)])
	}
	if len(j.packs) < 2 || !beside {
		return nil
	}
	var size, live int64
	for _, p := range j.packs {
		size += p.size
	}
	for _, s := range j.streams {
		for i := range s.parts {
			if s.parts[i].kind == inPack {
				live += s.parts[i].bytes()
			}
		}
	}
	if size > 2*live+packWasteMax {
		return slices.Clone(j.packs[:1])
	}
	return nil
}

func (s *stream) anyIn(k placeKind, file uint64) bool {
	if s.cpAt.kind == k && s.cpAt.file == file {
		return true
	}
	for _, ps := range [][]part{s.parts, s.fill} {
		for i := range ps {
			if ps[i].kind == k && ps[i].file == file {
				return true
			}
		}
	}
	return false
}

// goes says whether a file goes.
func (r *recycling) goes(k placeKind, file uint64) bool {
	return r.log != nil && k == inLog && file == r.log.gen ||
		k == inPack && slices.ContainsFunc(r.old, func(p *pack) bool { return p.number == file })
}

// plan lists what a stream has in the files that go. Call it with mu held.
func (r *recycling) plan(s *stream) *move {
	m := &move{s: s, keep: s.keeper()}
	if s.hasCP && r.goes(s.cpAt.kind, s.cpAt.file) {
		m.cp, m.cpAt = true, s.cpAt
	}
	r.planParts(m, s.parts, r.j.awaitsCompaction(s, r.j.roundAt))
	regular := len(m.runs)
	r.planParts(m, s.fill, false)
	for i := regular; i < len(m.runs); i++ {
		m.runs[i].fill = true
	}
	return m
}

// planParts groups the parts that move into runs. If separate is set, all parts in packs move too,
// and every run goes to a segment, however small it is. Call it with mu held.
func (r *recycling) planParts(m *move, ps []part, separate bool) {
	age := r.j.segmentAge(m.s)
	for i := 0; i < len(ps); {
		from := i
		bytes, moves, first, last := int64(0), separate, core.Stamp(-1), core.Stamp(-1)
		for ; i < len(ps) && (ps[i].kind == inPack || r.goes(ps[i].kind, ps[i].file)); i++ {
			p := &ps[i]
			if spans(first, p.stamp, age) {
				break
			}
			if first < 0 {
				first = p.oldest
			}
			bytes, last = bytes+p.bytes(), max(last, p.stamp)
			moves = moves || r.goes(p.kind, p.file)
		}
		switch {
		case i == from:
			i++
		case !moves:
		case bytes < r.j.opt.SmallBytes && !separate:
			r.planSmall(m, ps[from:i])
		default:
			u := run{old: slices.Clone(ps[from:i]), own: true}
			if from > 0 && m.s != r.j.cleaner.compacting {
				if p := ps[from-1]; p.kind == inSegment && p.flags == 0 && !spans(p.oldest, last, age) &&
					p.bytes()+bytes <= r.j.segmentBytes(m.s) {
					u.into, u.file = &p, r.j.pin(p.kind, p.file)
					r.pins = append(r.pins, u.file)
				}
			}
			m.runs = append(m.runs, u)
		}
	}
}

// planSmall moves only the parts whose files are recycled, into the new pack.
func (r *recycling) planSmall(m *move, ps []part) {
	for from := 0; from < len(ps); {
		to := from
		for to < len(ps) && r.goes(ps[to].kind, ps[to].file) {
			to++
		}
		if to > from {
			m.runs = append(m.runs, run{old: slices.Clone(ps[from:to])})
		}
		from = max(to, from+1)
	}
}

// finish writes the directory as the streams are now, flushes, and then shows the
// streams in their new places.
func (r *recycling) finish() error {
	j := r.j
	e := varint.Encode()
	j.mu.Lock()
	seq := j.applied
	var told []*move
	for _, m := range r.moves {
		if m.tell = !m.s.removed || j.spoken(m.s); m.tell {
			told = append(told, m)
		}
	}
	e.Uint(uint64(len(told)))
	for _, m := range told {
		m.buried = m.s.removed
		s, cpAt := m.s, m.s.cpAt
		if m.cp && cpAt == m.cpAt {
			cpAt = m.cpNew
		}
		putMention(e, s, cpAt, flushedParts(m.apply(s.parts), s.durable), flushedParts(m.apply(s.fill), nil))
	}
	j.mu.Unlock()
	p, err := r.pack.finish(e.Data(), r.covered, seq)
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.packs, j.covered = append(j.packs, p), r.covered
	for _, m := range r.moves {
		s := m.s
		if m.cp && s.cpAt == m.cpAt {
			s.cpAt = m.cpNew
		}
		s.parts, s.fill = m.apply(s.parts), m.apply(s.fill)
		s.ver++
		if m.tell {
			if m.buried && !s.buried {
				s.alive = s.home
			}
			s.home, s.buried = p.number, m.buried
		} else if s.removed && s.touched <= r.covered {
			delete(j.streams, s.id)
		}
		m.keepFiles()
	}
	for _, n := range r.made {
		if !r.named(n) {
			j.doom(fileKey{inSegment, n})
		}
	}
	if r.log != nil {
		r.log.retired = true
		r.log.streams = nil
	}
	for _, p := range r.old {
		j.packs = slices.DeleteFunc(j.packs, func(q *pack) bool { return p == q })
		j.doom(fileKey{inPack, p.number})
	}
	j.stats.CopiedBytes += r.copied
	return nil
}

// spoken says whether a pack may still speak of a removed stream as if it were there.
// Packs go oldest first, and what an earlier step unlinked is gone for certain once
// this one has flushed the directory.
func (j *Journal) spoken(s *stream) bool {
	if !s.buried {
		return s.home != 0
	}
	return slices.ContainsFunc(j.packs, func(p *pack) bool { return p.number == s.alive })
}

// named says whether a stream has a part in a new segment.
func (r *recycling) named(n uint64) bool {
	for _, m := range r.moves {
		if m.s.anyIn(inSegment, n) {
			return true
		}
	}
	return false
}

// keepFiles keeps segments that were appended to and given up meanwhile for what
// they held before.
func (m *move) keepFiles() {
	for i := range m.runs {
		if u := &m.runs[i]; u.file != nil && m.s.anyIn(inSegment, u.into.file) {
			u.file.doomed = false
			delete(m.s.uses, u.into.file) // it has grown since it was measured
		}
	}
}

// flushedParts gives parts as a directory shows them: of an open segment only what
// is known to be flushed.
func flushedParts(ps []part, durable *part) []part {
	out := slices.Clone(ps)
	for i := range out {
		p := &out[i]
		if p.flags&partOpen == 0 {
			continue
		}
		if durable != nil && durable.file == p.file {
			*p = *durable
			continue
		}
		*p = part{kind: inSegment, flags: p.flags, file: p.file, pos: p.pos, end: p.pos,
			first: p.first, last: p.first - 1, base: p.base, next: p.base, stamp: -1, oldest: -1}
	}
	return out
}

// freeRetired lets files of the log be overwritten that nobody reads any more.
func (j *Journal) freeRetired() error {
	var free []*logFile
	j.mu.Lock()
	for g, f := range j.logs {
		if f.retired && f.pins == 0 {
			delete(j.logs, g)
			free = append(free, f)
			j.stats.Recycled++
		}
	}
	purged := j.purge.log
	j.mu.Unlock()
	sort.Slice(free, func(a, b int) bool { return free[a].gen < free[b].gen })
	for _, f := range free {
		f.f.Close()
		j.wal.mu.Lock()
		keep := len(j.wal.free) <= j.opt.LogFiles && f.gen > purged
		if keep {
			j.wal.free = append(j.wal.free, f.name)
		}
		j.wal.mu.Unlock()
		if !keep {
			j.fs.Remove(f.name)
		}
	}
	return nil
}
