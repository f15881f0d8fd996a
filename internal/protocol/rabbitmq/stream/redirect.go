package stream

import (
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	amqpwire "trine/internal/protocol/rabbitmq/wire"
)

var _ socket.Redirectable = (*conn)(nil)

// cutOff reports whether the other nodes may be serving clients without this one.
func cutOff(r *front.Reach) bool { return r.Isolated && !r.QuorumLost }

// Stranded implements socket.Redirectable. Clients also keep a connection only for Metadata requests, which an isolated
// node cannot answer correctly.
func (c *conn) Stranded(now core.Now, r *front.Reach) bool {
	return c.stage == running && (cutOff(r) || c.Client.Stranded(now, r))
}

// Redirect implements socket.Redirectable. Unlike ForceClose, it does not wait for confirmations, because this node
// cannot get them.
func (c *conn) Redirect(now core.Now, r *front.Reach) {
	if cutOff(r) {
		c.server.isolation.Store(r)
	}
	if c.Client.Redirect(now, r); c.stage != ended {
		c.release()
		c.end(nil)
	}
}

// checkIsolation returns an error from the time when this node has redirected a client because it was cut off, until
// that is over. Refusing each client once, as for AMQP, is not enough: a stream client opens several connections, and
// any Metadata response would send it back to this node.
func (s *Server) checkIsolation() error {
	r := s.isolation.Load()
	if r == nil {
		return nil
	}
	if nodes := s.broker.Core().Cluster().Nodes(); !front.LacksMajority(front.SelfIn(nodes)) || front.QuorumLost(nodes) {
		s.isolation.CompareAndSwap(r, nil)
		return nil
	}
	return amqpwire.Errorf(amqpwire.ConnectionForced, "%s", r.Reason())
}
