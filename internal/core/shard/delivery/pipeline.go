package delivery

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/queue"
	"trine/internal/core/shard/outbox"
)

// item is one decision of a queue that has not left the leader yet.
type item struct {
	queue.Lending // its consumer is zero for a dead letter
	kind          itemKind
	active        bool
	why           core.Kind
	attempt       uint32
	ready         int64
	after         core.Index // the last entry that was applied when it was made
	forward       queue.Forwarding
}

type itemKind uint8

const (
	deliverItem itemKind = iota
	forwardItem
	drainedItem
	endedItem
	activationItem
)

func endOf(e queue.Ended) item {
	return item{kind: endedItem, Lending: queue.Lending{Consumer: e.Consumer, Node: e.Node}, why: e.Why}
}

// Dispatch lets the queue of a ready leader assign its messages, and sends them.
func (d *Dispatcher) Dispatch(r *Replica) {
	if r.Sealing {
		return
	}
	if r.term.suspended {
		resumed := d.resume(r)
		if !resumed {
			return
		}
	}
	if !d.Lease.Authoritative(r.Replica) {
		r.AwaitLease()
		return
	}
	if !r.Log.Yields() { // during a transfer, no decision could be replicated
		leads := d.decide(r)
		if !leads {
			return
		}
	}
	d.pump(r)
}

// decide collects the queue's decisions. It reports false if replicating them has ended the leadership.
func (d *Dispatcher) decide(r *Replica) bool {
	r.answerSettles()
	r.answerPurges()
	t, effects, now := r.term, &d.effects, r.Now()
	r.Queue.Coming(r.Log.Tail().Next() - r.Next)
	r.Queue.SetLookahead(d.lookahead(r))
	r.Queue.SetCommitted(r.Committed())
	r.Queue.DeferAcks(t.batching.deadline(now))
	if remnant, ok := core.ParseRemnant(r.Def.Name); ok {
		r.closeRemnant(remnant.DeletedAt)
	}
	d.turn(r)
	if effects.Unused && r.Def.Queue.AutoDelete || effects.Idle {
		d.deleteUnused(r)
	}
	var err error
	if effects.Propose != nil {
		err = r.Propose(core.Entry{Kind: core.EntryQueue, Data: effects.Propose})
	}
	if err != nil {
		r.Queue.Lost()
		if !r.Log.Status().Leads {
			return false // a quiesced group elects its leader again
		}
	}
	if effects.DroppedAnnotations > 0 && (t.warnedAt == 0 || now-t.warnedAt >= core.Minute) {
		t.warnedAt = now
		d.Loop.Warn("queue has reached its limit on message annotations; new annotations are discarded",
			"stream", r.Name(), "limit_bytes", core.QueueAnnotationsMax)
	}
	add := func(x item) {
		x.after, x.attempt = r.Applied, t.attempts[x.Consumer]
		t.pending = append(t.pending, x)
	}
	for _, a := range effects.Activations {
		add(item{kind: activationItem, Lending: queue.Lending{Consumer: a.Consumer, Node: a.Node}, active: a.Active})
	}
	for i := range effects.Lends {
		add(item{Lending: effects.Lends[i]})
	}
	for _, f := range effects.Forwards {
		add(item{kind: forwardItem, Lending: queue.Lending{Offset: f.Offset}, forward: f})
	}
	for _, x := range effects.Drained {
		add(item{kind: drainedItem, Lending: queue.Lending{Consumer: x.Consumer, Node: x.Node}, ready: x.Ready})
	}
	for _, e := range effects.Ended {
		add(endOf(e))
	}
	if effects.WakeAt != 0 && (t.wakeAt == 0 || effects.WakeAt < t.wakeAt) {
		t.wakeAt = effects.WakeAt
		d.Loop.Timers.Add(t.wakeAt, func() {
			if t.wakeAt != 0 && t.wakeAt <= r.Now() {
				t.wakeAt = 0
				r.Mark()
			}
		})
	}
	return true
}

const (
	messagesPerUnit = 4  // that a queue expires, purges or requeues for one unit of the step's budget
	unitsMin        = 16 // that a queue may use regardless of other work, so that a few expired messages never block it
)

