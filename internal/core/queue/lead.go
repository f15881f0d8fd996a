package queue

import (
	"bytes"
	"maps"
	"slices"

	"trine/internal/core"
)

// lendAhead is the number of ready messages that a leader reserves in advance.
const lendAhead = 4096

// leader is what the leader decided and its copies do not know. Every live message
// is in exactly one of these places: a lane, unsorted, delayed, retrying, a consumer's hands, unfinished
// bulk work, given up, or decided upon and on its way through the log.
type leader struct {
	taken    map[core.Session]int64 // settlements, whether they hold or not
	under    core.Offset            // below it anything may have been lent by an earlier leader
	lanes    []lane                 // by priority
	top      int                    // no lane above it has anything
	unsorted ranges                 // ready, and not in a lane yet: see sorting.go
	ready    int64
	bytes    volume // of ready messages
	again    ranges
	counts   *offsetMap[int32] // returns that are not yet applied
	purged   ranges            // purged or requeued by an entry that is not applied yet

	reserved    *reservations // or nil
	holdBelow   core.Offset   // during a Hold, a consumer may have any message below it
	uncommitted core.Index    // see SetCommitted; 0: all applied entries are durable

	tracking
	forwarding
	bulk

	deadlines   *deadlines   // nil until a message has one
	corrections *corrections // or nil

	lives     []since   // how long messages live by the queue's rule
	clocks    []since   // whose clock stamped them; nil: this node's
	livesTold int32     // how many of lives are noted
	arrivals  uint32    // see Queue.Rank
	removeAt  core.Time // when the queue goes if nobody consumes from it; 0: not at all

	consumers []*consumer // as they came
	byName    map[core.Consumer]*consumer
	groups    []*group  // by ascending priority; pick removes empty ones
	counting  int       // of them, those that the rules for consumers see
	exclusive *consumer // who has the queue alone
	active    *consumer // of a queue with one active consumer
	first     *consumer // who should be it
	lent      int64

	disconnected []*consumer                 // in the order of their disconnection
	absent       map[core.Consumer]core.Time // until when the queue is kept for each; 0 until the next Turn

	next   *facts        // decided since the last proposal; nil: nothing for long
	flight deque[[]byte] // proposed and not yet applied
	lost   [][]byte      // proposed and not appended
	redoAt core.Time     // when to propose them again; 0: to be timed

	deferUntil  core.Time   // see DeferAcks
	deletionEnd core.Offset // the next offset when the deletion of the queue became due, or 0
	deletedAt   core.Stamp  // see MarkDeleted; otherwise 0

	drains  []*consumer
	coming  core.Offset // see Coming
	ended   []Ended
	usedAt  core.Time
	used    bool
	unused  bool
	hold    bool // what may be in others' hands is not lent: see Hold
	blocked bool // somebody waits for a reservation, or for those who were asked

	unusedSeen      bool // an earlier Turn has seen unused, but the queue had to be kept
	activityChanged bool // since the last reportActivity
	clockOwed       bool // the last of clocks is not noted
	came            bool // messages came under this leader
}

// lane is the ready messages of one priority.
type lane struct {
	ranges
	back deque[behind]

	partial  bool // leader.unsorted may have more of its messages, but none below sortedTo
	sortedTo core.Offset
}

// behind is a returned message that stands behind those that were ready then.
type behind struct {
	offset, before core.Offset // before: what has this offset or a higher one comes later
}

