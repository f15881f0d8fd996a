package proxy

import (
	"context"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/service/auth"
)

var _ socket.Redirectable = (*link)(nil)

// linkTopicsMax bounds the topics that are remembered for a connection.
const linkTopicsMax = 64

// usesTopic records that the connection of a call sends to a topic, or consumes from it. It takes a topic that
// exists, because a name that a client supplies may be of any length.
func usesTopic(ctx context.Context, t *topology.Topic, consumes bool) {
	l := linkOf(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.consumes = l.consumes || consumes
	if slices.Contains(l.topics, t.Name) {
		return
	}
	if len(l.topics) == linkTopicsMax {
		l.topics = slices.Delete(l.topics, 0, 1)
	}
	l.topics = append(l.topics, t.Name)
}

// Stranded reports whether the client uses a topic of which this node can serve no queue. An isolated node serves
// no consumers and stores no delayed messages, because both need a majority.
func (l *link) Stranded(_ core.Now, r *front.Reach) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.redirected && (r.Isolated && l.consumes || slices.ContainsFunc(l.topics, func(name string) bool {
		t := l.s.gateway.KnownTopic(name)
		return t != nil && (r.Isolated && t.MessageType() == "DELAY" || !servesAny(r, t))
	}))
}

func servesAny(r *front.Reach, t *topology.Topic) bool {
	return slices.ContainsFunc(t.Parts, func(p *topology.Part) bool {
		return len(p.Queues) > 0 && r.Serves(p.Queues[0].Stream.Load())
	})
}

// Redirect closes the connection. gRPC reconnects to the first of its addresses that accepts, so the client's next
// connection is refused.
func (l *link) Redirect(now core.Now, r *front.Reach) {
	l.redirected = true
	l.s.returning.Expect(now.Mono, l.host(), r.Reason())
	l.Shut(now)
}

// host returns the client's IP address. The caller holds the Wire's lock.
func (l *link) host() string { return auth.Addr(l.wire.Info()).String() }
