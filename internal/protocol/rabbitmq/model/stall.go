package model

import (
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/util/memory"
)

// A node stops reading from a connection that has too many unstored messages. So that one queue cannot stop a connection
// in this way, the messages for a stalled queue are set aside: they count toward a limit of that queue instead. They stay
// in the core, which keeps their order and applies the time limit.
//
// At its limit, a queue that is down refuses further messages. Any other queue slows its publishers down, and loses nothing.
const (
	stalledQueueBytesMax = 16 << 20

	// slowBytesMax is the total up to which messages for slow queues are set aside. It is small because a longer
	// backlog makes an overloaded disk or link miss the time limit.
	slowBytesMax = 4 << 20
	slowAfter    = 500 * core.Millisecond

	stallCheckInterval = 100 * core.Millisecond
	dropLogInterval    = 10 * core.Second
)

var errQueueDown = core.Fail("publish", core.Unavailable, "too many messages are waiting for a queue that is down")

// stalls tracks the messages that this node's connections have set aside. Its lock follows that of a connection.
type stalls struct {
	bytes  atomic.Int64
	queues sync.Map // from core.StreamID to *stalledQueue; messages for healthy queues read it without the lock

	mu        sync.Mutex
	cluster   clusterState
	dropped   int // messages that were not logged yet
	nextLogAt core.Time
}

// stalledQueue exists while a queue has messages that are set aside.
type stalledQueue struct {
	bytes int
	since core.Time // it has stored none of them since
}

func (s *stalls) lookup(q *Queue) *stalledQueue {
	entry, _ := s.queues.Load(q.Stream.ID)
	stalled, _ := entry.(*stalledQueue)
	return stalled
}

// isStalled reports whether new messages for a queue need assessQueue. It is called for every message.
func (b *Broker) isStalled(q *Queue) bool {
	return q.Homeless() || b.stalls.bytes.Load() > 0 && b.stalls.lookup(q) != nil
}

// assessQueue returns the availability of a queue, and whether more of its messages can be set aside. The caller's
// message has waited since the given time.
func (b *Broker) assessQueue(q *Queue, since, now core.Time) (state availability, hasRoom bool) {
	s, account := &b.stalls, b.Budget().Account()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cluster.nodes == nil || now-s.cluster.takenAt >= stallCheckInterval {
		s.cluster = readClusterState(b.core.Cluster(), now)
	}
	used := 0
	if stalled := s.lookup(q); stalled != nil {
		used, since = stalled.bytes, stalled.since
	}
	hasRoom = used < min(stalledQueueBytesMax, account.Limit(memory.Retries)/2) && account.Available(memory.Retries) > 0
	return s.cluster.availability(q, now-since), hasRoom
}

// admitRecord is like appendRecord, but applies the limit of a stalled queue. It returns nil if it refuses the record.
func (c *Client) admitRecord(q *Queue, r core.Record, u urgency) *group {
	if !c.broker.isStalled(q) {
		return c.appendRecord(q, r, u)
	}
	now := c.wire.Now().Mono
	state, hasRoom := c.broker.assessQueue(q, now, now)
	switch {
	case state == queueDown && !hasRoom:
		return nil
	case state == queueSlow || !hasRoom:
		return c.appendRecord(q, r, u)
	}
	g := c.appendRecord(q, message.Detach(r), u)
	c.setAside(g, now)
	return g
}

// setAside moves a group's charge from its connection to its queue. Call it again after adding records.
func (c *Client) setAside(g *group, since core.Time) {
	size := g.bytes - g.aside.bytes
	for i := g.aside.records; i < len(g.records); i++ {
		size += g.records[i].SizeBound() - len(g.records[i].Value)
	}
	if g.aside.charge == 0 {
		size += groupOverhead
	}
	c.uncharge(g)
	g.aside = asidePart{records: len(g.records), bytes: g.bytes, charge: g.aside.charge + size}

	s := &c.broker.stalls
	s.mu.Lock()
	defer s.mu.Unlock()
	stalled := s.lookup(g.queue)
	if stalled == nil {
		stalled = &stalledQueue{since: since}
		s.queues.Store(g.queue.Stream.ID, stalled)
	}
	stalled.bytes += size
	s.bytes.Add(int64(size))
	c.broker.Budget().Account().Add(memory.Retries, size)
}

