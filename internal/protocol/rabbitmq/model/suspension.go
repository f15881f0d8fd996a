package model

import (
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

// isLocal reports whether a queue's first replica is on this node.
func (b *Broker) isLocal(q *Queue) bool { return q.Stream.Members[0].Disk == b.core.Self().Disk }

// refusesMessages reports whether messages for a queue fail at once, because its only replica is down. Those for an
// exclusive or transient queue wait instead: it soon returns, or is deleted.
func (b *Broker) refusesMessages(q *Queue) bool {
	return q.Homeless() && q.Stream.Owner == (core.Owner{}) && !b.isLocal(q)
}

// claim returns the changes that take the name of an exclusive or transient queue from a suspended node, or nil.
func (b *Broker) claim(q *Queue) []core.Change {
	condition, suspended := front.Claim(b.core.Cluster(), q.Stream.Owner)
	if !suspended || q.Stream.Owner.Node == b.view.Here {
		return nil
	}
	return append(b.view.RemoveQueue(q), condition)
}

// rejoined restores this node's connection counts, and closes the connections that have lost a queue.
func (b *Broker) rejoined(lost core.Lost) {
	b.closeUsersOf(lost.Streams)
	if slices.ContainsFunc(lost.Documents, func(d core.Document) bool { return d.Key == b.usage.key }) {
		b.usage.forgetPublished()
	}
	b.publishUsage()
}

// closeIfLost closes the users of a deleted queue at once if this node owned it and has not rejoined yet. By the time
// it has, the queue's consumers would be canceled, and no longer known.
func (b *Broker) closeIfLost(s *core.Stream) {
	if s.Owner.Incarnation == b.core.Self().Incarnation && !front.SelfIn(b.core.Cluster().Nodes()).Alive {
		b.closeUsersOf([]*core.Stream{s})
	}
}

// closeUsersOf closes the connections that own or consume from the queues in the given streams. Client libraries ignore
// the loss of a queue, but declare it again after CONNECTION_FORCED.
func (b *Broker) closeUsersOf(streams []*core.Stream) {
	var owners []*Client
	shared := map[core.StreamID]bool{}
	for _, s := range streams {
		if _, _, ok := topology.CutName(s.Name, topology.StreamPrefix); !ok {
			continue
		}
		if s.Owner.Conn == core.AllConnections {
			shared[s.ID] = true
		} else if c := b.registry.lookup(s.Owner.Conn); c != nil {
			owners = append(owners, c)
		}
	}
	const reason, text = "queue was lost while this node was declared failed",
		"a queue of this connection was deleted while its node was unreachable"
	eachLocked(owners, func(c *Client) {
		if c.state == open {
			c.forceClose(reason, text)
			c.wire.Wake()
		}
	})
	if len(shared) > 0 {
		b.closeClients(reason, text, func(c *Client) bool {
			return slices.ContainsFunc(c.sortedConsumers(), func(cs *Consumer) bool { return shared[cs.Queue.Stream.ID] })
		})
	}
}
