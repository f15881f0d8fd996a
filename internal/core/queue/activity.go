package queue

import (
	"cmp"
	"slices"

	"trine/internal/core"
)

// isActive reports whether c is not waiting for its turn as the single active consumer.
func (l *leader) isActive(q *Queue, c *consumer) bool { return !q.set.SingleActive || c == l.active }

// Rank returns the position of an attached consumer in the order in which consumers become the single active one, or 0
// if the queue has no such rule. The order is not in the log. Instead, each consumer's node passes the rank and the
// status that it last received to the next leader, which accepts them while it waits for the nodes' reports (see Hold).
func (q *Queue) Rank(id core.Consumer, epoch core.Epoch, previous int64, wasActive bool) int64 {
	l := q.lead
	c := l.byName[id]
	if !q.set.SingleActive || c.rank != 0 {
		return c.rank
	}
	if previous == 0 || !l.hold {
		l.arrivals++
		c.rank = int64(epoch)<<32 | int64(l.arrivals)
		return c.rank
	}
	c.rank, c.wasActive = previous, wasActive
	l.consumers = slices.DeleteFunc(l.consumers, func(x *consumer) bool { return x == c })
	at, _ := slices.BinarySearchFunc(l.consumers, c.rank, func(x *consumer, rank int64) int { return cmp.Compare(x.rank, rank) })
	l.consumers = slices.Insert(l.consumers, at, c)
	return c.rank
}

// incumbent returns the consumer that was active under the previous leader, if it may stay active. It returns a
// consumer only for a leader's first choice.
func (l *leader) incumbent() (found *consumer) {
	for _, c := range l.consumers {
		if c.wasActive && found == nil && c.counted && !c.Paused && c.Priority >= l.first.Priority {
			found = c
		}
		c.wasActive = false
	}
	return found
}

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
	switch l.recordAbsence(q, c); {
	case c.disconnected:
	case q.set.DisconnectedMs <= 0 || c.held.empty():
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
	for i := len(l.disconnected) - 1; i >= 0 && l.disconnected[i].disconnectedAt == 0; i-- {
		l.disconnected[i].disconnectedAt = now.Mono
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
