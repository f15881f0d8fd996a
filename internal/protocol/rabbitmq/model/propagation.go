package model

import (
	"math"
	"slices"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/topology"
)

// A change is confirmed to a client only once it holds on every node. The broker API waits for that by itself. This
// file handles the rest: operations that change nothing or are not confirmed, and routing on a node that is cut off.

// SetNoWait specifies whether the client expects no response to the following operations. Their changes then share one
// wait for the other nodes, in the channel's next operation that has a response.
func (ch *Channel) SetNoWait(noWait bool) { ch.noWait = noWait }

// anyChange is the revision of a change that may be as new as this node's metadata, such as the deletion of an object.
const anyChange = core.Revision(math.MaxInt64)

// afterConfirmation runs step once the change with the given revision, and the channel's own, hold on every node. A
// node without a majority cannot find that out, and does not wait.
func (op operation) afterConfirmation(r core.Revision, step func() error) error {
	cluster := op.client.broker.core.Cluster()
	if op.noWait || max(r, op.unconfirmed) <= cluster.Confirmed() || !cluster.Current() {
		return step()
	}
	resume := op.await()
	cluster.Confirm(func(err error) {
		resume(func() error {
			if err != nil {
				return metadataError(err)
			}
			return step()
		})
	})
	return nil
}

// put changes the cluster metadata, and passes the result to step.
func (op operation) put(changes []core.Change, step func(error) error) error {
	if len(changes) > 0 {
		changes[0].NoWait = op.noWait
	}
	resume, untrack := op.await(), socket.TrackOperation(op.client.wire)
	op.client.broker.Put(op.client.User(), changes, func(r core.Revision, err error) {
		untrack()
		resume(func() error {
			if core.KindOf(err) == core.Fenced { // this node was paused; the synchronization waits until it has rejoined
				return op.afterSync(func() error { return op.put(changes, step) })
			}
			op.unconfirmed = max(op.unconfirmed, r)
			return step(err)
		})
	})
	return nil
}

// define creates a queue's stream, and passes it to step. If the error is core.Exist, step gets the existing stream.
// Before that, applied is called with the error, even if the channel was closed.
func (op operation) define(d core.Definition, applied func(error), step func(*core.Stream, error) error) error {
	api, resume, untrack := op.client.broker.core, op.await(), socket.TrackOperation(op.client.wire)
	done := func(s *core.Stream, err error) {
		untrack()
		applied(err)
		resume(func() error {
			if k := core.KindOf(err); k == core.Fenced || s == nil && (k == core.OK || k == core.Exist) {
				return op.afterSync(func() error { return op.define(d, applied, step) })
			}
			if s != nil {
				op.unconfirmed = max(op.unconfirmed, s.Created)
			}
			return step(s, err)
		})
	}
	if op.noWait {
		api.Cluster().Put([]core.Change{{Define: &d, NoWait: true}}, func(_ core.Revision, err error) {
			done(api.Streams().Lookup(d.Name), err)
		})
	} else {
		api.Streams().Define(d, done)
	}
	return nil
}

// servedWithoutMajority reports whether a node that is cut off confirms messages for these destinations by the
// metadata that it has. They must all be queues that no other node can take over, on nodes that it reaches.
func (b *Broker) servedWithoutMajority(to *topology.Resolved) bool {
	nodes := b.core.Cluster().Nodes()
	return !slices.ContainsFunc(slices.Concat(to.Queues, to.Stores), func(q *Queue) bool {
		return q.Stream.NeedsLease() || !slices.ContainsFunc(nodes, func(n core.NodeInfo) bool {
			return n.Node == q.Stream.Leader && (n.Self || !n.Silent)
		})
	})
}

// mayBeOutdated reports whether this node is cut off and must not confirm anything about a queue by the metadata that
// it has. q may be nil.
func (b *Broker) mayBeOutdated(q *Queue) bool {
	return q != nil && !b.core.Cluster().Current() && !b.servedWithoutMajority(&topology.Resolved{Queues: []*Queue{q}})
}

var errStaleRoute = core.Fail("publish", core.Unavailable, "the bindings or permissions changed while the node was cut off")

// verifyRoute delays the Outcome of a message that was routed while the node was cut off. Once the metadata is current,
// the message is refused if it should have reached another queue too, or should not have been accepted. The channel
// does not wait, so its messages for the node's own queues continue.
func (p *Publisher) verifyRoute(m *Message, routed []*Queue, seq uint64) {
	c := p.channel.client
	c.broker.core.Cluster().SyncFor(0, func(err error) {
		c.locked(func() {
			if p.closed || !c.active() {
				return
			}
			if err != nil && p.confirms.entry(seq).left > 1 { // the queues may still store it
				p.verifyRoute(m, routed, seq)
				return
			}
			if err == nil && !p.routesWithin(m, routed) {
				err = errStaleRoute
			}
			p.confirms.record(seq, nil, err)
			p.reportOutcomes()
		})()
	})
}

// routesWithin reports whether a message is authorized now, and goes to no other queues than the given ones.
func (p *Publisher) routesWithin(m *Message, routed []*Queue) bool {
	if known, err := p.Authorize(m); !known || err != nil {
		return false
	}
	to, err := p.channel.resolve(m, p.channel.cachedExchange(m.Exchange))
	streams := make(map[core.StreamID]bool, len(routed))
	for _, q := range routed {
		streams[q.Stream.ID] = true
	}
	return err == nil && to.Routed() &&
		!slices.ContainsFunc(slices.Concat(to.Queues, to.Stores), func(q *Queue) bool { return !streams[q.Stream.ID] })
}
