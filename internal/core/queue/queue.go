package queue

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
)

// reasons is one above the highest core.ForwardReason.
const reasons = core.ForwardDeliveryLimit + 1

// Queue is a machine over one stream. It is not safe for concurrent use: the loop
// that owns the stream owns it.
type Queue struct {
	set     core.QueueSettings
	state   state
	lead    *leader   // nil: this copy follows, or its leader sleeps
	slept   core.Time // when the queue was used last, if its leader sleeps; else 0
	in      *facts    // of the entry that was applied last, to be used again
	records *intake   // the same for batches

	self         core.NodeID // whose clock stamps what comes while this copy leads; 0: nobody said it
	clockChanges int32       // core.Clock.Changes when the leader last reviewed the timestamps
	succession   *Succession // until the copy leads
}

// state is what the entries alone made: equal on every copy, whatever its settings.
type state struct {
	next      core.Offset // that the next batch takes, or a later one
	ceiling   core.Offset
	live      ranges // not settled
	raised    []raised
	spans     spans
	bytes     int64 // of live messages
	expires   *offsetMap[core.Stamp]
	notBefore *offsetMap[core.Stamp]
	returns   *offsetMap[int32]
	tracked   map[core.Offset]core.TrackedMessage
	given     []ranges               // given up and not yet forwarded, by reason; nil: never any
	sessions  map[core.Session]int64 // and notes
	gone      [fates]int64

	givenBytes int64
	progress   progressMap // of given
}

// New gives the machine of an empty stream.
func New(s core.QueueSettings) *Queue { return &Queue{set: s} }

// Ceiling gives the offset above which no message was lent, as the applied entries say.
func (q *Queue) Ceiling() core.Offset { return q.state.ceiling }

// Apply takes a committed entry, in index order. It ignores kinds that are not a
// queue's. An error means that the log was damaged or written by a newer version:
// the copy must not go on.
func (q *Queue) Apply(e *core.Entry) error {
	q.leader()
	switch e.Kind {
	case core.EntryBatch:
		return q.batch(e)
	case core.EntryQueue:
		return q.facts(e.Data)
	}
	return nil
}

// batch makes a batch's records messages. Records that nobody may read, those of
// control batches, are none.
func (q *Queue) batch(e *core.Entry) error {
	if e.Base < q.state.next {
		return fmt.Errorf("apply batch %d: base offset %d is below the next offset %d", e.Index, e.Base, q.state.next)
	}
	h, err := record.Parse(e.Data)
	if err != nil {
		return fmt.Errorf("apply batch %d: %w", e.Index, err)
	}
	q.state.next = e.Next()
	if h.Control() || e.Count == 0 || h.Count == 0 {
		return nil
	}
	in := q.records
	if in == nil {
		in = new(intake)
		in.each = func(o core.Offset, r *core.Record) bool {
			in.through = o + in.shift
			q.message(&in.run, in.through, r)
			return true
		}
		q.records = in
	}
	in.run = run{from: e.Base, stamp: h.Max}
	in.through, in.shift = e.Base-1, e.Base-h.Base
	if h.Codec() == record.None {
		err = in.coder.Each(e.Data, len(e.Data), in.each)
	}
	q.flush(&in.run)
	if h.Codec() != record.None || err != nil {
		// Nobody looks into what is compressed: it has no neutral header, and the
		// size of a message is taken to be that of a share.
		in.run.from, in.run.n = in.through+1, int64(e.Next()-in.through-1)
		in.run.size = int64(h.Size()-record.HeaderSize) / int64(e.Count)
		in.run.priority = 0
		q.flush(&in.run)
	}
	return nil
}

// intake is what reading batches needs, made once.
type intake struct {
	run     run
	through core.Offset // read so far
	shift   core.Offset // from the batch's own offsets to the entry's
	coder   record.Coder
	each    func(core.Offset, *core.Record) bool
}

// run is neighbours among a batch's records that are alike.
type run struct {
	from     core.Offset
	n        int64
	size     int64
	priority priority
	stamp    core.Stamp
}

func (q *Queue) message(run *run, o core.Offset, r *core.Record) {
	size, priority := int64(len(r.Value)), priorityOf(r)
	if r.Expires != 0 || r.NotBefore != 0 {
		q.flush(run)
		put(&q.state.expires, o, r.Expires)
		put(&q.state.notBefore, o, r.NotBefore)
	}
	if run.n == 0 || run.size != size || run.priority != priority || run.from+core.Offset(run.n) != o {
		q.flush(run)
		run.from, run.size, run.priority = o, size, priority
	}
	run.n++
	if r.Expires != 0 || r.NotBefore != 0 {
		q.flush(run)
	}
}