// turn calls Queue.Turn within the step's budget. A queue that has exceeded it continues when it is its turn.
func (d *Dispatcher) turn(r *Replica) {
	t, units := r.term, max(d.Loop.Budget(), min(unitsMin, d.Loop.FullBudget()))
	if t.postponed {
		units = 0
	}
	r.Queue.LimitWork(units * messagesPerUnit)
	t.limitForwards()
	r.Queue.Turn(d.Loop.Now, &d.effects)
	t.countForwards()
	d.Loop.Spend(d.effects.Work / messagesPerUnit)
	if d.effects.Unfinished && !t.postponed {
		t.postponed = true
		d.Loop.Continue(func() {
			t.postponed = false
			r.Mark()
		})
	}
}

// pump sends the items whose records are in memory, and defers those that must wait for a flush.
func (d *Dispatcher) pump(r *Replica) {
	t, f, self := r.term, &r.term.deferred, d.Self.Incarnation
	f.observe(r)
	if t.source.Blocked {
		return
	}
	stopped := false // an item waits for memory or for its record
	if all := f.items; f.recheck {
		f.items, f.waiting = all[:0], [recipients]bool{}
		for i := range all {
			if x := &all[i]; stopped || f.mustWait(x, self) {
				f.add(x, self)
			} else if !d.send(r, x) {
				stopped = true
				f.add(x, self)
			}
		}
		clear(all[len(f.items):])
		f.recheck = stopped
	}
	n := 0
	for ; n < len(t.pending) && !stopped; n++ {
		if x := &t.pending[n]; f.mustWait(x, self) {
			f.add(x, self)
		} else if !d.send(r, x) {
			stopped = true
			break
		}
	}
	if n < len(t.pending)/2 { // moving a long list for each load would take quadratic time
		clear(t.pending[:n])
		t.pending = t.pending[n:]
	} else {
		t.pending = slices.Delete(t.pending, 0, n)
	}
	if stopped {
		d.watchStarvation(r)
	} else {
		t.releaseNext()
	}
	t.source.Trim()
	if t.source.Blocked {
		t.source.Load()
	}
}

// send sends or discards an item. It reports false if the item must wait for memory or for its record.
func (d *Dispatcher) send(r *Replica, x *item) bool {
	var rec core.Record
	t, self, id, here := r.term, d.Self.Node, x.Consumer.ID, x.Consumer.Incarnation == d.Self.Incarnation
	switch {
	case x.kind == deliverItem && x.attempt != t.attempts[x.Consumer], x.kind == forwardItem && !r.Queue.Attempting(x.Offset):
		return true // the queue has taken the message back
	case x.kind == forwardItem:
		found := t.source.Take(x.Offset, &rec)
		if !found {
			return false
		}
	case x.kind == deliverItem:
		result := t.take(x, &rec)
		if result != taken {
			return result == discarded
		}
	}
	switch x.kind {
	case deliverItem:
		l := core.Lend{Try: x.attempt, Consumer: id, Offset: x.Offset, Returned: x.Returned, Again: x.Again, Record: rec,
			Requeued: x.Requeued, Annotations: x.Annotations}
		if here {
			d.cfg.Consumers.Deliver(self, r.ID, r.Epoch, l)
		} else if m := d.messageFor(r, x, rec.SizeBound()+len(l.Annotations)); m != nil {
			m.Lends = append(m.Lends, l)
		}
	case forwardItem:
		f := &x.forward
		d.Loop.Out.Forwards = append(d.Loop.Out.Forwards, core.Forward{Stream: d.Meta.Stream(r.ID), Offset: f.Offset, Why: f.Why, Count: f.Count,
			Record: rec, Annotations: f.Annotations, ForwardState: f.ForwardState, Sure: t.metadata > 0 && t.metadata <= d.Meta.Replica.Applied})
	case drainedItem:
		if drained := (core.DrainedCredit{Consumer: id, Ready: x.ready, Try: x.attempt}); here {
			d.cfg.Consumers.Drained(self, drained)
		} else if m := d.messageFor(r, x, 0); m != nil {
			m.Drained = append(m.Drained, drained)
		}
	case endedItem:
		if ended := (core.EndedAttachment{Consumer: id, Kind: x.why}); here {
			d.cfg.Consumers.Ended(self, ended)
		} else if m := d.messageFor(r, x, 0); m != nil {
			m.Ended = append(m.Ended, ended)
		}
	case activationItem:
		if a := (core.Activation{Consumer: id, Try: x.attempt, Active: x.active}); here {
			d.cfg.Consumers.Activated(self, r.Epoch, a)
		} else if m := d.messageFor(r, x, 0); m != nil {
			m.Active = append(m.Active, a)
		}
	}
	return true
}

