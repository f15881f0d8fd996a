package queue

import (
	"cmp"
	"math"
	"slices"

	"trine/internal/core"
)

// bytesCredit is what who names none may be lent before its Credit: 1 MiB.
const bytesCredit = 1 << 20

// consumer is one attachment.
type consumer struct {
	core.Attach
	id     core.Consumer
	node   core.NodeID
	credit int64 // messages; noLimit: any number
	bytes  int64
	pacer  Pacer // or nil
	held   ranges
	after  core.Offset // with drain: what lies below it comes first; -1: all that is coming
	rank   int64       // see Queue.Rank

	queued    bool // it is in the ring of its group
	drain     bool
	stopped   bool
	counted   bool // the rules for consumers see it
	wasActive bool // under the previous leader

	reported, reportedActive bool // what Effects.Activations said last

	disconnected   bool      // its node is unreachable, but it keeps its messages
	disconnectedAt core.Time // 0 until the next Turn
}

const noLimit = math.MaxInt64

// hungry says whether it may be lent a message.
func (c *consumer) hungry() bool {
	return c.credit > 0 && c.bytes > 0 && !c.stopped && !c.Paused && !c.disconnected && (c.pacer == nil || !c.pacer.Full())
}

// Pacer limits the messages that are assigned to a consumer, in addition to its credit.
type Pacer interface {
	// Assign records a message of the given size.
	Assign(bytes int)
	// Full reports whether the consumer must be skipped. Call Queue.Credit when that is no longer so.
	Full() bool
}

// SetPacer sets the Pacer of a consumer that has just attached. The Pacer must not be full.
func (q *Queue) SetPacer(id core.Consumer, p Pacer) { q.lead.byName[id].pacer = p }

// group is the consumers of one priority that may be lent something, in turns.
type group struct {
	priority int32
	ring     deque[*consumer]
}

// Attach lets a consumer be lent messages. Locked where somebody has the queue
// exclusively or, for who asks that, is there already. Credit counts beside what the
// consumer holds; with Renew it is a window, of which what it holds is a part.
//
// A node attaches its consumers again to a new leader, and after a broken link to
// the same one. held is then what the consumer has in hands, and what it accepted or
// rejected and its node does not know to hold; so also for one that is detached, or
// has stopped, and has such settlements (Aside, without credit, to be detached
// again). Then the node sends those settlements again, without what they returned
// or released: that is not in held either, for others may have it since. What the
// leader had lent to the consumer, and is not in held, goes back uncounted.
func (q *Queue) Attach(
	id core.Consumer, node core.NodeID, a *core.Attach, held []core.OffsetRange,
) core.Kind {
	l := q.leader()
	if l == nil {
		return core.NotLeader
	}
	c := l.byName[id]
	if l.locked(c, a) {
		return core.Locked
	}
	if c == nil {
		c = &consumer{id: id}
		if l.byName == nil {
			l.byName = make(map[core.Consumer]*consumer)
		}
		l.byName[id] = c
		l.consumers = append(l.consumers, c)
	} else {
		l.reconcile(q, c, held)
	}
	l.unqueue(c)
	l.drains = slices.DeleteFunc(l.drains, func(x *consumer) bool { return x == c })
	if c.counted {
		l.discount(c)
	}
	c.Attach, c.node, c.pacer = *a, node, nil
	c.stopped, c.drain, c.reported = false, false, false
	l.reconnect(c)
	l.activityChanged = l.activityChanged || a.WatchActive
	if len(held) > 0 {
		l.continueReturns(q) // keep finds only messages that were already returned
	}
	for _, r := range held {
		l.keep(q, c, r)
	}
	c.credit = noLimit
	if a.Messages >= 0 {
		c.credit = int64(a.Messages)
		if a.Renew {
			c.credit -= c.held.n
		}
	}
	if c.bytes = a.Bytes; c.bytes <= 0 {
		c.bytes = bytesCredit
	}
	if !a.Aside {
		l.count(c)
		if q.set.AutoDelete && noteValue(l.taken[noteUsed]) != consumed {
			l.note(noteUsed, consumed)
		}
	}
	l.elect(q)
	l.enqueue(q, c)
	return core.OK
}

// Has reports whether a consumer is attached. A disconnected one has to attach again.
func (q *Queue) Has(id core.Consumer) bool {
	return q.lead != nil && q.lead.byName[id] != nil && !q.lead.byName[id].disconnected
}

// locked reports whether an attachment is refused because it or another consumer is exclusive.
func (l *leader) locked(c *consumer, a *core.Attach) bool {
	if a.Aside {
		return false
	}
	others := l.counting
	if c != nil && c.counted {
		others--
	}
	return l.exclusive != nil && l.exclusive != c || a.Exclusive && others > 0
}

