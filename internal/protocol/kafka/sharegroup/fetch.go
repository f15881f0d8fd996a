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

// pause is how long a partition is not read after a transient error.
const pause = 50 * core.Millisecond

// pollInterval is the time between the reads of a fetch that has found fewer than BytesMin bytes.
const pollInterval = 50 * core.Millisecond

// readBytesMin is the smallest read for a fetch, even if its records need less.
const readBytesMin = 64 << 10

// Target is a partition that a member fetches from.
type Target struct {
	Place
	Stream *core.Stream
}

// Fetch is a member's request for records.
type Fetch struct {
	Group, Member      string
	From               []Target
	Records            int  // the maximum number, which may be exceeded to complete a batch
	Exact              bool // Records is never exceeded
	Split              int  // the approximate length of each range of newly acquired records
	BytesMin, BytesMax int
	Wait               core.Time

	// Convert reports whether other protocols' clients wrote some of the records. It then returns a function that
	// converts them, and may block. Convert is optional.
	Convert func(asked *core.Read, as []core.ReadAnswer) (converts bool, convert func())
	// Discard is called, without a lock, if none of the records of a read are delivered. It is optional.
	Discard func()
}

// Got is the result of a fetch for one partition: an error code, or the acquired records.
type Got struct {
	Place
	Code     Code
	Acquired []inflight.Range
	Batches  [][]byte   // whole batches, which can contain records outside Acquired
	Lent     *core.Lent // the memory of Batches, which the caller must free
}

// fetch is a Fetch in progress.
type fetch struct {
	*Fetch
	parts    []*part
	until    core.Time
	reading  bool
	nextRead core.Time // no read starts before this time
	over     bool      // the fetch has been answered
	got      []Got
	done     func([]Got)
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
		if !f.over && !f.reading && !s.startRead(f) {
			s.finish(f)
		}
	})
	s.startRead(f)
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

// wake starts a read for the first fetch that waits for a partition. If there is nothing to read, it watches the log for
// new records.
func (s *Shares) wake(p *part) {
	if !p.ready() {
		return
	}
	if p.available() {
		for _, f := range p.waiting {
			if !f.over && !f.reading && s.startRead(f) {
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
		s.updateBounds(p, &as[0], read.Stable)
		switch {
		case as[0].Err == nil:
			p.watching = false
			s.wake(p)
		case isTransient(as[0].Err):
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

// isTransient reports whether a read can succeed a moment later. A leader that has just begun may not know how
// far the log is committed, and this package is told of its epoch after the log is.
func isTransient(err error) bool {
	switch core.KindOf(err) {
	case core.OutOfRange, core.Unavailable, core.NoLeader, core.Fenced, core.Conflict:
		return true
	}
	return false
}

// updateBounds records the log's start and end from the answer to a read.
func (s *Shares) updateBounds(p *part, a *core.ReadAnswer, stable bool) {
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

// startRead reads from those partitions of a fetch that no other fetch is reading. It reports whether there are any.
func (s *Shares) startRead(f *fetch) bool {
	if s.cfg.Now().Mono < f.nextRead {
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
		most := min(f.BytesMax, max(readBytesMin, f.Records*p.size*2))
		read.Parts = append(read.Parts, core.ReadPart{Stream: p.stream, From: next, BytesMax: most, IfEpoch: p.epoch})
	}
	if len(parts) == 0 {
		return false
	}
	f.reading = true
	s.cfg.Log().Read(read, func(as []core.ReadAnswer) {
		if f.Convert != nil {
			if foreign, convert := f.Convert(&read, as); foreign {
				s.cfg.Later(0, func() { // a conversion can take long, and must not block the event loop
					convert()
					s.handleRead(f, parts, &read, as)
				})
				return
			}
		}
		s.handleRead(f, parts, &read, as)
	})
	return true
}

// handleRead acquires the records that were read for a fetch. If one partition has failed, the response still has the
// records of the others, because it is sent only after the lock is released.
func (s *Shares) handleRead(f *fetch, parts []*part, read *core.Read, as []core.ReadAnswer) {
	s.mu.Lock()
	defer s.unlock()
	f.reading = false
	bytes := record.AvailableBytes(read, as)
	final := s.cfg.Now().Mono >= f.until
	delivers := !f.over && (final || bytes >= record.ReachableMinimum(read, f.BytesMin))
	if !f.over && !delivers && bytes > 0 {
		s.scheduleRead(f)
	}
	left := f.Records
	for i, p := range parts {
		p.reading = false
		a := &as[i]
		if p.over {
			a.Lent.Free()
			continue
		}
		s.updateBounds(p, a, read.Stable)
		switch {
		case a.Err == nil || core.KindOf(a.Err) == core.OutOfRange && p.records.Start() > read.Parts[i].From:
		case isTransient(a.Err):
			s.pause(p)
			continue
		default:
			s.fail(p, codeOf(a.Err))
			continue
		}
		if !delivers || left <= 0 || len(a.Batches) == 0 {
			a.Lent.Free()
			continue
		}
		left -= s.acquire(f, p, read.Parts[i].From, a, left)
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

// scheduleRead repeats the read of a fetch that has found fewer than BytesMin bytes.
func (s *Shares) scheduleRead(f *fetch) {
	f.nextRead = min(s.cfg.Now().Mono+pollInterval, f.until)
	s.cfg.Later(f.nextRead, func() {
		s.mu.Lock()
		defer s.unlock()
		if !f.over && !f.reading {
			s.startRead(f)
		}
	})
}

// pause prevents reads of a partition for a moment, by marking it as being read.
func (s *Shares) pause(p *part) {
	p.reading = true
	s.cfg.Later(s.cfg.Now().Mono+pause, func() {
		s.mu.Lock()
		defer s.unlock()
		p.reading = false
		s.wake(p)
	})
}

// acquire locks records for the member of a fetch, adds them to its result, and returns their number.
func (s *Shares) acquire(f *fetch, p *part, from core.Offset, a *core.ReadAnswer, left int) int {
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
