package amqp

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/auth"
	"trine/internal/protocol/amqp/wire"
)

var _ front.Redirectable = (*conn)(nil)

// Stranded reports whether the client publishes to or consumes from a queue that this node cannot serve, or waits
// for an answer that needs other nodes.
func (c *conn) Stranded(now core.Now, r *front.Reach) bool {
	if c.stage != running {
		return false
	}
	unserved := func(q *queue) bool { return q != nil && !r.Serves(c.f.core.Streams().Lookup(q.Stream.Name)) }
	if unserved(c.lastRemote) && c.redirectsIdle(now.Mono, r) {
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
	c.forced("this node cannot serve the client's queues", r.Reason())
}

// refuseReturning returns the error that ends the handshake of a client that keeps returning after Redirect.
func (c *conn) refuseReturning(vhost string) error {
	if reason, refused := c.f.returning.Take(c.now, c.clientKey(vhost), c.f.core.Cluster()); refused {
		return &wire.Error{Code: wire.ConnectionForced, ID: wire.IDConnectionOpen, Text: reason}
	}
	return nil
}

// clientKey identifies a client across its connections.
func (c *conn) clientKey(vhost string) string {
	product, _ := c.properties.Get("product")
	name, _ := c.properties.Get("connection_name")
	return fmt.Sprintf("%s %q %q %q %q", auth.Addr(c.w.Info()), c.user, vhost, product.Raw, name.Raw)
}

// publishesTo records a queue that depends on other nodes: see redirectsIdle.
func (c *conn) publishesTo(q *queue) {
	if q.Stream.NeedsLease() || q.Stream.Leader != c.f.view.Here {
		c.lastRemote, c.lastRemoteAt = q, c.now
	}
}

// recentPublisher is how long a connection counts as a publisher after its last message.
const recentPublisher = 5 * core.Second

// redirectsIdle reports whether a publisher is redirected although nothing of it waits. That protects its next
// message, which would be lost without confirms. But closing deletes its exclusive queues, so unless the other nodes
// delete those anyway, it applies only to recent publishers that have none.
func (c *conn) redirectsIdle(now core.Time, r *front.Reach) bool {
	if r.Isolated && !r.QuorumLost {
		return true
	}
	return now-c.lastRemoteAt < recentPublisher && len(c.f.view.Owned(c.vhost, c.owner())) == 0
}
