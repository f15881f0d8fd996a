package sharegroup

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/sharegroup/inflight"
	"trine/internal/protocol/kafka/sharegroup/store"
)

// watchWait is how long a read waits for new records before it is repeated.
const watchWait = 30 * core.Second

// pause is how long a partition is not read after an error that passes.
const pause = 50 * core.Millisecond

// lookEach is from one look for BytesMin to the next.
const lookEach = 50 * core.Millisecond

// readLeast is what is read at once for a fetch, even if its records need less.
const readLeast = 64 << 10

// Target is a partition that a member fetches from.
type Target struct {
	Place
	Stream *core.Stream
}

// Fetch is what a member asks for.
type Fetch struct {
	Group, Member      string
	From               []Target
	Records            int  // at most, but for the end of a batch
	Exact              bool // not even for that
	Split              int  // ranges of new records are about as long
	BytesMin, BytesMax int
	Wait               core.Time

	// Convert reports whether other protocols' clients wrote some of the records. It then returns a function that
	// converts them, and may block. Convert is optional.
	Convert func(asked *core.Read, as []core.ReadAnswer) (converts bool, convert func())
	// Discard is called, without a lock, if none of the records of a read are delivered. It is optional.
	Discard func()
}

// Got is what a member acquired of a partition; nothing where Acquired is empty.
type Got struct {
	Place
	Code     Code
	Acquired []inflight.Range
	Batches  [][]byte // whole batches of the log; only what Acquired names is the member's
	Lent     *core.Lent
}

// fetch is a Fetch under way.
type fetch struct {
	*Fetch
	parts   []*part
	until   core.Time
	reading bool
	early   core.Time // there was less than it wants: it looks again then
	over    bool
	got     []Got
	done    func([]Got)
}

// Fetch delivers records to a member. done is called as soon as there are some, or there is an error, or the time is up.
func (s *Shares) Fetch(q *Fetch, done func([]Got)) {
	s.mu.Lock()
	defer s.unlockLater()
	now := s.cfg.Now().Mono
	f := &fetch{Fetch: q, until: now + q.Wait, done: done}
	for _, t := range q.From {
		p := s.part(store.Key{Group: q.Group, Topic: t.Topic, Partition: t.Index}, t.Stream)
		s.verify(p, now)
		if p.verifying { // otherwise, rare fetches that do not wait would never get records
			f.until = max(f.until, now+verifyWait)
		}
		f.parts = append(f.parts, p)
		p.waiting = append(p.waiting, f)
	}
	if len(f.parts) == 0 || q.Records <= 0 || q.BytesMax <= 0 {
		s.finish(f)
		return
	}
	s.cfg.Later(f.until, func() {
		s.mu.Lock()
		defer s.unlock()
		if !f.over && !f.reading && !s.round(f) {
			s.finish(f)
		}
	})
	s.round(f)
}

// fail notes that a partition has an error.
func (f *fetch) fail(p *part, code Code) {
	f.got = append(f.got, Got{Place: Place{p.key.Topic, p.key.Partition}, Code: code})
}

// finish answers a fetch. Others may read then from the partitions that it waited for.
func (s *Shares) finish(f *fetch) {
	if f.over {
		return
	}
	f.over = true
	s.after(func() {
		s.mu.Lock()
		got := f.got
		f.got = nil // its timer must not keep the batches in memory
		s.mu.Unlock()
		f.done(got)
	})
	for _, p := range f.parts {
		p.waiting = slices.DeleteFunc(slices.Clone(p.waiting), func(o *fetch) bool { return o == f })
	}
	for _, p := range f.parts {
		s.wake(p)
	}
}

// available reports whether a fetch would find something, as far as is known.
func (p *part) available() bool {
	if !p.ready() || p.reading {
		return false
	}
	next, ok := p.records.Next()
	return ok && (next < p.end || next < p.records.End())
}

