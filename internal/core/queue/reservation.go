package queue

import "trine/internal/core"

// Deliveries are not logged. Instead, the leader logs in advance which messages it may deliver. A later leader marks
// the messages that are still reserved as redelivered.
//
//	upcoming ──propose──▶ pending ──committed──▶ usable ──deliver──▶ reserved until it is settled
//	    ▲                                           │
//	    └── revoked: displaced, or at a handover ───┘
//
// A leader keeps a window reserved, even without consumers, so that no delivery has to wait for its reservation. The
// window consists of the next lendAhead ready messages and the next lendAhead unassigned offsets, because a new message
// can overtake the ready ones. The unused part is what a crash marks wrongly.
//
// The ceiling reserves all offsets below it. It comes from an adoption, from Found, or from the data of a release before
// 0.12.0.

// Lookahead says how a leader reserves messages.
type Lookahead uint8

const (
	// LookaheadWindow keeps the window reserved.
	LookaheadWindow Lookahead = iota
	// LookaheadMinimal reserves only the messages for which consumers are waiting. It suits a leadership that is about
	// to end in order, but perhaps without a call of PrepareHandover that can still be committed.
	LookaheadMinimal
)

// renewalStep is the number of messages after whose arrival or departure the window is renewed.
const renewalStep = lendAhead / 4

// reservations is a leader's view of the reserved messages that it has not delivered. Its sets are disjoint, except
// that Queue.Again can make a voided message pending.
type reservations struct {
	usable  ranges
	pending ranges       // proposed, and not known to be durable
	voided  ranges       // revoked while pending; they are not reserved again before that entry is applied
	applied deque[grant] // of pending and voided

	renewed   position // at the last renewal
	delivered int64    // since then

	renewalDue bool // the window was never reserved, was revoked, or has another order now
	incomplete bool // the last renewal has not found all of the window's messages
	windowed   bool // a part of a window may be reserved
	starved    bool // a consumer has waited for a reservation in this Turn
	stopped    bool
}

// position describes how far a queue has advanced.
type position struct {
	next, end core.Offset // after the applied and the appended messages
	ready     int64
}

func (l *leader) position(q *Queue) position {
	return position{q.state.next, q.state.next + l.coming, l.ready}
}

// movedFrom reports whether renewalStep messages have arrived or left since an earlier position.
func (p position) movedFrom(old position) bool {
	arrived := int64(p.next - old.next)
	return p.end/renewalStep != old.end/renewalStep || max(arrived, arrived+old.ready-p.ready) >= renewalStep
}

// grant is the reservations in one entry.
type grant struct {
	index   core.Index
	offsets []core.OffsetRange
}

// SetLookahead sets how the leader reserves messages from now on.
func (q *Queue) SetLookahead(mode Lookahead) { q.lookahead = mode }

// Lookahead returns the mode of the last call of SetLookahead.
func (q *Queue) Lookahead() Lookahead { return q.lookahead }

// HasWindow reports whether the applied entries reserve a window in a queue with messages. Any replica can call it.
func (q *Queue) HasWindow() bool {
	return !q.state.live.empty() && q.state.reserved.end() > q.state.next
}

// SetCommitted tells a leader that applies entries before they are durable up to which index they are.
func (q *Queue) SetCommitted(index core.Index) {
	if q.lead != nil {
		q.lead.uncommitted = index + 1
	}
}

func (l *leader) useReservations() *reservations {
	if l.reserved == nil {
		l.reserved = &reservations{renewalDue: true}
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
		r.usable, r.windowed = s.reserved.clone(), true
		r.usable.remove(0, own-1)
	}
}

