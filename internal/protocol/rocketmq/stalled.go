package rocketmq

import (
	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/util/memory"
)

// A connection is not read while too many of its bytes are pending. So that one queue cannot stop the others, the
// sends to a stalled queue count against a limit of their own instead.
const (
	stallTime       = 500 * core.Millisecond // a queue is stalled once a send has waited this long
	stallCheck      = stallTime / 2
	stalledBytesMax = 4 << 20 // for each connection and queue, plus one send
)

// stalledQueue is a queue that does not respond to a connection's sends.
type stalledQueue struct {
	reserved memory.Reservation // for the sends that wait for it
	failing  bool               // its last send has failed
}

// stall returns the state of a queue, which is stalled from now on.
func (c *Conn) stall(q *topology.Queue) *stalledQueue {
	if c.stalled == nil {
		c.stalled = map[*topology.Queue]*stalledQueue{}
	}
	if c.stalled[q] == nil {
		c.stalled[q] = &stalledQueue{}
		c.stalled[q].reserved, _ = c.f.o.Account.TryReserve(memory.Retries, 0)
	}
	return c.stalled[q]
}

// admitSend parks a send if its queue is stalled. Beyond the limit, it returns an error if the queue is down. A queue
// that is only slow or electing a leader holds up the connection instead, because one-way messages would otherwise be lost.
func (c *Conn) admitSend(s *send, stream *core.Stream) error {
	q, retried := c.stalled[s.queue], s.tries != nil
	if retried && c.W.Now().Mono-s.began >= stallTime {
		q = c.stall(s.queue)
	}
	if !c.checksStalls {
		c.checksStalls = true
		c.At(c.W.Now().Mono+stallCheck, c.checkStalls)
	}
	if q == nil || s.then != nil || c.park(s, q) {
		return nil
	}
	awaitsElection := s.Oneway && stream.Policy.Election != core.ElectNone
	if !q.failing && (awaitsElection || stream.Leader != 0 && c.f.alive(stream.Leader)) {
		return nil
	}
	return &core.Error{Op: "send", Name: s.queue.Name, Kind: core.NoLeader,
		Detail: "the queue is unavailable, and too many messages are waiting for it"}
}

// park charges a send to its queue instead of the connection, and reports whether it fits.
func (c *Conn) park(s *send, q *stalledQueue) bool {
	if s.parked == nil && q.reserved.Bytes() < stalledBytesMax && q.reserved.TryGrow(s.bytes) {
		s.parked = q
		c.Park(&s.Ask)
	}
	return s.parked != nil
}

// endSend records the final outcome of a send.
func (c *Conn) endSend(s *send, err error) {
	if q := s.parked; q != nil {
		q.failing = err != nil
		q.reserved.Resize(q.reserved.Bytes() - s.bytes)
	}
}

// checkStalls finds the queues that have stalled or recovered. It repeats while sends are pending.
func (c *Conn) checkStalls(now core.Now) {
	for queue, q := range c.stalled {
		if q.reserved.Bytes() == 0 {
			q.reserved.Release()
			delete(c.stalled, queue)
		}
	}
	for i := range c.sends {
		if s := &c.sends[i]; s.queue != nil && now.Mono-s.began >= stallTime {
			c.stall(s.queue)
		}
	}
	for i := range c.sends {
		s := &c.sends[i]
		if q, owed := c.stalled[s.queue], s.unasked(); q != nil && s.then == nil {
			c.park(s, q)
			c.W.Owe(s.unasked() - owed)
		}
	}
	c.checksStalls = len(c.sends) > len(c.free) || len(c.stalled) > 0
	if c.checksStalls {
		c.At(now.Mono+stallCheck, c.checkStalls)
	}
}
