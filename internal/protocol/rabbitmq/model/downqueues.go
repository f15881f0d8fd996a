package model

import (
	"time"

	"trine/internal/core"
)

// ReportDownQueues makes an exception to RetryUnavailable, which must be called first: a message for a durable queue
// whose only node is down gets the status Unavailable. That includes the messages in flight when the node fails, because
// a client that needs its outcomes in order could not continue until they have timed out.
func (p *Publisher) ReportDownQueues() { p.confirms.retrier.reportsDown = true }

// watch schedules refuseDownQueues if a queue with a message in flight depends on one other node.
func (t *retrier) watch(q *Queue) {
	if !t.reportsDown || t.watching || q.Stream.Policy.Copies != 1 || q.Stream.Owner != (core.Owner{}) {
		return
	}
	if c := t.publisher.channel.client; !c.broker.isLocal(q) {
		t.watching = true
		time.AfterFunc(time.Duration(stallCheckInterval), c.locked(t.refuseDownQueues))
	}
}

// refuseDownQueues fails the messages in flight to queues that have gone down. They may still be stored later.
func (t *retrier) refuseDownQueues() {
	c := t.publisher.channel.client
	t.watching = false
	for _, g := range c.batch.groups {
		if len(g.waiters) == 0 || !c.active() {
			continue
		}
		q := currentQueue(c.broker.view, g.queue)
		if q == nil || !c.broker.refusesMessages(q) {
			t.watch(g.queue)
			continue
		}
		c.setAside(g, g.flushedAt)
		g.answerWaiters(errNoReplica)
		g.waiters = nil
	}
}
