package model

import (
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model/batch"
	"trine/internal/protocol/rabbitmq/topology"
)

// Flush submits the collected publishes and settlements.
func (c *Client) Flush() {
	b := &c.batch
	c.Flow.ChargeBatch()
	if len(b.Open()) > 0 {
		now := c.wire.Now().Mono
		for _, g := range b.Open() {
			g.Queue.Tally.Add(topology.Published, uint64(g.Messages))
			c.remote.note(g.Queue, c.broker.view.Here, now)
		}
		c.broker.core.Log().Append(b.TakeAppends(now, (*receiver)(c), c.MovesMessages))
	}
	if b.Settling() {
		c.broker.core.Queue().Settle(b.TakeSettlements((*receiver)(c)))
	}
}

// receiver implements core.Appender and core.Settler for a Client.
type receiver Client

func (r *receiver) Appended(token uint64, result core.Appended, err error) {
	c, b := (*Client)(r), r.broker
	c.wire.Lock()
	defer c.wire.Unlock()
	g := c.batch.Lookup(token)
	c.Flow.Finish(g, err)
	if err == nil {
		b.opts.Traffic.InUnsized(g.Queue.Stream.ID, g.Messages, g.Bytes-g.Messages*core.EntryOverhead)
		b.opts.Traffic.Committed(c.wire.Now().Mono - g.FlushedAt)
	}
	reported := g.HasCallback() || len(g.Waiters) > 0 && c.active()
	if reported {
		g.Complete(result, err)
		g.Answer(err)
	}
	if err != nil && g.Overflow != nil {
		b.forwarder.deadLetterOverflow(g.Queue, *g.Overflow, err)
	}
	if err == nil && g.Queue.Store == topology.History {
		b.forwarder.trimHistory(g.Queue, result)
	}
	if c.batch.Finish(g) || reported {
		c.Flush()
		c.wire.Wake()
	}
}

func (r *receiver) Settled(token uint64, _ error) {
	c := (*Client)(r)
	c.wire.Lock()
	defer c.wire.Unlock()
	if c.batch.Finish(c.batch.Lookup(token)) {
		c.Flush()
		c.wire.Wake()
	}
}

// waiter implements batch.Publisher.
type waiter Publisher

func (w *waiter) Answer(seq uint64, q *Queue, err error, last bool) {
	if w.closed {
		return
	}
	w.confirms.answer(seq, q, err)
	if last {
		(*Publisher)(w).reportOutcomes()
	}
}

// settler implements batch.Consumer.
type settler Consumer

func (s *settler) TakeVerdicts() (core.StreamID, core.ConsumerID, []core.Verdict) {
	verdicts := s.verdicts
	s.verdicts = nil
	return s.Queue.Stream.ID, s.ID, verdicts
}

// Barrier calls done once everything that the connection has published and settled has a result. Any queue that is
// down can delay it, so use it only before closing the connection.
func (ch *Channel) Barrier(done func()) {
	ch.awaitGroups(func(*batch.Group) bool { return true }, done)
}

// QueueBarrier calls done once the connection's messages and settlements for one queue have a result.
func (ch *Channel) QueueBarrier(q *Queue, done func()) {
	ch.awaitGroups(func(g *batch.Group) bool {
		if cs, ok := g.Consumer.(*settler); ok {
			return cs.Queue.Stream.ID == q.Stream.ID
		}
		return g.Queue.Stream.ID == q.Stream.ID
	}, done)
}

// PublishBarrier calls done once the connection's messages for one queue have a result.
func (ch *Channel) PublishBarrier(q *Queue, done func()) { ch.awaitGroups(appendsTo(q), done) }

// Publishing reports whether PublishBarrier would wait.
func (ch *Channel) Publishing(q *Queue) bool {
	selects := appendsTo(q)
	for g := range ch.client.batch.All {
		if selects(g) {
			return true
		}
	}
	return false
}

func appendsTo(q *Queue) func(*batch.Group) bool {
	return func(g *batch.Group) bool { return g.Queue != nil && g.Queue.Stream.ID == q.Stream.ID }
}

// CommitBarrier calls done once the channel's settlements have a result, and so have its messages that get an Outcome.
func (ch *Channel) CommitBarrier(done func()) {
	ch.awaitGroups(func(g *batch.Group) bool {
		if cs, ok := g.Consumer.(*settler); ok {
			return cs.channel == ch
		}
		return slices.ContainsFunc(g.Waiters, func(w batch.Waiter) bool { return w.Publisher.(*waiter).channel == ch })
	}, done)
}

func (ch *Channel) awaitGroups(selects func(*batch.Group) bool, done func()) {
	ch.client.Flush()
	b := ch.client.batch.AddBarrier(selects)
	if b == nil {
		done()
		return
	}
	resume := ch.Suspend()
	b.Then(func() { resume(done) })
}

// pipeline describes the messages that a client has published or settled since the last call of Pipeline.
type pipeline struct {
	received  int
	publisher *Publisher // of the last message, or nil if that was a settlement
	unsettled int        // after the last settlement
}

// CountSettlement records that the client has settled a single delivery, and still has the given number of unsettled
// deliveries on that channel.
func (c *Client) CountSettlement(unsettled int) {
	c.pipeline = pipeline{received: c.pipeline.received + 1, unsettled: unsettled}
}

// Pipeline implements socket.Coalescer.
func (c *Client) Pipeline() (received, inFlight int) {
	p := c.pipeline
	c.pipeline = pipeline{}
	if p.publisher != nil {
		return p.received, p.publisher.Unconfirmed()
	}
	return p.received, p.unsettled + p.received
}
