package proxy

import (
	"sync/atomic"

	"trine/internal/core"
)

// activity records when a connection was last used and when it closed. Clients and deliveries refer to it instead of
// the link, so that they do not keep the buffers of a closed connection in memory.
type activity struct {
	calledAt atomic.Int64 // core.Time
	closedAt atomic.Int64 // core.Time; 0 while the connection is open
}

// transitMax is how long a response can be in transit on a connection that still receives calls.
const transitMax = 30 * core.Second

// mayHaveLost reports whether the connection has closed, and a response from the given time may not have arrived.
func (a *activity) mayHaveLost(sentAt core.Time) bool {
	return a.closedAt.Load() != 0 && core.Time(a.calledAt.Load())-sentAt < transitMax
}

// noteCall records that the client is alive. Its telemetry stream may be on another node, or not yet reopened.
func (c *client) noteCall(conn *activity) {
	now := c.s.o.Clock().Mono
	conn.calledAt.Store(int64(now))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.heard, c.left, c.lastConn = now, 0, conn
}

// gone reports whether the client has no telemetry stream, and has made no call within goneLeast after the end of
// that stream or of its connection. The caller holds c.mu.
func (c *client) gone(now core.Time) bool {
	since := c.left
	if since == 0 && c.lastConn != nil {
		since = core.Time(c.lastConn.closedAt.Load())
	}
	return len(c.streams) == 0 && since != 0 && now-since > goneLeast
}
