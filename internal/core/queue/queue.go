package queue

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
)

// reasons is one above the highest core.ForwardReason.
const reasons = core.ForwardSetAside + 1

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
	lookahead    Lookahead

	knowsDeliveries bool        // deliveredEnd is valid, because this replica is the leader
	deliveredEnd    core.Offset // after the highest message that may have been delivered
}

// state is what the entries alone made: equal on every copy, whatever its settings.
type state struct {
	next      core.Offset // that the next batch takes, or a later one
	ceiling   core.Offset
	reserved  ranges // live or future messages that may have been delivered, in addition to those below the ceiling
	live      ranges // not settled
	table     table
	spans     spans
	estimates *estimates // or nil
	bytes     volume     // of live messages
	delayed   *sizedSet  // messages that have a delay, even a past one, and are not given up; or nil
	returns   *offsetMap[int32]
	tracked   *trackedMap
	given     []ranges               // given up and not yet forwarded, by reason; nil: never any
	sessions  map[core.Session]int64 // and notes
	gone      [fates]int64

	givenBytes volume
	progress   progressMap // of given
}

// sizedSet is a set of messages with their size.
type sizedSet struct {
	ranges
	bytes volume
}

// New gives the machine of an empty stream.
func New(s core.QueueSettings) *Queue { return &Queue{set: s} }

// Ceiling returns the applied ceiling. A message at or above it is delivered only once its reservation is durable.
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
		return q.facts(e.Index, e.Data)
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
			if o+in.shift <= in.through || o+in.shift >= q.state.next {
				return true // the table needs ascending offsets
			}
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
		in.run.row = row{size: uint32((h.Size() - record.HeaderSize) / int(e.Count))}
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
	from  core.Offset
	n     int64
	stamp core.Stamp
	row
}

func (q *Queue) message(run *run, o core.Offset, r *core.Record) {
	attributes := row{expires: r.Expires, notBefore: r.NotBefore, size: uint32(len(r.Value)), priority: priorityOf(r)}
	if run.n == 0 || !run.alike(&attributes) || run.from+core.Offset(run.n) != o {
		q.flush(run)
		run.from, run.row = o, attributes
	}
	run.n++
}

// flush makes a run of records live.
func (q *Queue) flush(run *run) {
	if run.n == 0 {
		return
	}
	s := &q.state
	from, to := run.from, run.from+core.Offset(run.n-1)
	s.live.add(from, to)
	s.table.append(&s.live, from, to, run.row)
	s.bytes.total += int64(run.size) * run.n
	if run.notBefore != 0 {
		s.addDelayed(from, to)
	}
	s.spans.append(span{from, to, run.stamp})
	if len(s.spans.list) > spansMax {
		s.spans.merge(&s.live)
	}
	if q.lead != nil {
		q.lead.arrive(q, from, to, &run.row)
	}
	run.n = 0
}

// extend makes messages of the stream that a ledger settles live. They share their bytes equally.
func (q *Queue) extend(x extended) {
	x.From = max(x.From, q.state.next)
	if x.From > x.To {
		return
	}
	q.state.next = x.To + 1
	n := int64(x.To - x.From + 1)
	size, larger := uint32(x.bytes/n), x.bytes%n
	q.flush(&run{x.From, n - larger, x.stamp, row{size: size}})
	q.flush(&run{x.To + 1 - core.Offset(larger), larger, x.stamp, row{size: size + 1}})
}

func (s *state) expires(o core.Offset) core.Stamp { return core.Stamp(s.table.get(expiresField, o)) }

// addDelayed adds messages that are not in s.delayed.
func (s *state) addDelayed(from, to core.Offset) {
	if s.delayed == nil {
		s.delayed = new(sizedSet)
	}
	s.delayed.add(from, to)
	s.delayed.bytes.add(s, from, to)
}

func (s *state) removeDelayed(from, to core.Offset) {
	if d := s.delayed; d != nil {
		d.bytes.removeFrom(s, &d.ranges, from, to)
		if d.empty() {
			s.delayed = nil
		}
	}
}

