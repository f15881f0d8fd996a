package amqp

import (
	"fmt"
	"hash/crc32"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/amqp/wire"
	"trine/internal/front/gate"
)

var _ front.Redirectable = (*conn)(nil)

// Stranded reports whether the client publishes to or consumes from a queue that this node cannot serve, or waits
// for an answer that needs other nodes.
func (c *conn) Stranded(now core.Now, r *front.Reach) bool {
	if c.stage != running {
		return false
	}
	unserved := func(q *queue) bool { return q != nil && !r.Serves(c.f.core.Streams().Lookup(q.Stream.Name)) }
	if unserved(c.lastRemote) {
		return true
	}
	for _, g := range c.turn.groups {
		if g.busy && unserved(g.queue) {
			return true
		}
	}
	for _, cs := range c.consumers {
		if unserved(cs.queue) {
			return true
		}
	}
	for _, ch := range c.channels {
		if ch.awaited > 0 && now.Mono-ch.awaitedAt >= front.StrandedWait && (r.Isolated || unserved(ch.inspected)) {
			return true
		}
	}
	return false
}

// Redirect closes the connection with CONNECTION_FORCED, after which clients with automatic recovery reconnect.
func (c *conn) Redirect(now core.Now, r *front.Reach) {
	if c.openedAt >= r.Since { // the client came back, so it may always try this node first
		c.f.returning.Expect(now.Mono, c.clientKey(c.vhost), r.Reason())
	}
	c.forced("this node cannot serve its queues", r.Reason())
}

// refuseReturning returns the error that ends the handshake of a client that keeps returning after Redirect.
func (c *conn) refuseReturning(vhost string) error {
	if reason, refused := c.f.returning.Take(c.now, c.clientKey(vhost), c.f.core.Cluster()); refused {
		return &wire.Error{Code: wire.ConnectionForced, ID: wire.IDConnectionOpen, Text: reason}
	}
	return nil
}

// clientKey identifies a client across its connections. Only a checksum of its library and connection name is kept.
func (c *conn) clientKey(vhost string) string {
	var sum uint32
	for _, name := range []string{"product", "version", "connection_name"} {
		v, _ := c.properties.Get(name)
		text, _ := v.Text()
		sum = crc32.Update(sum, crc32.IEEETable, []byte(text))
	}
	return fmt.Sprintf("%s %q %q %x", gate.Addr(c.w.Info()), c.user, vhost, sum)
}

// publishesTo records a queue that depends on other nodes, so that an idle publisher is redirected before its next
// message, which might be lost without confirms.
func (c *conn) publishesTo(q *queue) {
	if q.Stream.NeedsLease() || q.Stream.Leader != c.f.view.Here {
		c.lastRemote = q
	}
}