// messageFor returns the message to which an item with so many bytes is added, or nil if its node is disconnected. A
// receiver applies the activations of a message first, so one that follows deliveries begins another message.
func (d *Dispatcher) messageFor(r *Replica, x *item, size int) *core.Lends {
	if d.Peers.Connected(x.Node, x.Consumer.Incarnation) == nil {
		return nil
	}
	b := d.batch()
	if n := len(b.messages); n > 0 {
		if m := &b.messages[n-1]; m.to == x.Node && m.Stream == r.ID && m.size+size <= core.PeerPayloadBytesMax &&
			(x.kind != activationItem || len(m.Lends.Lends) == 0) {
			m.size += size
			return m.Lends
		}
	}
	m := &core.Lends{Stream: r.ID, Epoch: r.Epoch}
	b.messages = append(b.messages, message{m, x.Node, size})
	return m
}

// Flush sends the messages of this step to other nodes.
func (d *Dispatcher) Flush() {
	for _, m := range d.messages {
		d.RPC.Send(m.to, m.Lends)
	}
	d.messages = core.Emptied(d.messages)
}

// Limits for one load of single records.
const (
	upcomingMax  = 1024 // waiting items
	readAheadMax = 64   // ready messages
)

// Upcoming implements records.Deliveries.
func (t *term) Upcoming(missing core.Offset) []core.Offset {
	offsets := append(make([]core.Offset, 0, min(1+len(t.deferred.items)+len(t.pending), upcomingMax)+readAheadMax), missing)
	for _, items := range [][]item{t.deferred.items, t.pending} {
		for i := range items {
			if len(offsets) == upcomingMax {
				return offsets
			} else if items[i].kind <= forwardItem {
				offsets = append(offsets, items[i].Offset)
			}
		}
	}
	return t.replica.Queue.Upcoming(offsets, readAheadMax)
}

// Discard implements records.Deliveries.
func (t *term) Discard(from, end core.Offset) {
	lost := func(x item) bool {
		if x.kind > forwardItem || x.Offset < from || x.Offset >= end {
			return false
		}
		t.unassign(&x)
		return true
	}
	t.pending, t.deferred.items = slices.DeleteFunc(t.pending, lost), slices.DeleteFunc(t.deferred.items, lost)
	t.deferred.recheck = true
}

// EachUnsent calls found for each message that is assigned to a consumer, but still waits for a read or a flush. Such a
// message counts as ready, so that a queue that waits for its disk does not look empty.
func (r *Replica) EachUnsent(found func(core.Consumer)) {
	for _, items := range [][]item{r.term.pending, r.term.deferred.items} {
		for i := range items {
			if x := &items[i]; x.kind == deliverItem && x.attempt == r.term.attempts[x.Consumer] && r.Queue.Has(x.Consumer) {
				found(x.Consumer)
			}
		}
	}
}

const (
	// ackDelayMax is how long after a queue's last message acknowledgments may wait for the next one.
	ackDelayMax = 2 * outbox.LingerInterval
	// pipelinedFor is how long consumers are assumed not to wait for their acknowledgments after one has shown that.
	pipelinedFor = 100 * core.Millisecond
)

// ackBatching decides whether acknowledgments are replicated at once, or with the next messages.
type ackBatching struct {
	messagesAt     core.Time // when messages were last appended; 0: never, or the queue has one replica
	pipelinedUntil core.Time
	last           core.Consumer // sent the last acknowledgment
}

// deadline returns until when acknowledgments may wait, or 0 if they should be replicated in this step.
func (a *ackBatching) deadline(now core.Time) core.Time {
	if a.messagesAt == 0 || a.messagesAt == now || now >= a.pipelinedUntil {
		return 0
	}
	return a.messagesAt + ackDelayMax
}