// count makes c a consumer in the eyes of the rules, discount one no longer.
func (l *leader) count(c *consumer) {
	delete(l.absent, c.id)
	c.counted = true
	l.counting++
	l.used, l.unused, l.removeAt, l.deletionEnd = true, false, 0, 0
	if c.Exclusive {
		l.exclusive = c
	}
}

func (l *leader) discount(c *consumer) {
	c.counted = false
	l.counting--
	if l.exclusive == c {
		l.exclusive = nil
	}
}

// keep leaves in a consumer's hands what an earlier leader, or an earlier link,
// lent it.
func (l *leader) keep(q *Queue, c *consumer, r core.OffsetRange) {
	s := &q.state
	for _, part := range s.live.list(r.From, r.To) {
		for o := part.From; o <= part.To; o++ {
			if o >= l.under && !l.again.has(o) || !l.pull(s, o) && !l.undelay(s, o, o) && !l.cancelDelay(o, o) {
				continue
			}
			l.again.add(o, o)
			c.held.add(o, o)
			l.lent++
		}
	}
}

// reconcile takes back what a consumer was lent and never got.
func (l *leader) reconcile(q *Queue, c *consumer, claims []core.OffsetRange) {
	var has ranges
	for _, r := range claims {
		has.add(r.From, r.To)
	}
	var kept ranges
	c.held.eachOffset(0, offsetMax, func(o core.Offset) {
		if has.has(o) {
			kept.add(o, o)
		} else {
			l.release(q, o)
		}
	})
	c.held = kept
}

// release puts a message that was lent back into its old place, uncounted.
func (l *leader) release(q *Queue, o core.Offset) {
	l.lent--
	l.again.add(o, o)
	l.restore(q, o)
}

// restore makes a message ready again in its old place.
func (l *leader) restore(q *Queue, o core.Offset) {
	if l.deadlines != nil && q.state.expires(o) == core.ExpiresAtOnce {
		l.deadlines.fleeting.add(o, o)
	}
	l.dueAgain(q, o)
	l.place(q, o)
	l.ready++
	l.bytes.add(&q.state, o, o)
}

// dueAgain sees to it that a message expires whose time ended where it could not.
func (l *leader) dueAgain(q *Queue, o core.Offset) {
	if l.deadlines != nil && l.deadlines.overdue.remove(o, o) > 0 {
		l.startTimer(&q.state, expiresField, o, q.state.expires(o))
	}
}

// enqueue puts a consumer in its group's line, where it may be lent something.
func (l *leader) enqueue(q *Queue, c *consumer) {
	if c.queued || !l.served(q, c) {
		return
	}
	i, ok := slices.BinarySearchFunc(l.groups, c.Priority, func(g *group, p int32) int { return cmp.Compare(g.priority, p) })
	if !ok {
		l.groups = slices.Insert(l.groups, i, &group{priority: c.Priority})
	}
	l.groups[i].ring.push(c)
	c.queued = true
}

// served says whether a consumer may be lent a message now.
func (l *leader) served(q *Queue, c *consumer) bool {
	return c.hungry() && (!q.set.SingleActive || c.Aside || c == l.active && !l.yields())
}

// unqueue takes a consumer out of the lines.
func (l *leader) unqueue(c *consumer) {
	if !c.queued {
		return
	}
	for _, g := range l.groups {
		g.ring.list = slices.DeleteFunc(g.ring.list, func(x *consumer) bool { return x == c })
	}
	c.queued = false
}

// pick gives the consumer whose turn it is; nil where nobody can be lent anything.
func (l *leader) pick(q *Queue) *consumer {
	for i := len(l.groups) - 1; i >= 0; i-- {
		g := l.groups[i]
		for g.ring.len() > 0 {
			c := *g.ring.front()
			if l.served(q, c) {
				return c
			}
			g.ring.pop()
			c.queued = false
		}
		if i > 0 { // most queues have one group, which is reused
			l.groups = slices.Delete(l.groups, i, i+1)
		}
	}
	return nil
}

// rotate moves the consumer that pick has returned to the end of its group.
func (l *leader) rotate(q *Queue, c *consumer) {
	ring := &l.groups[len(l.groups)-1].ring
	ring.pop()
	c.queued = l.served(q, c)
	if c.queued {
		ring.push(c)
	}
}

// best gives who should be the active one: of the highest priority, the first that came.
func (l *leader) best() *consumer {
	var best *consumer
	for _, c := range l.consumers {
		if c.counted && !c.Paused && (best == nil || c.Priority > best.Priority) {
			best = c
		}
	}
	return best
}

// yields says whether the active consumer gets nothing more because one of a higher
// priority waits for it to settle what it holds.
func (l *leader) yields() bool {
	return l.active != nil && l.first != l.active && l.first != nil &&
		l.first.Priority > l.active.Priority
}