// flush makes a run of records live.
func (q *Queue) flush(run *run) {
	if run.n == 0 {
		return
	}
	s := &q.state
	from, to := run.from, run.from+core.Offset(run.n-1)
	s.live.add(from, to)
	if run.priority > 0 {
		s.withPriority(run.priority).add(from, to)
	}
	s.bytes += run.size * run.n
	full := s.spans.append(span{from: from, to: to, sum: run.size * run.n, stamp: run.stamp})
	if q.lead != nil {
		q.lead.arrive(q, from, to, q.lane(run.priority), run.size*run.n)
	}
	if full {
		q.merge()
	}
	run.n = 0
}

// extend makes messages of the stream that a ledger settles live.
func (q *Queue) extend(x extended) {
	s := &q.state
	x.From = max(x.From, s.next)
	if x.From > x.To {
		return
	}
	s.next = x.To + 1
	s.live.add(x.From, x.To)
	s.bytes += x.bytes
	full := s.spans.append(span{from: x.From, to: x.To, sum: x.bytes, stamp: x.stamp})
	if q.lead != nil {
		q.lead.arrive(q, x.From, x.To, q.lane(0), x.bytes)
	}
	if full {
		q.merge()
	}
}

// merge makes the memory of sizes coarser. That changes the sizes of some messages, so it corrects the sums.
func (q *Queue) merge() {
	s := &q.state
	r := s.spans.merge(&s.live)
	s.bytes += r.growth(&s.live)
	for i := range s.given {
		s.givenBytes += r.growth(&s.given[i])
	}
	if q.lead != nil {
		q.lead.weigh(s, &r)
	}
}

// bytesIn returns the size of the messages of a set between two offsets.
func (s *state) bytesIn(set *ranges, from, to core.Offset) (n int64) {
	set.each(from, to, func(from, to core.Offset) bool {
		n += s.spans.bytes(from, to)
		return true
	})
	return n
}

// gives gives the set of what was given up for a reason, to be added to.
func (s *state) gives(why core.ForwardReason) *ranges {
	if s.given == nil {
		s.given = make([]ranges, reasons)
	}
	return &s.given[why]
}

// facts applies an entry of the queue's own.
func (q *Queue) facts(data []byte) error {
	if q.in == nil {
		q.in = new(facts)
	}
	f, s := q.in, &q.state
	f.reset()
	if err := f.parse(data); err != nil {
		return err
	}
	own := q.lead == nil || q.lead.landed(data)
	for _, x := range f.extended {
		q.extend(x)
	}
	s.ceiling = max(s.ceiling, f.ceiling)
	for _, r := range f.returned {
		s.live.each(r.From, r.To, func(from, to core.Offset) bool {
			for o := from; o <= to; o++ {
				put(&s.returns, o, r.count)
			}
			return true
		})
		if q.lead != nil {
			q.lead.counted(s, r)
		}
	}
	for _, t := range f.tracked {
		s.applyTracked(t)
	}
	for _, d := range f.delayed {
		s.live.each(d.From, d.To, func(from, to core.Offset) bool {
			for o := from; o <= to; o++ {
				put(&s.notBefore, o, d.until)
			}
			return true
		})
	}
	for _, g := range f.given {
		if !own {
			q.lead.forget(q, g.From, g.To)
		}
		q.give(g)
	}
	for _, r := range f.progress {
		s.applyProgress(r)
	}
	for fate := range f.settled {
		for _, r := range f.settled[fate] {
			if !own {
				q.lead.forget(q, r.From, r.To)
			}
			q.settle(Fate(fate), r.From, r.To)
		}
	}
	q.enroll(f)
	if !own {
		q.lead.adoptedTTLRules(q, f)
	}
	return nil
}

// give moves messages to those that wait for their forward.
func (q *Queue) give(g given) {
	s := &q.state
	s.live.each(g.From, g.To, func(from, to core.Offset) bool {
		if q.lead != nil {
			q.lead.scheduleForwards(s, given{core.OffsetRange{From: from, To: to}, g.why})
		}
		s.removeGiven(from, to)
		s.gives(g.why).add(from, to)
		s.givenBytes += s.spans.bytes(from, to)
		return true
	})
}

