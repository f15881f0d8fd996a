package queue

import "trine/internal/core"

// Deliveries are not logged. Instead, the leader logs which messages it may deliver, and waits until that entry is
// durable. A later leader marks the messages that are still reserved as redelivered.
//
//	upcoming ──propose──▶ pending ──committed──▶ usable ──deliver──▶ reserved until it is settled
//	    ▲                                           │
//	    └──── revoked: unused, or at a handover ────┘
//
// A leader reserves what its consumers could hold, and more if they had to wait for a reservation. The unused part is
// what a crash marks wrongly. Earlier cluster versions have only a ceiling, which reserves all offsets below it.

// Lookahead says how a leader reserves messages.
type Lookahead uint8

const (
	// LookaheadCeiling raises the ceiling, which all cluster versions understand.
	LookaheadCeiling Lookahead = iota
	// LookaheadAdaptive reserves for the consumers' current credit, and for that of their next acknowledgments.
	LookaheadAdaptive
	// LookaheadMinimal reserves only for the current credit. It suits a leader that may be replaced without notice.
	LookaheadMinimal
)

// reviewInterval is how long a leader keeps reservations that its consumers do not need.
const reviewInterval = core.Second

// reservations is a leader's view of the reserved messages that it has not delivered. Its sets are disjoint, except
// that Queue.Again can make a voided message pending.
type reservations struct {
	usable  ranges
	pending ranges       // proposed, and not known to be durable
	voided  ranges       // revoked while pending; they are not reserved again before that entry is applied
	applied deque[grant] // of pending and voided

	remaining int64 // deliveries that the last grant has left
	target    int64 // its size
	base      int64 // the part of it that the consumers' credit explains
	boost     int64 // the part that their speed explains
	delivered int64 // since the last review
	reviewAt  core.Time

	starved bool // a consumer has waited for a reservation in this Turn
	stale   bool // a consumer has left since base was computed
	stopped bool
}

// grant is the reservations in one entry.
type grant struct {
	index   core.Index
	offsets []core.OffsetRange
}

// SetLookahead sets how the leader reserves messages from now on.
func (q *Queue) SetLookahead(mode Lookahead) {
	if l := q.lead; l != nil && l.reserved != nil && mode == LookaheadMinimal && q.lookahead != mode {
		l.revoke(0)
	}
	q.lookahead = mode
}

// SetCommitted tells a leader that applies entries before they are durable up to which index they are.
func (q *Queue) SetCommitted(index core.Index) {
	if q.lead != nil {
		q.lead.uncommitted = index + 1
	}
}

func (l *leader) useReservations() *reservations {
	if l.reserved == nil {
		l.reserved = new(reservations)
	}
	return l.reserved
}

// inheritReservations takes over from earlier leaders, which cannot have delivered the offsets from own on.
func (l *leader) inheritReservations(s *state, own core.Offset) {
	l.holdBelow = l.under
	if s.reserved.empty() {
		return
	}
	l.again = s.reserved.clone()
	l.again.remove(own, offsetMax)
	l.holdBelow = max(l.under, l.again.end())
	if l.again.n < s.reserved.n {
		r := l.useReservations()
		r.usable = s.reserved.clone()
		r.usable.remove(0, own-1)
	}
}

// useReservation reports whether a ready message may be delivered now. If so, the caller must deliver it.
func (l *leader) useReservation(q *Queue, o core.Offset) bool {
	if q.lookahead == LookaheadCeiling {
		return o < q.state.ceiling
	}
	r := l.useReservations()
	if r.usable.remove(o, o) > 0 {
		r.remaining--
		r.delivered++
		return true
	}
	r.starved = o >= q.state.ceiling && (!l.again.has(o) || r.pending.has(o))
	return !r.starved
}

// restoreReservation makes a message usable again that its consumer has not seen.
func (l *leader) restoreReservation(s *state, o core.Offset) {
	if s.reserved.has(o) && !l.again.has(o) {
		l.useReservations().usable.add(o, o)
	}
}

