package conn

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/errcode"
)

var _ socket.Redirectable = (*Conn)(nil)

// Stranded reports whether the client needs a majority that this node lacks. Unreachable leaders do not count,
// because Kafka's clients connect to each leader themselves.
func (c *Conn) Stranded(now core.Now, r *front.Reach) bool {
	if !r.Isolated || c.stopping {
		return false
	}
	if c.needsQuorum || len(c.pending) == 0 {
		return c.needsQuorum
	}
	first := c.pending[0]
	mayWaitLocally := (first.Key == kmsg.Produce || first.Key == kmsg.Fetch) && c.syncing == 0
	return !mayWaitLocally && now.Mono-first.Received >= socket.StrandedWait
}

// Redirect closes the connection, which also ends the requests that wait on it. An error code is not enough:
// clients keep asking an open connection for metadata, and this node does not learn of new leaders.
func (c *Conn) Redirect(now core.Now, r *front.Reach) {
	if len(c.pending) > 0 && c.pending[0].Key == kmsg.Metadata {
		c.server.returning.Expect(now.Mono, c.clientKey(), r.Reason())
	}
	if c.failover.usesAcksZero && (Client{c}).Library() == FranzGo {
		c.server.returningProducers.Expect(now.Mono, c.clientKey(), r.Reason())
	}
	c.redirected = true
	c.w.End(nil)
}

// handshakeCode returns the error code for ApiVersions. With acks=0, franz-go reconnects after Redirect without
// requesting metadata, and would keep sending to this node. One failed handshake makes it look for the new leaders.
func (c *Conn) handshakeCode(now core.Time) int16 {
	if c.served || (Client{c}).Library() != FranzGo {
		return errcode.None
	}
	_, returned := c.server.returningProducers.Take(now, c.clientKey(), c.server.node.Cluster())
	if returned {
		return errcode.BrokerNotAvailable
	}
	return errcode.None
}

func (c *Conn) clientKey() string { return Client{c}.Host() + " " + c.clientID }

// Returned reports whether this is a new connection of a client whose Metadata request Redirect has left unanswered.
func (c Client) Returned(now core.Time) bool {
	if c.conn.served {
		return false
	}
	_, returned := c.conn.server.returning.Take(now, c.conn.clientKey(), c.conn.server.node.Cluster())
	return returned
}

// Uses records that the client reads or writes a partition, or has received its leader. s may be nil.
func (c Client) Uses(s *core.Stream) {
	c.conn.needsQuorum = c.conn.needsQuorum || s != nil && s.NeedsLease()
}

// RequireQuorum makes this node close the connection if it loses its quorum.
func (c Client) RequireQuorum() { c.conn.needsQuorum = true }

// NeedsQuorum reports whether this node closes the connection if it loses its quorum.
func (c Client) NeedsQuorum() bool { return c.conn.needsQuorum }

var _ socket.Referrer = (*Conn)(nil)

// Refers implements socket.Referrer.
func (c *Conn) Refers() bool { return c.referred && c.server.cfg.Roster.Suspended() != "" }

// Referred reports whether the client must be sent to another cluster, because this one is not the primary.
func (c Client) Referred() bool { return c.conn.Refers() }

// TurnAway closes the connection without any further response. A client may keep using a connection for a broker ID whose
// address has changed, and connects to the new address only then.
func (r *Request) TurnAway() {
	r.conn.pending = nil
	r.conn.Shut(r.Now())
}
