package model

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model/batch"
	"trine/internal/protocol/rabbitmq/model/flow"
	"trine/internal/protocol/rabbitmq/topology"
)

// The pause before a queue that has refused a message is tried again doubles from the first value to the second.
const (
	retryPauseMin = 50 * time.Millisecond
	retryPauseMax = 2 * time.Second
)

// retrier repeats a message for each queue that refused it. A publisher that repeated the whole message would give
// the other queues a duplicate with each attempt.
type retrier struct {
	publisher   *Publisher
	refusing    *atomic.Int64 // counts the entries of backlogs
	forClient   bool          // see RetryUnavailable
	reportsDown bool          // see ReportDownQueues
	watching    bool          // a timer will call refuseDownQueues
	sent        map[retryKey]sentRecord
	backlogs    map[core.StreamID]*retryBacklog
}

type retryKey struct {
	seq    uint64
	stream core.StreamID
}

type sentRecord struct {
	queue  *Queue
	record core.Record
}

// retryBacklog contains the messages that one queue has refused, and those that arrived for it later.
type retryBacklog struct {
	queue    *Queue
	waiting  []waitingRecord // in order of publication
	inFlight int
	window   int // how many records the next attempt sends
	pause    time.Duration
}

type waitingRecord struct {
	seq    uint64
	record core.Record
}

// RetryRefused makes the publisher retry a confirmed message for the queues that refuse it, in order, instead of
// reporting a refusal. Its Outcome then waits until every queue has stored it, so the caller must limit its unconfirmed
// messages. This does not apply to the default exchange. refusing counts the queues for which messages wait.
func (p *Publisher) RetryRefused(refusing *atomic.Int64) {
	p.confirms.retrier = &retrier{publisher: p, refusing: refusing, sent: map[retryKey]sentRecord{},
		backlogs: map[core.StreamID]*retryBacklog{}}
}

// RetryUnavailable is like RetryRefused, for a client that does not limit its messages. It reports the refusal of a
// queue that is at its length limit, and charges the waiting messages to the memory budget.
func (p *Publisher) RetryUnavailable() {
	p.RetryRefused(new(atomic.Int64))
	p.confirms.retrier.forClient = true
}

// EachWaiting calls fn for each queue that has yet to store a confirmed message, with the message's tag. It requires
// RetryRefused or RetryUnavailable. Pass the names of those queues' streams in Message.Only to resume the message elsewhere.
func (p *Publisher) EachWaiting(fn func(tag uint64, q *Queue)) {
	t := p.confirms.retrier
	for key, w := range t.sent {
		fn(p.confirms.entry(key.seq).tag, w.queue)
	}
	for _, b := range t.backlogs {
		for _, w := range b.waiting {
			fn(p.confirms.entry(w.seq).tag, b.queue)
		}
	}
}

// restrict returns those of the destinations whose streams have the given names.
func restrict(to topology.Resolved, streams []string) topology.Resolved {
	wanted := make(map[string]bool, len(streams))
	for _, name := range streams {
		wanted[name] = true
	}
	other := func(q *Queue) bool { return !wanted[q.Stream.Name] }
	to.Queues = slices.DeleteFunc(slices.Clone(to.Queues), other) // the route cache shares the list
	to.Stores = slices.DeleteFunc(slices.Clone(to.Stores), other)
	return to
}

// owe charges a waiting record to the memory budget, or with a sign of -1 takes that back.
func (t *retrier) owe(r *core.Record, sign int) {
	if t.forClient {
		t.publisher.channel.client.wire.Owe(sign * (len(r.Value) + core.EntryOverhead))
	}
}

// hold starts to track a record. It returns true if the record must wait behind earlier ones.
func (t *retrier) hold(q *Queue, r core.Record, seq uint64) bool {
	if b := t.backlogs[q.Stream.ID]; b != nil {
		b.waiting = append(b.waiting, waitingRecord{seq, r})
		t.owe(&r, 1)
		return true
	}
	t.sent[retryKey{seq, q.Stream.ID}] = sentRecord{q, r}
	t.watch(q)
	return false
}