// activateReservations makes the grants usable that have become durable.
func (l *leader) activateReservations() {
	r := l.reserved
	for r != nil && r.applied.len() > 0 && (l.uncommitted == 0 || r.applied.front().index < l.uncommitted) {
		for _, granted := range r.applied.pop().offsets {
			for _, part := range without(r.pending.list(granted.From, granted.To), &r.voided) {
				r.pending.remove(part.From, part.To)
				for _, fresh := range without([]core.OffsetRange{part}, &l.again) {
					r.usable.add(fresh.From, fresh.To)
				}
			}
			r.voided.remove(granted.From, granted.To)
		}
	}
}

// reserve adjusts the reservations at the end of a Turn. proposing says that an entry is appended in any case.
func (l *leader) reserve(q *Queue, now core.Time, proposing bool) {
	if q.lookahead == LookaheadCeiling || l.reserved == nil && len(l.consumers) == 0 {
		return
	}
	r := l.useReservations()
	if now >= r.reviewAt {
		l.reviewReservations(q, now)
	}
	starved := r.starved
	r.starved = false
	if starved {
		r.boost = min(max(r.boost, 4*min(r.target, r.delivered)), lendAhead)
	}
	if r.stopped {
		l.revokeAll(q.state.next)
		return
	}
	remaining := min(r.remaining, r.usable.n+r.pending.n)
	if len(l.consumers) == 0 || !starved && r.target > 0 && 4*remaining >= 3*r.target || l.ready > 0 && !l.headSorted() {
		return
	}
	base, credit := l.demand(q)
	if !starved && !proposing && 2*remaining >= min(max(credit+r.boost, 1), lendAhead) {
		return // a separate entry is not worth its flush yet
	}
	r.base, r.target = base, min(base+r.boost, lendAhead)
	r.remaining = r.target
	for _, part := range without(l.upcomingRanges(q, r.target), &r.usable, &r.pending, &r.voided, &l.again) {
		l.proposeReservation(part)
	}
}

func (l *leader) proposeReservation(offsets core.OffsetRange) {
	l.useReservations().pending.add(offsets.From, offsets.To)
	f := l.says()
	f.reserved = append(f.reserved, offsets)
}

// demand returns how many messages the consumers need reserved, and how many of them they could receive now.
func (l *leader) demand(q *Queue) (messages, credit int64) {
	for _, c := range l.consumers {
		if l.served(q, c) {
			credit += min(c.credit, lendAhead)
		}
		if credit >= lendAhead {
			break
		}
	}
	if q.lookahead == LookaheadMinimal {
		return credit, credit
	}
	return credit + max(credit+l.lent, min(int64(len(l.consumers)), 1)), credit
}

// upcomingRanges returns the next n messages to deliver, including offsets that are not assigned yet.
func (l *leader) upcomingRanges(q *Queue, n int64) (list []core.OffsetRange) {
	add := func(from, to core.Offset) bool {
		to = min(to, from+core.Offset(n)-1)
		list, n = append(list, core.OffsetRange{From: from, To: to}), n-int64(to-from+1)
		return n > 0
	}
	refills := 0
	for i := l.top; i >= 0 && l.ready > 0 && n > 0; i-- {
		ln := &l.lanes[i]
		for ; ln.partial && ln.n < n && refills < lookaheadBlocksMax; refills++ {
			l.refill(q, i)
		}
		ln.each(0, offsetMax, add)
		if ln.partial {
			return list
		}
	}
	if n > 0 {
		add(q.state.next, offsetMax)
	}
	return list
}

// without returns the parts of the ranges that are in none of the sets.
func without(list []core.OffsetRange, sets ...*ranges) []core.OffsetRange {
	for _, set := range sets {
		if set.empty() {
			continue
		}
		var rest []core.OffsetRange
		for _, r := range list {
			set.each(r.From, r.To, func(from, to core.Offset) bool {
				if from > r.From {
					rest = append(rest, core.OffsetRange{From: r.From, To: from - 1})
				}
				r.From = to + 1
				return true
			})
			if r.From <= r.To {
				rest = append(rest, r)
			}
		}
		list = rest
	}
	return list
}

