package model

import (
	"math"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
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

// update changes the cluster metadata in a transaction, and then tells step whether anything has changed. An error of plan
// ends the operation, unless it is a pending decision about a permission. It fails if the client has abandoned the request.
func (op operation) update(plan func(*front.Tx) error, step func(changed bool) error) error {
	if op.abandoned() {
		return socket.ErrAbandoned
	}
	return op.create(plan, step)
}

// create is update for a request that only adds something. It applies even if the client has abandoned it, because the
// messages that follow it may need it.
func (op operation) create(plan func(*front.Tx) error, step func(changed bool) error) error {
	return op.updateIn(op.client.broker.ClusterFor(op.client.User()), plan, step)
}

// abandoned reports whether the client has given up on the request. See socket.Abandoned.
func (op operation) abandoned() bool {
	return socket.Abandoned(op.client.wire, op.noWait) || socket.Retransmitted(op.client.wire)
}

func (op operation) updateIn(cluster front.Cluster, plan func(*front.Tx) error, step func(changed bool) error) error {
	suspend := func() func(func()) {
		resume, untrack := op.Await(), socket.TrackOperation(op.client.wire)
		return func(next func()) {
			untrack()
			resume(next)
		}
	}
	var refusal error
	front.UpdateIn(cluster, suspend, func(tx *front.Tx) error {
		tx.NoWait = op.noWait
		refusal = plan(tx)
		return refusal
	}, func(r core.Revision, err error) {
		op.unconfirmed = max(op.unconfirmed, r)
		switch {
		case refusal != nil:
			op.check(op.retryOrFail(refusal, func() error { return op.updateIn(cluster, plan, step) }))
		case err != nil:
			op.fail(metadataError(err))
		default:
			op.check(step(r != 0))
		}
	})
	return nil
}

// readVHost makes a transaction depend on a virtual host, in which it creates something.
func readVHost(tx *front.Tx, name string) error {
	if !topology.HostExists(tx, name) {
		return wire.Errorf(wire.NotFound, "vhost '%s' not found", name)
	}
	return nil
}

// define creates a queue unless it exists, and passes it to step. After each attempt to create it, applied is called with
// the result, even if the channel was closed.
func (op operation) define(d core.Definition, applied func(error), step func(q *Queue, created bool) error) error {
	b := op.client.broker
	cluster := front.Observe(b.core.Cluster(), func([]core.Change) func(error) { return applied })
	return op.updateIn(cluster, func(tx *front.Tx) error {
		if cluster.Lookup(d.Name) == nil {
			tx.Apply(core.Change{Define: &d})
		}
		return readVHost(tx, op.client.vhost)
	}, func(created bool) error {
		if s := cluster.Lookup(d.Name); s != nil {
			return step(b.view.Saw(s), created)
		}
		return op.afterSync(func() error { return op.define(d, applied, step) }) // it has been deleted already
	})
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
