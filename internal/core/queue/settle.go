package queue

import "trine/internal/core"

// Resume takes that a session was told that its settlements up to known hold. Who held its
// run dead has forgotten it (Over); a run that was only cut off goes on from there.
func (q *Queue) Resume(session core.Session, known int64) {
	if l := q.leader(); l != nil && l.taken[session] < known {
		if l.taken == nil {
			l.taken = make(map[core.Session]int64)
		}
		l.taken[session] = known
	}
}

// Settle takes what a session settles; i is the run of the node that it comes from.
// It says false where this seq was taken before, or one before it was not: sessions
// number from 1 and send again in order what they do not know to hold. What a
// consumer does not hold is passed over.
func (q *Queue) Settle(
	session core.Session, seq int64, i core.Incarnation, ss []core.Settle,
) bool {
	l := q.leader()
	if l == nil || seq != l.taken[session]+1 {
		return false
	}
	if l.taken == nil {
		l.taken = make(map[core.Session]int64)
	}
	l.taken[session] = seq
	l.says().contribute(session, seq)
	for n := range ss {
		c := l.byName[core.Consumer{Incarnation: i, ID: ss[n].Consumer}]
		if c == nil {
			continue
		}
		before := c.held.n
		for _, v := range ss[n].Verdicts {
			l.verdict(q, c, v)
		}
		if c.Renew && c.credit != noLimit {
			c.credit += before - c.held.n
		}
		l.enqueue(q, c)
		if l.active == c && l.yields() {
			l.elect(q)
		}
	}
	return true
}

// verdict settles what a consumer holds between two offsets.
func (l *leader) verdict(q *Queue, c *consumer, v core.Verdict) {
	if v.Outcome == core.Accept {
		c.held.each(v.From, v.To, func(from, to core.Offset) bool {
			l.says().settle(Accepted, from, to)
			return true
		})
		l.lent -= c.held.remove(v.From, v.To)
		return
	}
	c.held.eachOffset(v.From, v.To, func(o core.Offset) {
		if v.Outcome.Final() {
			l.reject(q, o, v)
		} else {
			l.giveBack(q, o, v.Outcome, v.Modify, q.set.ReturnToBack)
		}
	})
	c.held.remove(v.From, v.To)
}

// reject dead-letters or drops a delivered message.
func (l *leader) reject(q *Queue, o core.Offset, v core.Verdict) {
	l.lent--
	if q.set.TrackReturns && len(q.set.ForwardTo) > 0 {
		if v.Outcome == core.RejectFailed {
			l.countFailure(&q.state, o)
		}
		if v.Modify != nil {
			l.track(o, false, 0, v.Modify)
		}
	}
	l.giveUp(q, core.ForwardRejected, o, o)
}

// countFailure increments and returns the number of failed deliveries of a message.
func (l *leader) countFailure(s *state, o core.Offset) int32 {
	count := l.returns(s, o) + 1
	put(&l.counts, o, count)
	l.says().giveBack(o, o, count)
	return count
}

// giveBack takes back a delivered message, with an outcome that is not final. The message becomes ready,
// waits for its retry, or is given up. With back, it goes behind the ready messages unless returns are tracked.
func (l *leader) giveBack(q *Queue, o core.Offset, outcome core.Outcome, m *core.Modification, back bool) {
	s, failed := &q.state, outcome == core.Return
	if outcome == core.Unsent {
		l.lent--
		l.restoreReservation(s, o)
		l.restore(q, o)
		return
	}
	if outcome == core.Release || !failed && !q.set.TrackReturns {
		l.release(q, o)
		return
	}
	l.lent--
	failures, retry := l.returns(s, o), core.Stamp(0)
	if failed {
		failures = l.countFailure(s, o)
	}
	if q.set.TrackReturns {
		retry = q.retryTime(failed, failures, m)
		l.track(o, !failed, retry, m)
	}
	if failed && q.set.DeliveryLimit >= 0 && failures > q.set.DeliveryLimit {
		l.giveUp(q, core.ForwardDeliveryLimit, o, o)
		return
	}
	if l.ttl(o) == 0 || s.expires(o) == core.ExpiresAtOnce { // it had its chance
		l.giveUp(q, core.ForwardExpired, o, o)
		return
	}
	l.again.add(o, o)
	switch {
	case retry != 0:
		if l.delay(s, o); retry > 0 {
			l.retryTimes.push(timed{retry, o})
		}
	case !back || q.set.TrackReturns:
		l.restore(q, o)
	default:
		l.dueAgain(q, o)
		l.useLane(q.lane(s.priority(o))).back.push(behind{o, s.next})
		l.ready++
		l.bytes.add(s, o, o)
	}
}

// giveUp ends messages that are in no place any longer: they are forwarded where
// the queue forwards, else set aside or gone.
func (l *leader) giveUp(q *Queue, why core.ForwardReason, from, to core.Offset) {
	if len(q.set.ForwardTo) > 0 {
		l.says().give(why, from, to)
		return
	}
	if why == core.ForwardDeliveryLimit && q.set.SetAside {
		l.says().give(core.ForwardSetAside, from, to)
		return
	}
	l.says().settle(fateOf[why], from, to)
}

var fateOf = [reasons]Fate{
	core.ForwardRejected:      Rejected,
	core.ForwardExpired:       Expired,
	core.ForwardOverLength:    OverLength,
	core.ForwardDeliveryLimit: DeliveryLimit,
}