// Lead makes this replica the leader. All entries of earlier leaders must have been applied, or the messages that they
// settled would be delivered again. Every reserved message counts as delivered, because a consumer may have it.
func (q *Queue) Lead(now core.Now) {
	s := &q.state
	l := &leader{usedAt: now.Mono, taken: maps.Clone(s.sessions)}
	own := s.next
	if by := q.succession; by != nil { // this leader's own messages may have been applied already
		own = min(own, by.From)
	}
	l.under = min(s.ceiling, own)
	l.inheritReservations(s, own)
	q.lead, q.slept, q.knowsDeliveries, q.deliveredEnd = l, 0, true, l.holdBelow
	l.learn(q, now)
	l.reviewStamps(q, now, s.next)
	l.unsorted, l.bytes = s.live.clone(), s.bytes.clone()
	if segmentsOf(s.given) > 0 {
		l.inherited = cloneSets(s.given)
		l.setAside, l.inherited[core.ForwardSetAside] = l.inherited[core.ForwardSetAside], ranges{}
	}
	for i := range s.given {
		l.unsorted.removeAll(&s.given[i])
	}
	l.bytes.subtract(s, &s.givenBytes)
	if d := s.delayed; d != nil {
		l.useDeadlines().delayed = d.clone()
		l.unsorted.removeAll(&d.ranges)
		l.bytes.subtract(s, &d.bytes)
	}
	l.ready = l.unsorted.n
	l.tracked, l.review = s.tracked.clone(), &trackedReview{takeover: true}
	l.resetLanes(q)
	l.resetTimers(s)
	q.LimitWork(sortAtOnceMax)
	l.reviewTracked(q, now)
	l.runTimers(q, notBeforeField, now)
	l.bulk = bulk{resuming: l.unfinished}
}

// says gives what is to be proposed next, to be added to.
func (l *leader) says() *facts {
	if l.next == nil {
		l.next = new(facts)
	}
	return l.next
}

// Follow makes this copy decide no longer. What was decided and is not in the log
// is forgotten: sessions send it again, to the next leader.
func (q *Queue) Follow() {
	q.lead, q.slept, q.knowsDeliveries = nil, 0, false
	q.state.table.clearIndex()
}

// Leads says whether this copy decides.
func (q *Queue) Leads() bool { return q.lead != nil || q.slept != 0 }

// leader gives what this copy decided, nil where it follows. The leader of a queue that
// rests with nothing in it sleeps: it is made anew when something comes. Turn and Inspect
// find as little there as DetachNode, and let it sleep.
func (q *Queue) leader() *leader {
	if q.slept != 0 {
		q.Lead(core.Now{Mono: q.slept})
	}
	return q.lead
}

// sleep lets go of a leader that knows no more than the facts say.
func (q *Queue) sleep() {
	l, s := q.lead, &q.state
	if s.live.empty() && len(l.consumers) == 0 && l.next.empty() && l.flight.len() == 0 && len(l.lost) == 0 &&
		len(l.ended) == 0 && len(l.drains) == 0 && len(l.routing) == 0 && l.forwards.len() == 0 && len(l.backlogs) == 0 &&
		(l.reserved == nil || l.reserved.applied.len() == 0) && !l.hold && !l.used && !l.unused && l.removeAt == 0 && q.set.IdleMs <= 0 && maps.Equal(l.taken, s.sessions) {
		q.lead, q.slept = nil, max(l.usedAt, 1)
	}
}

// Again says of messages, which may not be applied yet, that an earlier leader may have lent them
// before its log lost them. Later leaders find them reserved.
func (q *Queue) Again(from, to core.Offset) {
	l := q.leader()
	if l == nil {
		return
	}
	l.again.add(from, to)
	q.deliveredEnd = max(q.deliveredEnd, to+1)
	l.proposeReservation(core.OffsetRange{From: from, To: to})
	l.reserved.usable.remove(from, to)
}

// Hold keeps what may be in consumers' hands from being lent, and whatever is
// behind it: while on, a new leader waits for the nodes to say what theirs hold.
func (q *Queue) Hold(on bool) {
	if l := q.leader(); l != nil {
		l.hold = on
		l.elect(q)
	}
}

// OnHold reports whether Hold is in effect.
func (q *Queue) OnHold() bool { return q.lead != nil && q.lead.hold }

// Set changes the rules.
func (q *Queue) Set(s core.QueueSettings) {
	old := q.set
	l := q.leader()
	q.set = s
	if l == nil {
		return
	}
	if old.TTLMs != s.TTLMs {
		l.live(q.state.next+l.coming, s.TTLMs)
	}
	if old.Priorities != s.Priorities || old.StrictPriorities != s.StrictPriorities || old.TrackReturns != s.TrackReturns {
		l.relane(q)
	}
	l.retrySoon()
	l.activityChanged = true
	l.elect(q)
	for _, c := range l.consumers {
		l.enqueue(q, c)
	}
}

