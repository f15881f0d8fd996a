package queue

import "trine/internal/core"

// timeKnown reports whether deadlines can be compared with the time. A starting node can lead just before they can.
func timeKnown(now core.Now) bool { return now.Wall >= 0 && now.Doubt() != core.ClockUnknown }

// expire gives up ready messages whose time is over: by their own stamp wherever
// they stand, by the queue's from the oldest on.
func (l *leader) expire(q *Queue, now core.Now) {
	if l.deadlines != nil {
		l.runTimers(q, expiresField, now)
	}
	for i := range l.lives {
		if ttl := core.Stamp(l.lives[i].value); ttl > 0 && timeKnown(now) {
			for lane := range len(l.lanes) + 1 {
				l.expireLane(q, lane, i, now.Wall-ttl)
			}
		}
	}
}

// expireOne handles a message whose own expiration is due. If it is not ready, dueAgain restarts its timer later.
func (l *leader) expireOne(q *Queue, o core.Offset) {
	l.deadlines.overdue.add(o, o)
	if q.state.expires(o) == core.ExpiresAtOnce {
		l.deadlines.fleeting.add(o, o)
		return
	}
	wasReady := l.pull(&q.state, o)
	if wasReady {
		l.giveUp(q, core.ForwardExpired, o, o)
	}
}

// expireLane gives up what came no later than at, of a lane and under one rule.
func (l *leader) expireLane(q *Queue, lane, rule int, at core.Stamp) {
	for to := l.through(rule); ; {
		from, ok := l.readySet(lane).next(l.lives[rule].from)
		if !ok || from > to {
			return
		}
		n, ok := q.state.spans.find(from)
		if !ok || n.stamp <= 0 || l.expiryTime(from, n.stamp) > at || !l.hasQuota() {
			return
		}
		l.discard(q, lane, from, min(n.to, to), core.ForwardExpired)
	}
}

// overdue says whether a message's time by the queue's rule is over.
func (q *Queue) overdue(o core.Offset, now core.Now) bool {
	n, ok := q.state.spans.find(o)
	ttl := core.Stamp(q.lead.ttl(o))
	return ok && ttl > 0 && timeKnown(now) && n.stamp > 0 && q.lead.expiryTime(o, n.stamp)+ttl <= now.Wall
}

// nextTTL gives when the oldest ready message expires by the queue's rule.
func (l *leader) nextTTL(q *Queue) (first core.Stamp, found bool) {
	if l.ready == 0 {
		return 0, false
	}
	for i, rule := range l.lives {
		if rule.value <= 0 {
			continue
		}
		for lane := range len(l.lanes) + 1 {
			from, ok := l.readySet(lane).next(rule.from)
			if !ok || from > l.through(i) {
				continue
			}
			n, ok := q.state.spans.find(from)
			at := l.expiryTime(from, n.stamp) + core.Stamp(rule.value)
			if ok && n.stamp > 0 && (!found || at < first) {
				first, found = at, true
			}
		}
	}
	return first, found
}

// expireUnlent gives up what could not be lent at once, where the queue or the message says so.
func (l *leader) expireUnlent(q *Queue) {
	for l.deadlines != nil && !l.deadlines.fleeting.empty() && l.proceed() {
		o := l.deadlines.fleeting.first()
		l.deadlines.fleeting.remove(o, o)
		wasReady := l.pull(&q.state, o)
		if wasReady {
			l.giveUp(q, core.ForwardExpired, o, o)
		}
	}
	for i := range l.lives {
		for lane := 0; l.lives[i].value == 0 && lane <= len(l.lanes); lane++ {
			l.discard(q, lane, l.lives[i].from, l.through(i), core.ForwardExpired)
		}
	}
}
