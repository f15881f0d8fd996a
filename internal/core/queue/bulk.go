package queue

import "trine/internal/core"

// Some decisions can concern any number of messages: an expiry, the end of their delays, a lower limit, a purge, or the
// departure of a consumer. The caller can limit how many messages one Turn handles for them, and later turns then continue.
// No message is delivered while an unfinished decision could change which one is next.

const (
	returnsAtOnceMax = 4096 // messages that a departing consumer returns without waiting for a Turn
	purgeChunksMax   = 4    // of a lane that is purged without waiting for a Turn; priorities can fragment it
)

// bulk is the part of a leader that limits the work of a Turn.
type bulk struct {
	postponed      *postponed // usually nil
	quota, arrived int32      // see LimitWork
	work           int32      // of this Turn
	limited        bool
	unfinished     bool // this Turn has left work that is due
	dropping       bool // the queue is still above its limit, so the next Turn must drop messages before it delivers any
}

// postponed contains the messages that wait for a later Turn.
type postponed struct {
	returning []returning // these still count as unacknowledged
	purging   []ranges    // no longer ready, and not yet proposed as purged
}

// postpone returns the postponed work, to be added to.
func (b *bulk) postpone() *postponed {
	if b.postponed == nil {
		b.postponed = new(postponed)
	}
	return b.postponed
}

// arrivedMax keeps the quota from overflowing.
const arrivedMax = 1 << 28

func (b *bulk) countArrivals(n int64) { b.arrived = int32(min(int64(b.arrived)+n, arrivedMax)) }

// returning is what a consumer had when it left.
type returning struct {
	held    ranges
	outcome core.Outcome
}

// LimitWork limits the next Turn to about so many messages, or ranges of them. The messages that have arrived since the last
// Turn raise the limit, so that publishers cannot outrun their expiry. Effects.Unfinished reports whether work is left.
func (q *Queue) LimitWork(messages int) {
	if l := q.lead; l != nil {
		l.limited, l.quota = true, int32(min(messages, arrivedMax))+2*l.arrived
	}
}

// proceed must be called before each piece of work that is due. It reports false if that must wait for a later Turn.
func (b *bulk) proceed() bool {
	if b.limited && b.work >= b.quota {
		b.unfinished = true
		return false
	}
	b.work++
	return true
}

func (b *bulk) endTurn(out *Effects) {
	out.Work, out.Unfinished = int(b.work), b.unfinished
	if p := b.postponed; p != nil && len(p.returning)+len(p.purging) == 0 {
		b.postponed = nil
	}
	*b = bulk{postponed: b.postponed, dropping: b.dropping}
}

// returnHeld takes back all messages of a consumer that has left.
func (l *leader) returnHeld(q *Queue, c *consumer, outcome core.Outcome) {
	if c.held.n > returnsAtOnceMax && outcome != core.Release { // End releases messages, and no Turn may follow it
		p := l.postpone()
		p.returning = append(p.returning, returning{c.held, outcome})
		return
	}
	c.held.eachOffset(0, offsetMax, func(o core.Offset) { l.giveBack(q, o, outcome, nil, false) })
}

func (l *leader) continueReturns(q *Queue) {
	for p := l.postponed; p != nil && len(p.returning) > 0; p.returning = p.returning[1:] {
		for r := &p.returning[0]; !r.held.empty(); {
			if !l.proceed() {
				return
			}
			o := r.held.first()
			r.held.remove(o, o)
			l.giveBack(q, o, r.outcome, nil, false)
		}
	}
}

// returningCount returns the number of messages that continueReturns has yet to handle.
func (b *bulk) returningCount() (n int64) {
	if b.postponed != nil {
		for _, r := range b.postponed.returning {
			n += r.held.n
		}
	}
	return n
}

func (l *leader) continuePurge() {
	for p := l.postponed; p != nil && len(p.purging) > 0; p.purging = p.purging[1:] {
		for set := &p.purging[0]; !set.empty(); {
			if !l.proceed() {
				return
			}
			r := set.chunks[0][0]
			set.remove(r.From, r.To)
			l.purge(r.From, r.To)
		}
	}
}

// finishBulk completes the returns and purges, outside a Turn.
func (l *leader) finishBulk(q *Queue) {
	l.continueReturns(q)
	l.continuePurge()
}

func (l *leader) forgetBulk(from, to core.Offset) {
	p := l.postponed
	if p == nil {
		return
	}
	for i := range p.returning {
		l.lent -= p.returning[i].held.remove(from, to)
	}
	for i := range p.purging {
		p.purging[i].remove(from, to)
	}
}