// asidePart is the part of a group that is set aside.
type asidePart struct {
	records int // of group.records
	bytes   int // of group.bytes
	charge  int // to the queue's limit
}

// releaseAside takes back the charge of a group that was set aside, once it has its result.
func (c *Client) releaseAside(g *group, result error) {
	s := &c.broker.stalls
	s.mu.Lock()
	defer s.mu.Unlock()
	stalled := s.lookup(g.queue)
	stalled.bytes -= g.aside.charge
	if stalled.bytes == 0 {
		s.queues.Delete(g.queue.Stream.ID)
	} else if result == nil {
		stalled.since = c.wire.Now().Mono
	}
	s.bytes.Add(-int64(g.aside.charge))
	c.broker.Budget().Account().Add(memory.Retries, -g.aside.charge)
}

// watchStalls schedules a search for stalled queues if the node has stopped reading from the connection.
func (c *Client) watchStalls(now core.Time) {
	if c.stallCheckAt == 0 && c.Throttled() && c.batch.inFlight > 0 {
		c.stallCheckAt = now + stallCheckInterval
		c.wire.TickAt(c.stallCheckAt)
	}
}

// checkStalls runs the search of watchStalls if it is due.
func (c *Client) checkStalls(now core.Time) {
	if c.stallCheckAt == 0 || now < c.stallCheckAt {
		return
	}
	c.setAsideStalled(now)
	c.stallCheckAt = 0
	c.watchStalls(now)
}

// setAsideStalled sets aside the connection's appends that wait for stalled queues.
func (c *Client) setAsideStalled(now core.Time) {
	b := c.broker
	for _, g := range c.batch.groups {
		if g.owed == 0 {
			continue
		}
		q := currentQueue(b.view, g.queue)
		if q == nil {
			continue
		}
		state, hasRoom := b.assessQueue(q, g.flushedAt, now)
		switch {
		case state == queueDown: // even beyond the limit, because the memory is already in use
			c.setAside(g, g.flushedAt)
			if done := g.done; done != nil { // the caller of Append has its own limit, which only a result frees
				g.done = nil
				done(core.Appended{}, errQueueDown)
			}
		case g.done != nil || !hasRoom:
		case state == queueInterrupted, now-g.flushedAt >= slowAfter && int(b.stalls.bytes.Load())+g.bytes <= slowBytesMax:
			c.setAside(g, g.flushedAt)
		}
	}
}

// leaveStalled sets aside the messages of a connection that closes. If a stalled queue is at its limit, the close
// waits for their results, because nothing else slows down a client that opens a connection for each message.
func (c *Client) leaveStalled(closing *countdown) {
	if c.batch.inFlight == 0 {
		return
	}
	c.setAsideStalled(c.wire.Now().Mono)
	excess := map[*group]bool{}
	for _, g := range c.batch.groups {
		if g.owed > 0 && c.broker.stalls.lookup(g.queue) != nil {
			excess[g] = true
		}
	}
	b := c.batch.addBarrier(func(g *group) bool { return excess[g] })
	if b != nil {
		b.then = closing.add()
	}
}

// refusesAppends reports whether Publisher.Append fails at once, because earlier messages wait for a queue that is down.
func (b *Broker) refusesAppends(q *Queue, now core.Time) bool {
	if !b.isStalled(q) {
		return false
	}
	state, _ := b.assessQueue(q, now, now)
	return state == queueDown
}

// CheckDown returns an error if the publisher's Queue is down. The caller has waited for it since the given time.
func (p *Publisher) CheckDown(since, now core.Time) error {
	b := p.channel.client.broker
	q := currentQueue(b.view, p.opts.Queue)
	if q == nil {
		return nil
	}
	state, _ := b.assessQueue(q, since, now)
	if state == queueDown {
		return errQueueDown
	}
	return nil
}

// logDropped reports messages whose publishers cannot be told that they have exceeded the limit of size or time.
func (c *Client) logDropped(q *Queue, messages int, cause error) {
	s, now := &c.broker.stalls, c.wire.Now().Mono
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropped += messages
	if now >= s.nextLogAt {
		c.broker.log.Warn("queue is unavailable; messages without publisher confirms may be lost", "front", "amqp",
			"vhost", q.VHost, "queue", q.Name, "messages_in_all_queues", s.dropped, "err", cause)
		s.dropped, s.nextLogAt = 0, now+dropLogInterval
	}
}