// applyDelay replaces the delay of some messages.
func (s *state) applyDelay(d delayed) {
	if d.until == 0 {
		return
	}
	s.table.setNotBefore(&s.live, d.From, d.To, d.until)
	s.removeDelayed(d.From, d.To)
	for _, r := range s.notGivenUp(d.OffsetRange) {
		s.addDelayed(r.From, r.To)
	}
}

// gives gives the set of what was given up for a reason, to be added to.
func (s *state) gives(why core.ForwardReason) *ranges {
	if s.given == nil {
		s.given = make([]ranges, reasons)
	}
	return &s.given[why]
}

// facts applies an entry of the queue's own.
func (q *Queue) facts(index core.Index, data []byte) error {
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
		if x.To-x.From > messagesMax {
			return fmt.Errorf("read queue entry: too many messages from offset %d to %d", x.From, x.To)
		}
		q.extend(x)
	}
	if l := q.lead; l != nil && f.ceiling > s.ceiling { // an adoption says that these messages may have been delivered
		l.under = max(l.under, min(f.ceiling, s.next))
	}
	s.ceiling = max(s.ceiling, f.ceiling)
	s.applyReservations(f)
	if l := q.lead; l != nil && own && len(f.reserved) > 0 {
		l.useReservations().applied.push(grant{index, slices.Clone(f.reserved)})
	}
	for _, r := range f.requeued {
		q.applyRequeue(r)
	}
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
		s.applyDelay(d)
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
	s.table.shrink(&s.live, f.settled[:])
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
		if g.why == core.ForwardSetAside {
			q.applySetAside(from, to)
		} else if q.lead != nil {
			q.lead.scheduleForwards(s, given{core.OffsetRange{From: from, To: to}, g.why})
		}
		s.removeGiven(from, to)
		s.gives(g.why).add(from, to)
		s.givenBytes.add(s, from, to)
		s.removeDelayed(from, to)
		return true
	})
}

// settle ends messages.
func (q *Queue) settle(fate Fate, from, to core.Offset) {
	s := &q.state
	s.removeDelayed(from, to)
	if s.removeGiven(from, to) {
		s.progress.set(from, to, "")
		if q.lead != nil {
			q.lead.progress.set(from, to, "")
			q.lead.waiting.remove(from, to)
			q.lead.setAside.remove(from, to)
			for i := range q.lead.inherited {
				q.lead.inherited[i].remove(from, to)
			}
			for i := range q.lead.unordered {
				q.lead.unordered[i].remove(from, to)
			}
		}
	}
	s.live.each(from, to, func(from, to core.Offset) bool {
		s.bytes.change(s, from, to, s.table.remove(from, to), -1)
		return true
	})
	n := s.live.remove(from, to)
	if n == 0 {
		return
	}
	s.gone[fate] += n
	if s.bytes.estimated == nil {
		s.estimates = nil
	}
	erase(&s.returns, from, to)
	if s.tracked != nil {
		s.tracked = s.tracked.without(from, to)
	}
	if s.live.empty() {
		s.spans.trim(offsetMax)
	} else {
		s.spans.trim(s.live.first())
	}
	if to = min(to, s.next-1); !s.reserved.empty() {
		s.reserved.remove(from, to)
		s.reserved.remove(0, q.Oldest()-1) // offsets that never had a message
	}
	if l := q.lead; l != nil {
		if r := l.reserved; r != nil && fate != Accepted {
			r.usable.remove(from, to)
			r.pending.remove(from, to)
		}
		l.again.remove(from, to)
		if d := l.deadlines; d != nil {
			d.overdue.remove(from, to)
			d.fleeting.remove(from, to)
		}
		l.purged.remove(from, to)
		l.untrack(from, to)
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
	s.reserved.rest()
	s.table.rest(&s.live)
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
	if s.live.empty() {
		l.deadlines = nil
	}
	l.unsorted.rest()
	l.again.rest()
	if r := l.reserved; r != nil {
		r.pending.rest()
		r.voided.rest()
		if r.applied.len() == 0 {
			r.applied = deque[grant]{}
		}
	}
	l.retrying.rest()
	l.waiting.rest()
	l.setAside.rest()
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
func (q *Queue) Live() (messages, bytes int64) { return q.state.live.n, q.state.bytes.total }
