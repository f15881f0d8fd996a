package model

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

var _ socket.Redirectable = (*Client)(nil)

// Stranded reports whether the client publishes to or consumes from a queue that this node cannot serve, or waits
// for an answer that needs other nodes.
func (c *Client) Stranded(now core.Now, r *front.Reach) bool {
	if c.state != open {
		return false
	}
	unserved := func(q *Queue) bool { return q != nil && !r.Serves(c.broker.core.Streams().Lookup(q.Stream.Name)) }
	if unserved(c.remote.queue) && c.redirectsIdle(now.Mono, r) {
		return true
	}
	for g := range c.batch.All {
		if unserved(g.Queue) {
			return true
		}
	}
	for _, cs := range c.consumers {
		if unserved(cs.Queue) {
			return true
		}
	}
	for _, ch := range c.channels {
		if ch.remoteCalls > 0 && now.Mono-ch.lastCallAt >= socket.StrandedWait && (r.Isolated || unserved(ch.inspectedQueue)) {
			return true
		}
	}
	return false
}

// Redirect closes the connection with CONNECTION_FORCED, after which clients with automatic recovery reconnect.
func (c *Client) Redirect(now core.Now, r *front.Reach) {
	if c.openedAt >= r.Since { // the client came back, so it may always try this node first
		c.broker.returning.Expect(now.Mono, c.redirectKey(c.vhost), r.Reason())
	}
	c.forceClose("this node cannot serve the client's queues", r.Reason())
}

// refuseReturningFor covers a client that reconnects at once, or when it next publishes. It is short because it also
// affects that host's clients of unreplicated queues.
const refuseReturningFor = core.Second

// refuseReturning returns the error that ends the handshake of a client that keeps returning after Redirect.
func (c *Client) refuseReturning(vhost string) error {
	if reason, refused := c.broker.returning.Take(c.wire.Now().Mono, c.redirectKey(vhost), c.broker.core.Cluster()); refused {
		return wire.Errorf(wire.ConnectionForced, "%s", reason)
	}
	return nil
}

// redirectKey identifies a client across its connections.
func (c *Client) redirectKey(vhost string) string {
	return fmt.Sprintf("%s %q %q %q %q", auth.Addr(c.wire.Info()), c.User(), vhost, c.Properties.Text("product"),
		c.Properties.Text("connection_name"))
}

// remoteTarget is the last queue that a connection has published to and that depends on other nodes. See redirectsIdle.
type remoteTarget struct {
	queue       *Queue
	publishedAt core.Time
}

func (t *remoteTarget) note(q *Queue, here core.NodeID, now core.Time) {
	if q.Stream.NeedsLease() || q.Stream.Leader != here {
		t.queue, t.publishedAt = q, now
	}
}

// recentPublisher is how long a connection counts as a publisher after its last message.
const recentPublisher = 5 * core.Second

// redirectsIdle reports whether a publisher without pending messages is redirected. That protects its next message,
// which would be lost without confirms. But closing deletes its exclusive queues, so unless the other nodes delete
// those anyway, it applies only to recent publishers that have none.
func (c *Client) redirectsIdle(now core.Time, r *front.Reach) bool {
	if r.Isolated && !r.QuorumLost {
		return true
	}
	return now-c.remote.publishedAt < recentPublisher && len(c.broker.view.Owned(c.vhost, c.owner())) == 0
}