// answered takes a queue's result for a record. It returns true if the record will be retried.
func (t *retrier) answered(seq uint64, q *Queue, err error) bool {
	key := retryKey{seq, q.Stream.ID}
	sent, tracked := t.sent[key]
	if !tracked {
		return false
	}
	delete(t.sent, key)
	b, refused := t.backlogs[key.stream], err != nil && core.KindOf(err) != core.NotExist
	refused = refused && !t.isFinal(err)
	if b == nil && !refused {
		return false
	}
	if b == nil {
		b = &retryBacklog{queue: q}
		for other := range t.sent {
			if other.stream == key.stream {
				b.inFlight++
			}
		}
		t.backlogs[key.stream] = b
		t.refusing.Add(1)
	} else {
		b.inFlight--
	}
	if refused {
		i, _ := slices.BinarySearchFunc(b.waiting, seq, func(w waitingRecord, seq uint64) int { return cmp.Compare(w.seq, seq) })
		b.waiting, b.window = slices.Insert(b.waiting, i, waitingRecord{seq, sent.record}), 0
		t.owe(&sent.record, 1)
	} else {
		b.pause = 0
	}
	if b.inFlight == 0 {
		t.schedule(b)
	}
	return refused
}

// isFinal reports whether a refusal is passed on to the client instead of retried.
func (t *retrier) isFinal(err error) bool {
	return t.forClient && atLengthLimit(err) || t.reportsDown && err == flow.ErrNoReplica
}

// schedule plans the next attempt for a queue that has answered all records.
func (t *retrier) schedule(b *retryBacklog) {
	if len(b.waiting) == 0 {
		delete(t.backlogs, b.queue.Stream.ID)
		t.refusing.Add(-1)
		return
	}
	if b.window == 0 {
		b.pause = min(max(2*b.pause, retryPauseMin), retryPauseMax)
	}
	b.window = min(max(2*b.window, 1), batch.AppendRecordsMax)
	time.AfterFunc(b.pause, t.publisher.channel.client.locked(func() { t.retry(b) }))
}

func (t *retrier) retry(b *retryBacklog) {
	p, c, q := t.publisher, t.publisher.channel.client, b.queue
	if p.closed || !c.active() {
		return
	}
	current := c.broker.view.Queue(q.VHost, q.Name)
	if current != nil && current.Stream.ID == q.Stream.ID {
		b.queue = current
	}
	deleted := q.Store == 0 && b.queue != current
	attempt := b.waiting[:min(b.window, len(b.waiting))]
	b.waiting, b.inFlight = b.waiting[len(attempt):], len(attempt)
	m := Message{Mode: Confirmed, Now: c.wire.Now()}
	for _, w := range attempt {
		t.owe(&w.record, -1)
		if t.sent[retryKey{w.seq, q.Stream.ID}] = (sentRecord{b.queue, w.record}); deleted {
			p.confirms.answer(w.seq, q, nil)
		} else {
			p.appendNow(b.queue, &m, &w.record, w.seq)
		}
	}
	clear(attempt)
	t.watch(b.queue)
	c.batch.DiscardOverflow(b.queue) // with reject-publish-dlx, every attempt would produce a dead letter
	p.reportOutcomes()
}

// close discards the waiting records. Their messages have not been confirmed.
func (t *retrier) close() {
	t.refusing.Add(-int64(len(t.backlogs)))
	for _, b := range t.backlogs {
		for i := range b.waiting {
			t.owe(&b.waiting[i].record, -1)
		}
		b.waiting = nil
	}
	clear(t.backlogs)
	clear(t.sent)
}

// ReportDownQueues makes an exception to RetryUnavailable, which must be called first: a message for a durable queue
// whose only node is down gets the status Unavailable. That includes the messages in flight when the node fails, because
// a client that needs its outcomes in order could not continue until they have timed out.
func (p *Publisher) ReportDownQueues() { p.confirms.retrier.reportsDown = true }

// watch schedules refuseDownQueues if a queue with a message in flight depends on one other node.
func (t *retrier) watch(q *Queue) {
	if !t.reportsDown || t.watching || q.Stream.Policy.Copies != 1 || q.Stream.Owner != (core.Owner{}) {
		return
	}
	if c := t.publisher.channel.client; !c.broker.flow.IsLocal(q) {
		t.watching = true
		time.AfterFunc(time.Duration(flow.StallCheckInterval), c.locked(t.refuseDownQueues))
	}
}

// refuseDownQueues fails the messages in flight to queues that have gone down. They may still be stored later.
func (t *retrier) refuseDownQueues() {
	c := t.publisher.channel.client
	t.watching = false
	for g := range c.batch.All {
		if len(g.Waiters) == 0 || !c.active() {
			continue
		}
		q := c.broker.view.Current(g.Queue)
		if q == nil || !c.broker.flow.LacksReplica(q) {
			t.watch(g.Queue)
			continue
		}
		c.Flow.Abandon(g)
	}
}
