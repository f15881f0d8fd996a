package queue

import (
	"slices"

	"trine/internal/core"
)

// isActive reports whether c is not waiting for its turn as the single active consumer.
func (l *leader) isActive(q *Queue, c *consumer) bool { return !q.set.SingleActive || c == l.active }

// reportActivity tells the consumers that watch their status what has changed. While a new leader waits for the
// consumers of its predecessor, it has not chosen the active one.
func (l *leader) reportActivity(q *Queue, out *Effects) {
	if !l.activityChanged || l.hold && q.set.SingleActive {
		return
	}
	l.activityChanged = false
	for _, c := range l.consumers {
		if active := l.isActive(q, c); c.WatchActive && c.counted && (!c.reported || c.reportedActive != active) {
			c.reported, c.reportedActive = true, active
			out.Activations = append(out.Activations, Activation{c.id, c.node, active})
		}
	}
}

// disconnect ends the attachment of a consumer whose node is unreachable, either now or after
// core.QueueOptions.DisconnectedMs.
func (l *leader) disconnect(q *Queue, c *consumer) {
	switch {
	case c.disconnected:
	case q.set.DisconnectedMs <= 0 || c.held.len() == 0:
		l.detach(q, c, core.Requeue)
	default:
		c.disconnected, c.disconnectedAt = true, 0
		l.disconnected = append(l.disconnected, c)
	}
}

// reconnect cancels the effect of disconnect.
func (l *leader) reconnect(c *consumer) {
	if c.disconnected {
		c.disconnected = false
		l.disconnected = slices.DeleteFunc(l.disconnected, func(x *consumer) bool { return x == c })
	}
}

// expireDisconnected detaches the consumers that have been disconnected for too long. It returns when to call it
// again, or 0.
func (l *leader) expireDisconnected(q *Queue, now core.Now) core.Time {
	if len(l.disconnected) == 0 {
		return 0
	}
	for _, c := range l.disconnected {
		if c.disconnectedAt == 0 {
			c.disconnectedAt = now.Mono
		}
	}
	for len(l.disconnected) > 0 {
		c := l.disconnected[0]
		if at := after(c.disconnectedAt, q.set.DisconnectedMs); at > now.Mono {
			return at
		}
		l.detach(q, c, core.Requeue)
	}
	return 0
}

// after returns the time ms milliseconds after t. It treats more than 100 years as that much, to avoid an overflow.
func after(t core.Time, ms int64) core.Time {
	return t + core.Time(min(ms, 100*365*24*3600*1000))*core.Millisecond
}
