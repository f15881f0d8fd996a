package queue

import (
	"sort"

	"trine/internal/core"
)

// A message's deadlines are stored as cluster times. If that time has stepped since the message arrived, or if an
// earlier release has used a wrong clock, the leader corrects them in memory. The durations stay the same.

// correction applies to the times of a range of messages.
type correction struct {
	from, to core.Offset
	expiry   core.Stamp // added to the arrival and the expiry
	delay    core.Stamp // added to the end of the delay
}

// corrections are those of one leader. Most leaders have none.
type corrections struct {
	list []correction // in ascending order
	// The messages from next to end were stamped before the last change of the time, but had not been applied then.
	next, end core.Offset
}

func (c *corrections) of(o core.Offset) correction {
	i := sort.Search(len(c.list), func(i int) bool { return c.list[i].to >= o })
	if i == len(c.list) || c.list[i].from > o {
		return correction{}
	}
	return c.list[i]
}

// expiryTime converts the stored arrival or expiry of a message to the current cluster time.
func (l *leader) expiryTime(o core.Offset, stored core.Stamp) core.Stamp {
	if l.corrections == nil || stored <= core.ExpiresAtOnce {
		return l.mine(o, stored)
	}
	return l.mine(o, stored) + l.corrections.of(o).expiry
}

// delayTime converts the stored end of a message's delay. A client may have chosen it as a date, so a forward step does
// not postpone it.
func (l *leader) delayTime(o core.Offset, stored core.Stamp) core.Stamp {
	if l.corrections == nil || stored <= core.ExpiresAtOnce {
		return l.mine(o, stored)
	}
	return l.mine(o, stored) + l.corrections.of(o).delay
}

func clockChanges(now core.Now) int32 {
	if now.Clock == nil {
		return 0
	}
	return int32(now.Clock.Changes)
}

// reviewStamps computes the corrections. Skipped time does not count as age, and no message has arrived in the future.
func (l *leader) reviewStamps(q *Queue, now core.Now, end core.Offset) {
	s := &q.state
	var list []correction
	for _, n := range s.spans.list {
		arrival := l.mine(n.to, n.stamp)
		c := correction{from: n.from, to: n.to, expiry: now.SkippedSince(arrival)}
		if arrival > now.Wall+core.ClockTolerance {
			c.expiry, c.delay = now.Wall-arrival, now.Wall-arrival
		}
		if c.expiry != 0 && n.stamp > 0 && now.Wall > 0 {
			list = append(list, c)
		}
	}
	l.corrections, q.clockChanges = nil, clockChanges(now)
	if len(list) > 0 || s.next < end {
		l.corrections = &corrections{list, s.next, end}
	}
}

// followClock moves the timers after a change of the cluster time.
func (l *leader) followClock(q *Queue, now core.Now) {
	s, old := &q.state, l.corrections
	switch {
	case clockChanges(now) != q.clockChanges:
		l.reviewStamps(q, now, s.next+l.coming)
		l.limitRetries(q, now)
	case old != nil && old.next < min(old.end, s.next):
		l.reviewStamps(q, now, old.end)
	default:
		return
	}
	if old != nil || l.corrections != nil {
		l.expiries.reschedule(s.expires, l.expiryTime)
		l.delays.reschedule(s.notBefore, l.delayTime)
	}
}

// limitRetries ensures that no retry is further away than the queue's longest delay. It exempts messages with annotations,
// because their consumer may have chosen the time.
func (l *leader) limitRetries(q *Queue, now core.Now) {
	r := &q.set.Retry
	if r.MinMs <= 0 || !timeKnown(now) {
		return
	}
	latest := now.Wall + min(core.Stamp(max(r.MinMs, r.MaxMs)), stampMax)
	for i, retry := range l.retryTimes.list {
		if t := l.tracked[retry.offset]; retry.at > latest+core.ClockTolerance && t.NotBefore == retry.at && len(t.Annotations) == 0 {
			t.NotBefore, l.retryTimes.list[i].at = latest, latest
			l.tracked[retry.offset] = t
		}
	}
	l.retryTimes.init()
}
