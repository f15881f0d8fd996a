package kafka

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
	if !r.Isolated || c.shut {
		return false
	}
	if c.needsQuorum || len(c.pending) == 0 {
		return c.needsQuorum
	}
	first := c.pending[0]
	mayWaitLocally := (first.key == kmsg.Produce || first.key == kmsg.Fetch) && c.syncing == 0
	return !mayWaitLocally && now.Mono-first.began >= socket.StrandedWait
}

// Redirect closes the connection, which also ends the requests that wait on it. An error code is not enough:
// clients keep asking an open connection for metadata, and this node does not learn of new leaders.
func (c *Conn) Redirect(now core.Now, r *front.Reach) {
	if len(c.pending) > 0 && c.pending[0].key == kmsg.Metadata {
		c.f.returning.Expect(now.Mono, c.clientKey(), r.Reason())
	}
	if c.failover.usesAcksZero && c.library() == franzGo {
		c.f.returningProducers.Expect(now.Mono, c.clientKey(), r.Reason())
	}
	c.redirected = true
	c.w.End(nil)
}

// handshakeCode returns the error code for ApiVersions. With acks=0, franz-go reconnects after Redirect without
// requesting metadata, and would keep sending to this node. One failed handshake makes it look for the new leaders.
func (c *Conn) handshakeCode(now core.Time) int16 {
	if c.served || c.library() != franzGo {
		return errcode.None
	}
	_, returned := c.f.returningProducers.Take(now, c.clientKey(), c.f.core.Cluster())
	if returned {
		return errcode.BrokerNotAvailable
	}
	return errcode.None
}

// returned reports whether this is a new connection of a client whose Metadata request Redirect left unanswered.
func (c *Conn) returned(now core.Time) bool {
	if c.served {
		return false
	}
	_, returned := c.f.returning.Take(now, c.clientKey(), c.f.core.Cluster())
	return returned
}

func (c *Conn) clientKey() string { return c.clientHost() + " " + c.client }

// uses records that the client reads or writes a partition, or has received its leader in Metadata.
func (c *Conn) uses(s *core.Stream) {
	c.needsQuorum = c.needsQuorum || s != nil && s.NeedsLease()
}

// usesTopic calls uses for each partition of a topic. Internal topics are left out, because clients get them
// unasked with the list of all topics.
func (c *Conn) usesTopic(t *topic) {
	for i := 0; i < len(t.parts) && !c.needsQuorum && !t.internal(); i++ {
		c.uses(t.parts[i].stream.Load())
	}
}

// needsCoordinator reports whether a request is part of a session with a group, share or transaction coordinator.
func needsCoordinator(key kmsg.Key) bool {
	switch key {
	case kmsg.FindCoordinator, kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.OffsetCommit, kmsg.OffsetFetch,
		kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat, kmsg.ShareFetch, kmsg.ShareAcknowledge,
		kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.EndTxn, kmsg.TxnOffsetCommit:
		return true
	}
	return false
}
