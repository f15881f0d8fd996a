package queue

import "trine/internal/core"

// ripen makes ready what was not to be lent before now.
func (l *leader) ripen(q *Queue, now core.Now) {
	s := &q.state
	for timeKnown(now) {
		at, ok := l.delays.first()
		if !ok || at > now.Wall || !l.proceed() {
			return
		}
		o := l.delays.pop().offset
		if l.delayTime(o, s.notBefore.get(o)) != at || !s.live.has(o) {
			continue
		}
		l.restore(q, o)
	}
}

// timeKnown reports whether deadlines can be compared with the time. A starting node can lead just before they can.
func timeKnown(now core.Now) bool { return now.Wall >= 0 && now.Doubt() != core.ClockUnknown }

// expire gives up ready messages whose time is over: by their own stamp wherever
// they stand, by the queue's from the oldest on.
func (l *leader) expire(q *Queue, now core.Now) {
	s := &q.state
	for timeKnown(now) {
		at, ok := l.expiries.first()
		if !ok || at > now.Wall || !l.proceed() {
			break
		}
		o := l.expiries.pop().offset
		switch {
		case l.expiryTime(o, s.expires.get(o)) != at:
		case l.pull(s, o):
			l.giveUp(q, core.ForwardExpired, o, o)
		default:
			l.overdue.add(o, o)
		}
	}
	for i := range l.lives {
		if ttl := core.Stamp(l.lives[i].value); ttl > 0 && timeKnown(now) {
			for lane := range l.lanes {
				l.expireLane(q, lane, i, now.Wall-ttl)
			}
		}
	}
}

// expireLane gives up what came no later than at, of a lane and under one rule.
func (l *leader) expireLane(q *Queue, lane, rule int, at core.Stamp) {
	for to := l.through(rule); ; {
		from, ok := l.lanes[lane].next(l.lives[rule].from)
		if !ok || from > to {
			return
		}
		n, ok := q.state.spans.find(from)
		if !ok || n.stamp <= 0 || l.expiryTime(from, n.stamp) > at || !l.proceed() {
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
		for lane := range l.lanes {
			from, ok := l.lanes[lane].next(rule.from)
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
	for _, r := range l.fleeting.all() {
		for o := r.From; o <= r.To; o++ {
			if l.pull(&q.state, o) { // else it was lent
				l.giveUp(q, core.ForwardExpired, o, o)
			}
		}
	}
	l.fleeting = ranges{}
	for i := range l.lives {
		for lane := range l.lanes {
			if l.lives[i].value == 0 {
				l.discard(q, lane, l.lives[i].from, l.through(i), core.ForwardExpired)
			}
		}
	}
}
