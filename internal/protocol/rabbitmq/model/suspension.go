package model

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/topology"
)

// Exclusive and transient queues outlive a short silence of their node: see core.SuspensionLimit.

// mayReturn reports whether a queue that is down is expected back with its clients, because its node is only suspended.
func (b *Broker) mayReturn(q *Queue) bool {
	return slices.ContainsFunc(b.core.Cluster().Nodes(), func(n core.NodeInfo) bool {
		return n.Suspended && n.Disk == q.Stream.Members[0].Disk
	})
}

// claim reports whether an exclusive or transient queue belongs to another node that is suspended. If so, it may be
// deleted together with condition.
func (b *Broker) claim(q *Queue) (condition core.Change, suspended bool) {
	condition, suspended = front.Claim(b.core.Cluster(), q.Stream.Owner)
	return condition, suspended && q.Stream.Owner.Node != b.view.Here
}

// rejoined restores this node's connection counts, and closes the connections that have lost an exclusive queue. Client
// libraries ignore the loss of a queue, but declare it again after CONNECTION_FORCED. The core itself reports the loss
// of a queue to its consumers: see Consumer.lossOf.
func (b *Broker) rejoined(lost core.Lost) {
	for _, s := range lost.Streams {
		vhost, name, isQueue := topology.CutName(s.Name, topology.StreamPrefix)
		if c := b.registry.lookup(s.Owner.Conn); isQueue && c != nil {
			c.locked(func() {
				if c.state == open {
					c.forceClose("connection has lost its exclusive queue", lostQueueText(name, vhost))
				}
			})()
		}
	}
	if slices.ContainsFunc(lost.Documents, func(d core.Document) bool { return d.Key == b.usage.key }) {
		b.usage.forgetPublished()
	}
	b.publishUsage()
}

func lostQueueText(name, vhost string) string {
	return fmt.Sprintf("queue '%s' in vhost '%s' was deleted while this node was unreachable", name, vhost)
}
