package amqp10

import (
	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/util/memory"
)

// closedWindowTimeout is how long a client can keep a session's window closed while other consumers need the memory of
// its deliveries. The socket cannot detect such a client, because it has no unsent output.
const closedWindowTimeout = 10 * core.Second

// countUnsent counts n bytes of deliveries that are not in the output yet. A negative n removes them.
func (c *conn) countUnsent(n int) {
	c.Broker().Budget().Account().Add(memory.Responses, n)
	if n > 0 && c.windowCheckAt == 0 {
		c.windowCheckAt = c.EventTime() + closedWindowTimeout
		c.wire.TickAt(c.windowCheckAt)
	}
}

// unsentBytes returns the session's part of countUnsent.
func (s *session) unsentBytes() int {
	size := s.unfinished.counted
	for _, l := range s.conn.scheduled {
		if q, ok := l.source.(*queueSource); ok && l.session == s {
			for i := range q.held {
				size += heldSize(&q.held[i])
			}
		}
	}
	return size
}

// checkClosedWindows ends the sessions that have exceeded closedWindowTimeout. It returns when to call it again, or 0.
func (c *conn) checkClosedWindows(now core.Time) core.Time {
	if c.windowCheckAt == 0 || now < c.windowCheckAt {
		return c.windowCheckAt
	}
	c.windowCheckAt = 0
	account := c.Broker().Budget().Account()
	for _, s := range c.sortedSessions() {
		if s.unsentBytes() <= memory.Small {
			continue
		}
		c.windowCheckAt = now + closedWindowTimeout
		// The flow that opens the window may be unread while the connection is throttled.
		stalled := s.peerWindow == 0 && now-s.transferredAt >= closedWindowTimeout && !c.Flow.Throttled()
		if stalled && account.ResponsesAwaited() {
			socket.ReportStalled(c.wire)
			s.fail(wire.Errorf(wire.ResourceLimitExceeded, "incoming window stayed closed while memory for deliveries was low"))
		}
	}
	return c.windowCheckAt
}