// exposed reports whether a crash would wrongly mark a message that is below end.
func (r *reservations) exposed(end core.Offset) bool {
	return !r.usable.empty() && r.usable.first() < end || !r.pending.empty() && r.pending.first() < end
}

// reviewDue returns when the reservations may have to shrink, or 0.
func (l *leader) reviewDue(s *state) core.Time {
	if r := l.reserved; r != nil && (r.stale || r.boost > 0 || r.usable.n > 2*r.base) && r.exposed(s.next) {
		return r.reviewAt
	}
	return 0
}

// reviewReservations revokes what the consumers have not needed recently.
func (l *leader) reviewReservations(q *Queue, now core.Time) {
	r := l.reserved
	if now >= r.reviewAt+reviewInterval { // the queue was idle, so let the consumers show what they need
		r.delivered, r.reviewAt = 0, now+reviewInterval
		return
	}
	r.base, _ = l.demand(q)
	r.boost, r.delivered, r.reviewAt, r.stale = min(r.boost, r.delivered/4), 0, now+reviewInterval, false
	if needed := r.base + r.boost; r.usable.n > 2*needed && r.exposed(q.state.next) {
		l.revoke(needed)
	}
}

// revoke cancels all usable reservations except the first ones.
func (l *leader) revoke(keep int64) {
	r := l.reserved
	r.target, r.remaining = keep, keep
	for _, part := range r.usable.all() {
		kept := min(keep, int64(part.To-part.From+1))
		keep, part.From = keep-kept, part.From+core.Offset(kept)
		if part.From <= part.To {
			r.usable.remove(part.From, part.To)
			l.proposeRevocation(part)
		}
	}
}

func (l *leader) proposeRevocation(offsets core.OffsetRange) {
	f := l.says()
	f.revoked = append(f.revoked, offsets)
}

// revokeAll cancels the reservations of all messages that were not delivered, unless none of them is below end.
func (l *leader) revokeAll(end core.Offset) {
	r := l.reserved
	if r == nil || !r.exposed(end) {
		return
	}
	l.revoke(0)
	for _, part := range without(r.pending.all(), &l.again) {
		r.pending.remove(part.From, part.To)
		r.voided.add(part.From, part.To)
		l.proposeRevocation(part)
	}
}

// PrepareHandover returns an entry that tells the next leader exactly which messages were delivered, or nil if it needs
// none. end is the offset after the last appended message. Call Lost if the entry is not appended. If final is set, the
// leader makes no further reservations.
func (q *Queue) PrepareHandover(end core.Offset, final bool) []byte {
	l := q.lead
	if l == nil || l.reserved == nil {
		return nil
	}
	l.revokeAll(end)
	l.reserved.stopped = l.reserved.stopped || final
	if l.next.empty() || len(l.lost) > 0 {
		return nil
	}
	entry, _ := l.propose(new(Effects))
	return entry
}

// applyReservations applies the revocations of an entry, and then its reservations. If a lost entry was merged with
// later decisions, a message can thus stay reserved, but it never loses a reservation that its leader relies on.
func (s *state) applyReservations(f *facts) {
	for _, r := range f.revoked {
		s.reserved.remove(r.From, r.To)
	}
	for _, r := range f.reserved {
		s.live.each(r.From, r.To, func(from, to core.Offset) bool {
			s.reserved.add(from, to)
			return true
		})
		if r.To >= s.next {
			s.reserved.add(max(r.From, s.next), r.To)
		}
	}
}

// deliveredBelow returns an offset from which on no message was delivered.
func (s *state) deliveredBelow() core.Offset { return max(s.ceiling, s.reserved.end()) }