// settle ends messages.
func (q *Queue) settle(fate Fate, from, to core.Offset) {
	s := &q.state
	s.bytes -= s.bytesIn(&s.live, from, to)
	n := s.live.remove(from, to)
	if n == 0 {
		return
	}
	s.gone[fate] += n
	for i := len(s.raised) - 1; i >= 0 && n > 0; i-- { // the highest priority is the most likely
		n -= s.raised[i].live.remove(from, to)
	}
	if s.removeGiven(from, to) {
		s.progress.set(from, to, "")
		if q.lead != nil {
			q.lead.progress.set(from, to, "")
			q.lead.waiting.remove(from, to)
		}
	}
	erase(&s.expires, from, to)
	erase(&s.notBefore, from, to)
	erase(&s.returns, from, to)
	if len(s.tracked) > 0 {
		eraseEach(&s.tracked, from, to, func(core.TrackedMessage) {})
	}
	if s.live.empty() {
		s.spans.trim(offsetMax)
	} else {
		s.spans.trim(s.live.first())
	}
	if l := q.lead; l != nil {
		l.again.remove(from, to)
		l.overdue.remove(from, to)
		l.fleeting.remove(from, to)
		l.forgetExpiries(s)
		l.purged.remove(from, to)
		l.untrack(from, to)
	}
}

// eraseByKeyMin is the length up to which eraseEach looks up each offset of a range, even in a map with few elements.
// Maps never shrink, so iterating over one costs as much as it did at its largest.
const eraseByKeyMin = 1 << 14

// eraseEach removes the offsets from to to from a map, and calls erased with each value. It frees the map if it is then empty.
func eraseEach[V any](p *map[core.Offset]V, from, to core.Offset, erased func(V)) {
	m := *p
	if int64(to-from) < int64(max(len(m), eraseByKeyMin)) {
		for o := from; o <= to && len(m) > 0; o++ {
			if v, ok := m[o]; ok {
				erased(v)
				delete(m, o)
			}
		}
	} else {
		for o, v := range m {
			if o >= from && o <= to {
				erased(v)
				delete(m, o)
			}
		}
	}
	if len(m) == 0 {
		*p = nil
	}
}

func (q *Queue) enroll(f *facts) {
	s := &q.state
	for _, c := range f.sessions {
		if s.sessions == nil {
			s.sessions = make(map[core.Session]int64)
		}
		s.sessions[c.session] = max(s.sessions[c.session], c.seq)
	}
	for _, o := range f.over {
		delete(s.sessions, o)
	}
}

// Rest lets go of the memory that work left behind: for a stream that has been idle
// for a while.
func (q *Queue) Rest() {
	q.in, q.records = nil, nil
	s := &q.state
	s.spans.list = slices.Clone(s.spans.list)
	s.live.rest()
	if !slices.ContainsFunc(s.given, func(r ranges) bool { return !r.empty() }) {
		s.given = nil
	}
	l := q.lead
	if l == nil {
		return
	}
	if len(l.byName) == 0 {
		l.byName = nil // a map keeps the room that it had
	}
	if len(l.routing) == 0 {
		l.routing, l.usage = nil, nil
	}
	if l.flight.len() == 0 {
		l.flight = deque[[]byte]{}
	}
	if l.next.empty() {
		l.next = nil
	}
	if l.forwards.len() == 0 {
		l.forwards = deque[forward]{}
	}
	for _, c := range l.consumers {
		c.held.rest()
	}
	if l.ready == 0 {
		l.lanes, l.top = nil, 0
	}
	for i := range l.lanes {
		l.lanes[i].rest()
	}
	l.again.rest()
	l.retrying.rest()
	l.waiting.rest()
	l.overdue.rest()
	q.sleep()
}

// SettledThrough gives the sequence of a session up to which its settlements hold.
func (q *Queue) SettledThrough(s core.Session) int64 { return q.state.sessions[s] }

// Reclaim says which records below an offset are still wanted.
func (q *Queue) Reclaim(below core.Offset) core.Reclaim {
	return core.Reclaim{Below: below, Keep: q.state.live.list(0, below-1)}
}

// Unsettled gives the messages from an offset on that are not settled, as most ranges at the most.
// All of them below next are among these.
func (q *Queue) Unsettled(from core.Offset, most int) (rs []core.OffsetRange, next core.Offset) {
	next = q.state.next
	q.state.live.each(from, q.state.next-1, func(from, to core.Offset) bool {
		if len(rs) == most {
			next = from
			return false
		}
		rs = append(rs, core.OffsetRange{From: from, To: to})
		return true
	})
	return rs, next
}

// Oldest gives the lowest offset that is still wanted, or that the next batch takes.
func (q *Queue) Oldest() core.Offset {
	if q.state.live.empty() {
		return q.state.next
	}
	return q.state.live.first()
}

// Gone counts the messages that left the queue by a fate, since it was made.
func (q *Queue) Gone(f Fate) int64 { return q.state.gone[f] }

// Live counts the messages that are not settled, and their bytes.
func (q *Queue) Live() (messages, bytes int64) { return q.state.live.n, q.state.bytes }