// wake lets the first that waits read, or has somebody watch for new records.
func (s *Shares) wake(p *part) {
	if !p.ready() {
		return
	}
	if p.available() {
		for _, f := range p.waiting {
			if !f.over && !f.reading && s.round(f) {
				return
			}
		}
	}
	next, ok := p.records.Next()
	if !ok || p.watching || p.reading || len(p.waiting) == 0 || next < p.records.End() {
		return
	}
	p.watching = true
	read := core.Read{Parts: []core.ReadPart{{Stream: p.stream, From: max(next, p.end), BytesMax: 1,
		IfEpoch: p.epoch}}, BytesMin: 1,
		BytesMax: 1, Wait: watchWait, Here: true, Borrow: true, Stable: s.cfg.Group(p.key.Group).Stable}
	s.cfg.Log().Read(read, func(as []core.ReadAnswer) {
		s.mu.Lock()
		defer s.unlock()
		as[0].Lent.Free()
		if p.over {
			return
		}
		s.seen(p, &as[0], read.Stable)
		switch {
		case as[0].Err == nil:
			p.watching = false
			s.wake(p)
		case passes(as[0].Err):
			s.cfg.Later(s.cfg.Now().Mono+pause, func() {
				s.mu.Lock()
				defer s.unlock()
				p.watching = false
				s.wake(p)
			})
		default:
			s.fail(p, codeOf(as[0].Err))
		}
	})
}

// passes reports whether a partition may be read a moment later. A leader that has just begun may not know how
// far the log is committed, and this package is told of its epoch after the log is.
func passes(err error) bool {
	switch core.KindOf(err) {
	case core.OutOfRange, core.Unavailable, core.NoLeader, core.Fenced, core.Conflict:
		return true
	}
	return false
}

// seen takes in where the log begins and ends.
func (s *Shares) seen(p *part, a *core.ReadAnswer, stable bool) {
	if a.Err != nil && core.KindOf(a.Err) != core.OutOfRange {
		return
	}
	p.end = a.Committed
	if stable {
		p.end = a.Stable
	}
	if a.Start > p.records.Start() {
		p.records.Truncated(a.Start)
		s.save(p)
	}
}

// round reads for a fetch from all partitions where nobody else does; false: there is none.
func (s *Shares) round(f *fetch) bool {
	if s.cfg.Now().Mono < f.early {
		return false
	}
	read := core.Read{Here: true, Borrow: true, Polling: true, BytesMax: f.BytesMax, Stable: s.cfg.Group(f.Group).Stable}
	var parts []*part
	for _, p := range f.parts {
		if !p.ready() || p.reading {
			continue
		}
		s.tick(p)
		next, ok := p.records.Next()
		if !ok || next >= p.end && next >= p.records.End() && p.watching {
			continue
		}
		p.reading = true
		parts = append(parts, p)
		most := min(f.BytesMax, max(readLeast, f.Records*p.size*2))
		read.Parts = append(read.Parts, core.ReadPart{Stream: p.stream, From: next, BytesMax: most, IfEpoch: p.epoch})
	}
	if len(parts) == 0 {
		return false
	}
	f.reading = true
	s.cfg.Log().Read(read, func(as []core.ReadAnswer) {
		if f.Convert != nil {
			if foreign, convert := f.Convert(&read, as); foreign {
				s.cfg.Later(0, func() { // it may take long, and the node's loop waits for nobody
					convert()
					s.taken(f, parts, &read, as)
				})
				return
			}
		}
		s.taken(f, parts, &read, as)
	})
	return true
}

