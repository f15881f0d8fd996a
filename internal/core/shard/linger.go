package shard

import "trine/internal/core"

// Each entry of a replicated queue costs a round of network messages and a flush on every replica, whatever its size.
// A fast disk would do that for every message and every acknowledgment, until the CPU or the disk's operation quota
// is exhausted. A busy queue therefore combines them, but only for clients that do not wait for the result.
const (
	// lingerInterval is the time between the batches that a node sends to a busy queue.
	lingerInterval = 1500 * core.Microsecond
	// lingerBurst is how many batches a node may send to an idle queue before the interval applies.
	lingerBurst = 16
	// lingerBytesMax is the size at which a batch is sent immediately.
	lingerBytesMax = 16 << 10

	// ackDelayMax is how long after a queue's last message acknowledgments may wait for the next one.
	ackDelayMax = 2 * lingerInterval
	// pipelinedFor is how long consumers are assumed not to wait for their acknowledgments after one has shown that.
	pipelinedFor = 100 * core.Millisecond
)

// linger is a token bucket that limits how often a target sends small batches.
type linger struct {
	allowed bool      // every append in the open batch may linger
	next    core.Time // when the next token is available
	timer   core.Time // when the open batch is checked again; 0: no timer is set
}

// mayLinger reports whether batches for the stream may linger.
func mayLinger(v *core.Stream) bool {
	return v != nil && v.Queue != nil && len(v.Members) > 1 && !refusesAtLimit(v)
}

// sent takes a token. A batch that is sent without one delays later batches by no more than the interval.
func (l *linger) sent(now core.Time) {
	l.next = min(max(l.next, now-(lingerBurst-1)*lingerInterval), now) + lingerInterval
}

// lingers reports whether the target's open batch should wait for more records. If so, it sets a timer to send it.
func (s *Shard) lingers(t *target) bool {
	l := &t.linger
	if !l.allowed || s.now.Mono >= l.next || t.builder.Size() >= lingerBytesMax {
		return false
	}
	if l.timer == 0 {
		s.timers.Soonest(&l.timer, l.next, func() { s.touch(t) })
	}
	return true
}

// ackBatching decides whether a queue's leader replicates acknowledgments immediately or with the next messages.
type ackBatching struct {
	messagesAt     core.Time     // when messages were last appended; 0: never, or the queue has one replica
	pipelinedUntil core.Time     // see pipelinedFor
	last           core.Consumer // sent the last settlement
}

// proposed records that the leader has appended entries.
func (a *ackBatching) proposed(now core.Time, es []core.Entry) {
	if len(es) > 0 && es[0].Kind == core.EntryBatch {
		a.messagesAt = now
	}
}

// settled records a settlement. If the previous one is still pending and came from the same consumer, that consumer
// does not wait for each result, as it would with transactions or when it polls for single messages.
func (a *ackBatching) settled(now core.Time, run core.Incarnation, ss []core.Settle, pending bool) {
	for i := range ss {
		from := core.Consumer{Incarnation: run, ID: ss[i].Consumer}
		if pending && from == a.last {
			a.pipelinedUntil = now + pipelinedFor
		}
		a.last = from
	}
}

// deadline returns until when acknowledgments may wait, or 0 if they should be replicated in this step.
func (a *ackBatching) deadline(now core.Time) core.Time {
	if a.messagesAt == 0 || a.messagesAt == now || now >= a.pipelinedUntil {
		return 0
	}
	return a.messagesAt + ackDelayMax
}