// elect makes the right consumer the active one, where the queue has one.
func (l *leader) elect(q *Queue) {
	if !q.set.SingleActive {
		l.active, l.first = nil, nil
		return
	}
	l.first = l.best()
	stays := l.active != nil && l.active.counted && !l.active.Paused
	if !l.hold && (!stays || l.yields() && l.active.held.empty()) {
		l.activityChanged = true
		l.active = cmp.Or(l.oldest(), l.incumbent(), l.first)
	}
	if l.active != nil {
		l.enqueue(q, l.active) // also if it stays, because the consumer to which it yielded may have left
	}
}

// oldest gives the consumer that holds the oldest message: under an earlier leader
// it was the active one.
func (l *leader) oldest() *consumer {
	var oldest *consumer
	for _, c := range l.consumers {
		if c.counted && !c.Paused && !c.held.empty() && (oldest == nil || c.held.first() < oldest.held.first()) {
			oldest = c
		}
	}
	return oldest
}

// Credit gives a consumer more, or less, to be lent. That of nobody is passed over.
func (q *Queue) Credit(id core.Consumer, cr *core.Credit) {
	l := q.leader()
	if l == nil || l.byName[id] == nil {
		return
	}
	c := l.byName[id]
	// A request for single messages must not receive those that were above the limit before it came.
	if c.Aside && q.set.DropHead && (l.excessLength(q) > 0 || l.exceedsBytes(q)) && l.credit(q) == 0 {
		l.dropping = true
	}
	if c.credit != noLimit {
		c.credit = min(c.credit+int64(cr.Messages), math.MaxInt32)
	}
	c.bytes = min(c.bytes+cr.Bytes, max(c.bytes, c.Bytes, bytesCredit)) // what is sent must leave room
	if c.Aside {
		l.used = true
	}
	if cr.Drain && !c.drain {
		c.drain, c.after = true, -1
		l.drains = append(l.drains, c)
	}
	if cr.Pause || cr.Resume {
		c.Paused = cr.Pause
		l.elect(q)
	}
	if cr.Stop {
		c.stopped = true
		l.left(q, c)
	}
	l.enqueue(q, c)
}

// left follows from a consumer's being one no longer.
func (l *leader) left(q *Queue, c *consumer) {
	if !c.counted {
		return
	}
	l.discount(c)
	l.unused = l.counting == 0
	l.elect(q)
}

// Detach ends an attachment by its client's doing: what it held goes back to its
// old place, and counts as returned.
func (q *Queue) Detach(id core.Consumer) { q.remove(id, core.Return) }

// DetachGracefully ends an attachment without counting its deliveries as failed.
func (q *Queue) DetachGracefully(id core.Consumer) { q.remove(id, core.Requeue) }

func (q *Queue) remove(id core.Consumer, outcome core.Outcome) {
	if l := q.lead; l != nil {
		if delete(l.absent, id); l.byName[id] != nil {
			l.detach(q, l.byName[id], outcome)
		}
	}
}

// DetachNode ends the attachments of a run of a node that cannot be reached. What
// they held goes back uncounted: their clients did nothing.
func (q *Queue) DetachNode(i core.Incarnation) {
	if q.lead == nil {
		return
	}
	for _, c := range slices.Clone(q.lead.consumers) {
		if c.id.Incarnation == i {
			q.lead.disconnect(q, c)
		}
	}
}

// Over ends what a run of a node had here: it is held dead. Its session is forgotten, and
// if it lives says itself how far it was (Resume).
func (q *Queue) Over(i core.Incarnation) {
	l := q.leader()
	if l == nil {
		return
	}
	q.DetachNode(i)
	s := core.SessionOf(i)
	if _, ok := l.taken[s]; ok {
		delete(l.taken, s)
		n := l.says()
		n.over = append(n.over, s)
	}
}

// End ends all attachments because the queue is gone, or lives elsewhere: their
// holders are told why.
func (q *Queue) End(why core.Kind) {
	if q.lead == nil {
		return
	}
	for _, c := range slices.Clone(q.lead.consumers) {
		q.lead.ended = append(q.lead.ended, Ended{c.id, c.node, why})
		q.lead.detach(q, c, core.Release)
	}
}

// detach removes a consumer. Its messages go back with the given outcome.
func (l *leader) detach(q *Queue, c *consumer, outcome core.Outcome) {
	l.returnHeld(q, c, outcome)
	l.reconnect(c)
	l.unqueue(c)
	delete(l.byName, c.id)
	l.consumers = slices.DeleteFunc(l.consumers, func(x *consumer) bool { return x == c })
	l.drains = slices.DeleteFunc(l.drains, func(x *consumer) bool { return x == c })
	l.left(q, c)
}