// taken acquires for a fetch what was read for it. Where one partition fails, it is answered with what others had, too:
// answers leave when the lock is free.
func (s *Shares) taken(f *fetch, parts []*part, read *core.Read, as []core.ReadAnswer) {
	s.mu.Lock()
	defer s.unlock()
	f.reading = false
	bytes := record.AvailableBytes(read, as)
	final := s.cfg.Now().Mono >= f.until
	gives := !f.over && (final || bytes >= record.ReachableMinimum(read, f.BytesMin))
	if !f.over && !gives && bytes > 0 {
		s.lookAgain(f)
	}
	left := f.Records
	for i, p := range parts {
		p.reading = false
		a := &as[i]
		if p.over {
			a.Lent.Free()
			continue
		}
		s.seen(p, a, read.Stable)
		switch {
		case a.Err == nil || core.KindOf(a.Err) == core.OutOfRange && p.records.Start() > read.Parts[i].From:
		case passes(a.Err):
			s.pause(p)
			continue
		default:
			s.fail(p, codeOf(a.Err))
			continue
		}
		if !gives || left <= 0 || len(a.Batches) == 0 {
			a.Lent.Free()
			continue
		}
		left -= s.give(f, p, read.Parts[i].From, a, left)
	}
	if !f.over && (len(f.got) > 0 || final) {
		s.finish(f)
	} else if f.Discard != nil {
		s.after(f.Discard)
	}
	for _, p := range parts {
		s.moved(p)
	}
}

// lookAgain has a fetch look once more for as many bytes as it wants.
func (s *Shares) lookAgain(f *fetch) {
	f.early = min(s.cfg.Now().Mono+lookEach, f.until)
	s.cfg.Later(f.early, func() {
		s.mu.Lock()
		defer s.unlock()
		if !f.over && !f.reading {
			s.round(f)
		}
	})
}

// pause leaves a partition alone for a moment.
func (s *Shares) pause(p *part) {
	p.reading = true
	s.cfg.Later(s.cfg.Now().Mono+pause, func() {
		s.mu.Lock()
		defer s.unlock()
		p.reading = false
		s.wake(p)
	})
}

// give acquires records for a fetch, and returns how many.
func (s *Shares) give(f *fetch, p *part, from core.Offset, a *core.ReadAnswer, left int) int {
	extents, bytes := extentsOf(a)
	if len(extents) == 0 {
		a.Lent.Free()
		return 0
	}
	records := int(extents[len(extents)-1].Last-extents[0].First) + 1
	p.size = max(1, (p.size+bytes/records)/2)
	got := p.records.Acquire(&inflight.Ask{Member: f.Member, Until: s.lockUntil(f.Group), From: from, Max: left,
		Exact: f.Exact, Split: max(1, f.Split)}, extents)
	s.tick(p)
	if len(got) == 0 {
		a.Lent.Free()
		return 0
	}
	first, last, n := got[0].First, got[len(got)-1].Last, 0
	for _, g := range got {
		n += int(g.Last-g.First) + 1
	}
	low, high := 0, len(extents)
	for extents[low].Last < first {
		low++
	}
	for extents[high-1].First > last {
		high--
	}
	f.got = append(f.got, Got{Place: Place{p.key.Topic, p.key.Partition}, Acquired: got, Batches: a.Batches[low:high],
		Lent: a.Lent})
	return n
}

// extentsOf says where the batches that were read begin and end, and which have no records for a member.
func extentsOf(a *core.ReadAnswer) (out []inflight.Extent, bytes int) {
	aborted := map[int64]bool{}
	spans := slices.Clone(a.Aborted)
	slices.SortFunc(spans, func(x, y core.Span) int { return int(x.First - y.First) })
	for _, b := range a.Batches {
		h, err := record.Parse(b)
		if err != nil {
			break
		}
		for len(spans) > 0 && spans[0].First < h.Next() {
			aborted[spans[0].Producer] = true
			spans = spans[1:]
		}
		e := inflight.Extent{First: h.Base, Last: h.Next() - 1}
		// librdkafka does not acknowledge a marker that it acquired, and the partition would stall behind it.
		e.Hidden = h.Control() || h.Count == 0 || h.Transactional() && aborted[h.Producer]
		if h.Control() && record.MarkerOf(b) == record.Abort {
			delete(aborted, h.Producer)
		}
		bytes += len(b)
		out = append(out, e)
	}
	return out, bytes
}