// arrive takes messages with the same attributes that were just applied.
func (l *leader) arrive(q *Queue, from, to core.Offset, r *row) {
	s, n := &q.state, int64(to-from+1)
	l.came = true
	l.countArrivals(n)
	if r.expires == core.ExpiresAtOnce {
		l.useDeadlines().fleeting.add(from, to)
	}
	for o := from; o <= to && r.expires > core.ExpiresAtOnce; o++ {
		l.startTimer(s, expiresField, o, r.expires)
	}
	if r.notBefore != 0 {
		l.useDeadlines().delayed.add(from, to)
		for o := from; o <= to; o++ {
			l.startTimer(s, notBeforeField, o, r.notBefore)
		}
		return
	}
	l.placeNew(q.lane(r.priority), from, to)
	l.ready += n
	l.bytes.total += n * int64(r.size)
}

// leave removes a range from a set of ready messages.
func (l *leader) leave(s *state, set *ranges, from, to core.Offset) {
	l.ready -= l.bytes.removeFrom(s, set, from, to)
}

// pull takes one ready message out of wherever it is; false where it is not ready.
func (l *leader) pull(s *state, o core.Offset) bool {
	for i := len(l.lanes); i >= 0; i-- {
		if l.readySet(i).remove(o, o) > 0 {
			l.ready--
			l.bytes.remove(s, o, o)
			return true
		}
	}
	return l.pullFromBacks(s, o, o)
}

// pullFromBacks removes a range of messages from the backs of the lanes, and reports whether there were any.
func (l *leader) pullFromBacks(s *state, from, to core.Offset) (found bool) {
	for i := range l.lanes {
		b := &l.lanes[i].back
		kept := slices.DeleteFunc(b.list[b.head:], func(x behind) bool {
			if x.offset < from || x.offset > to {
				return false
			}
			found = true
			l.ready--
			l.bytes.remove(s, x.offset, x.offset)
			return true
		})
		b.list = b.list[:b.head+len(kept)]
	}
	return found
}

// landed says whether an applied entry is this leader's oldest in flight. One that
// is not came from an earlier leader, against the rule of Lead.
func (l *leader) landed(data []byte) bool {
	if l.flight.len() == 0 || !bytes.Equal(*l.flight.front(), data) {
		return false
	}
	l.flight.pop()
	return true
}

// counted forgets a count that is now in the facts.
func (l *leader) counted(s *state, r returned) {
	r.To = min(r.To, s.next-1)
	for o := r.From; l.counts.len() > 0 && o <= r.To; o++ {
		if l.counts.get(o) == r.count {
			erase(&l.counts, o, o)
		}
	}
}

// forget takes messages out of wherever they are, because another leader had
// decided upon them.
func (l *leader) forget(q *Queue, from, to core.Offset) {
	for i := range len(l.lanes) + 1 {
		l.leave(&q.state, l.readySet(i), from, to)
	}
	l.pullFromBacks(&q.state, from, to)
	l.undelay(&q.state, from, to)
	l.cancelDelay(from, to)
	l.forgetBulk(from, to)
	for _, c := range l.consumers {
		n := c.held.remove(from, to)
		l.lent -= n
		if c.Renew && c.credit != noLimit {
			c.credit += n
		}
		l.enqueue(q, c)
	}
	l.elect(q)
}

// returns gives how often a message was returned.
func (l *leader) returns(s *state, o core.Offset) int32 {
	if n := l.counts.get(o); n != 0 {
		return n
	}
	return s.returns.get(o)
}

// Next gives the offset that the next message takes, or a higher one.
func (q *Queue) Next() core.Offset { return q.state.next }

// Lost says that the proposal given out last was not appended: what it said is
// proposed again, 20 ms after the Turn that must follow.
func (q *Queue) Lost() {
	l := q.lead
	if l == nil || l.flight.len() == 0 {
		return
	}
	l.lost = slices.Insert(l.lost, 0, l.flight.popBack())
}
