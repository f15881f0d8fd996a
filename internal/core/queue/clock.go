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

// lowestShift returns a lower bound for what expiryTime and delayTime add to a stored time.
func (l *leader) lowestShift() core.Stamp {
	var ahead, corrected core.Stamp
	for _, c := range l.clocks {
		ahead = min(ahead, c.ahead)
	}
	if l.corrections != nil {
		for _, c := range l.corrections.list {
			corrected = min(corrected, c.expiry, c.delay)
		}
	}
	return ahead + corrected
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
		l.resetTimers(s)
	}
}

// limitRetries calls limitRetry for each waiting message.
func (l *leader) limitRetries(q *Queue, now core.Now) {
	for i, retry := range l.retryTimes.list {
		if retry.at <= q.latestRetry(now)+core.ClockTolerance {
			continue
		}
		if t := l.tracked.get(retry.offset); t.NotBefore == retry.at {
			l.retryTimes.list[i].at = l.limitRetry(q, t, now)
		}
	}
	l.retryTimes.init()
}

// limitRetry ensures that a retry is no further away than the queue's longest delay, and returns its time. It exempts
// messages with annotations, because their consumer may have chosen the time.
func (l *leader) limitRetry(q *Queue, t core.TrackedMessage, now core.Now) core.Stamp {
	latest := q.latestRetry(now)
	if q.set.Retry.MinMs > 0 && timeKnown(now) && t.NotBefore > latest+core.ClockTolerance && len(t.Annotations) == 0 {
		t.NotBefore = latest
		l.tracked = l.tracked.with(t)
	}
	return t.NotBefore
}

func (q *Queue) latestRetry(now core.Now) core.Stamp {
	return now.Wall + min(core.Stamp(max(q.set.Retry.MinMs, q.set.Retry.MaxMs)), stampMax)
}
