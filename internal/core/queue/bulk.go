package queue

import "trine/internal/core"

// Some decisions can concern any number of messages: an expiry, the end of their delays, a lower limit, a purge, or the
// departure of a consumer. The caller can limit how many messages one Turn handles for them, and later turns then continue.
// No message is delivered while an unfinished decision could change which one is next.

const (
	returnsAtOnceMax = 4096 // messages that a departing consumer returns without waiting for a Turn
	purgeSegmentsMax = 32   // of a set that is purged without waiting for a Turn
	rowsPerWork      = 32   // that can be read from the table in the time that one message takes

	// workPerArrival exceeds the cost of an expiry, which is 1 for the message and up to 3 for the scan of its word.
	workPerArrival = 5
)

// bulk is the part of a leader that limits the work of a Turn.
type bulk struct {
	postponed      *postponed // usually nil
	quota, arrived int32      // see LimitWork
	work           int32      // of this Turn
	limited        bool
	unfinished     bool // this Turn has left work that is due
	dropping       bool // the queue is still above its limit, so the next Turn must drop messages before it delivers any
	resuming       bool // see Queue.Resuming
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
		l.limited, l.quota = true, int32(min(messages, arrivedMax))+workPerArrival*l.arrived
	}
}

// Resuming reports whether a new leader needs more turns to find all messages that were ready under its predecessor.
func (q *Queue) Resuming() bool { return q.lead != nil && q.lead.resuming }

// proceed must be called before each piece of work that is due. It reports false if that must wait for a later Turn.
func (b *bulk) proceed() bool {
	if !b.hasQuota() {
		return false
	}
	b.work++
	return true
}

// hasQuota is like proceed, for a caller that counts its work itself.
func (b *bulk) hasQuota() bool {
	if b.limited && b.work >= b.quota {
		b.unfinished = true
		return false
	}
	return true
}

// countRange counts the work of adding up the sizes in a range. Whole blocks have their totals.
func (b *bulk) countRange(r core.OffsetRange) {
	b.work += int32(min(r.To-r.From, blockSize) / rowsPerWork)
}

func (b *bulk) endTurn(out *Effects) {
	out.Work, out.Unfinished = int(b.work), b.unfinished
	if p := b.postponed; p != nil && len(p.returning)+len(p.purging) == 0 {
		b.postponed = nil
	}
	*b = bulk{postponed: b.postponed, dropping: b.dropping, resuming: b.resuming}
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

// purgeSet purges messages that are in no other place, and takes over their set.
func (l *leader) purgeSet(set ranges) {
	if set.segments() > purgeSegmentsMax {
		p := l.postpone()
		p.purging = append(p.purging, set)
		return
	}
	for _, r := range set.all() {
		l.purge(r.From, r.To)
	}
}

func (l *leader) continuePurge() {
	for p := l.postponed; p != nil && len(p.purging) > 0; p.purging = p.purging[1:] {
		for set := &p.purging[0]; !set.empty(); {
			if !l.proceed() {
				return
			}
			r, _ := set.firstRange(0, offsetMax)
			l.countRange(r)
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