// useReservation reports whether a ready message may be delivered now. If so, the caller must deliver it.
func (l *leader) useReservation(q *Queue, o core.Offset) bool {
	r := l.useReservations()
	r.starved = r.usable.remove(o, o) == 0 && o >= q.state.ceiling && (!l.again.has(o) || r.pending.has(o))
	if !r.starved {
		r.delivered++
	}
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

// reserve adjusts the reservations at the end of a Turn.
func (l *leader) reserve(q *Queue) {
	if len(l.consumers) == 0 && l.ready == 0 && l.coming == 0 && !q.HasWindow() {
		return
	}
	r, now := l.useReservations(), l.position(q)
	starved := r.starved
	r.starved = false
	switch {
	case r.stopped:
		l.revokeAll(&q.state, now.end)
	case q.lookahead == LookaheadMinimal:
		if r.windowed && len(l.lost) == 0 && (l.next == nil || len(l.next.reserved) == 0) { // see applyReservations
			l.revokeAll(&q.state, now.end)
		}
		if starved {
			upcoming, _ := l.upcomingRanges(q, l.credit(q))
			l.reserveMissing(upcoming)
		}
	case starved, r.renewalDue, r.delivered >= renewalStep, now.movedFrom(r.renewed), r.incomplete && len(l.consumers) > 0:
		l.renewWindow(q, now)
	}
}

// renewWindow reserves what the window lacks, and revokes the reservations outside of it.
func (l *leader) renewWindow(q *Queue, now position) {
	r := l.reserved
	upcoming, complete := l.upcomingRanges(q, lendAhead)
	// The end is rounded, so that a leader that wakes up for a few messages needs no entry.
	upcoming = append(upcoming, core.OffsetRange{From: now.next, To: now.end - now.end%renewalStep + lendAhead - 1})
	if complete {
		var window ranges
		for _, part := range upcoming {
			window.add(part.From, part.To)
		}
		l.revoke(without(r.usable.all(), &window))
	}
	l.reserveMissing(upcoming)
	r.renewed, r.delivered = now, 0
	r.windowed, r.incomplete, r.renewalDue = true, !complete, !r.voided.empty()
}

func (l *leader) reserveMissing(list []core.OffsetRange) {
	r := l.reserved
	for _, part := range without(list, &r.usable, &r.pending, &r.voided, &l.again) {
		l.proposeReservation(part)
	}
}

func (l *leader) proposeReservation(offsets core.OffsetRange) {
	l.useReservations().pending.add(offsets.From, offsets.To)
	f := l.says()
	f.reserved = append(f.reserved, offsets)
}

// credit returns how many messages the consumers could receive now. It stops counting at lendAhead.
func (l *leader) credit(q *Queue) (credit int64) {
	for _, c := range l.consumers {
		if l.served(q, c) {
			credit += min(c.credit, lendAhead)
		}
		if credit >= lendAhead {
			break
		}
	}
	return credit
}

// upcomingRanges returns up to n ready messages that are the next to be delivered. The list is incomplete if finding
// them needs more sorting than one call may do.
func (l *leader) upcomingRanges(q *Queue, n int64) (list []core.OffsetRange, complete bool) {
	add := func(from, to core.Offset) bool {
		to = min(to, from+core.Offset(n)-1)
		list, n = append(list, core.OffsetRange{From: from, To: to}), n-int64(to-from+1)
		return n > 0
	}
	if l.ready <= n && !l.unsorted.empty() { // their order does not matter
		for i := range len(l.lanes) + 1 {
			list = append(list, l.readySet(i).all()...)
		}
		return list, true
	}
	refills := 0
	for i := l.top; i >= 0 && l.ready > 0 && n > 0; i-- {
		ln := &l.lanes[i]
		for ; ln.partial && ln.n < n && refills < lookaheadBlocksMax; refills++ {
			l.refill(q, i)
		}
		ln.each(0, offsetMax, add)
		if ln.partial {
			return list, n == 0
		}
	}
	return list, true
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

// revoke cancels usable reservations.
func (l *leader) revoke(list []core.OffsetRange) {
	for _, part := range list {
		l.reserved.usable.remove(part.From, part.To)
		l.proposeRevocation(part)
	}
}

func (l *leader) proposeRevocation(offsets core.OffsetRange) {
	f := l.says()
	f.revoked = append(f.revoked, offsets)
}

// revokeAll cancels the reservations of all messages that were not delivered. end is the offset after the last appended
// message. An empty queue keeps its reservations, because the next leader knows that they are unused.
func (l *leader) revokeAll(s *state, end core.Offset) {
	r := l.reserved
	if r == nil || s.live.empty() && end == s.next {
		return
	}
	r.renewalDue, r.windowed = true, false
	l.revoke(r.usable.all())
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
	l.revokeAll(&q.state, end)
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
func (q *Queue) deliveredBelow() core.Offset {
	if q.knowsDeliveries {
		return max(q.state.ceiling, q.deliveredEnd)
	}
	return q.state.reservedBelow()
}

// reservedBelow returns an offset from which on no message is reserved.
func (s *state) reservedBelow() core.Offset { return max(s.ceiling, s.reserved.end()) }
