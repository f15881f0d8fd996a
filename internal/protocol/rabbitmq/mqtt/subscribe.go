package mqtt

import (
	"cmp"
	"context"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/topictree"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rabbitmq/mqtttopic"
	"trine/internal/protocol/rabbitmq/topickey"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
)

// queueFor returns the name of the queue whose permissions apply to a subscription.
func (c *conn) queueFor(filter string, relayed bool) string {
	switch {
	case isShared(filter):
		return sharedQueueName(filter)
	case relayed:
		return relayedQueueName(c.clientID)
	}
	return queueName(c.clientID)
}

// authorizeDelivery checks that the user may receive the messages of an existing subscription.
func (c *conn) authorizeDelivery(rights *acl.Rights, sub *subscription) error {
	return c.authorize(rights, sub.Filter, c.queueFor(sub.Filter, sub.relayed != nil), acl.Read)
}

// authorize checks the permissions on a queue, and those to read a filter's topics.
func (c *conn) authorize(rights *acl.Rights, filter, queue string, accesses ...acl.Access) error {
	exchange := c.server.settings.Exchange
	for _, access := range accesses {
		if err := rights.May(access, auth.Queue, queue); err != nil {
			return err
		}
	}
	if err := rights.May(acl.Read, auth.Exchange, exchange); err != nil {
		return err
	}
	x := c.server.view.Exchange(c.VHost(), exchange)
	if x == nil {
		return nil
	}
	_, filter, _ = mqtttopic.SplitShared(filter)
	if key, widened := topickey.Binding(filter); widened { // an AMQP consumer of the queue would see all that it matches
		if err := rights.MayBind(x, key); err != nil {
			return err
		}
	}
	return rights.MayBind(x, c.server.RoutingKey(filter))
}

// stillAuthorized closes the connection if it has lost the permission for a subscription, and reports whether it is
// still open.
func (c *conn) stillAuthorized() bool {
	if revision := c.Broker().Gate().Revision(); revision != c.rightsAt {
		c.rightsAt = revision
		for _, sub := range c.subs.list {
			if err := c.authorizeDelivery(c.Rights(), sub); acl.IsDenial(err) {
				c.fail(err)
				break
			}
		}
	}
	return c.stage == connected
}

// subscribing is a SUBSCRIBE in progress.
type subscribing struct {
	suback wire.Suback
	denial error // closes the connection after SUBACK

	// The accepted subscriptions.
	shared, relayed []subscription
	queued          map[string]*subscription
	replays         []string // filters whose retained messages are sent
}

func (c *conn) handleSubscribe(body []byte) error {
	p := &wire.Subscribe{}
	if err := p.Decode(c.version, body); err != nil {
		return err
	}
	c.start(&c.operation, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*requestTimeout)
		defer cancel()
		c.awaitBackground(ctx)
		var op *subscribing
		var relay bool
		c.locked(func() {
			relay = !c.persistent() && c.queue == nil && !slices.ContainsFunc(p.Subscriptions, func(s wire.Subscription) bool {
				return s.QoS > 0 && !isShared(s.Filter)
			})
		})
		refusals := c.authorizeSubscribe(c.Rights().Blocking(ctx), p, relay)
		c.locked(func() {
			if c.stage == connected { // resuming may have failed
				op = c.planSubscribe(p, relay, refusals)
			}
		})
		if op == nil {
			return nil
		}
		return c.subscribe(ctx, op)
	})
	return nil
}

// awaitBackground waits until nothing else uses the subscriptions.
func (c *conn) awaitBackground(ctx context.Context) {
	var resuming, replaying *task
	c.locked(func() { resuming, replaying = c.outbound.resuming, c.outbound.replaying })
	resuming.wait(ctx)
	replaying.wait(ctx)
}

// authorizeSubscribe checks the permissions for each filter. Call it without the lock.
func (c *conn) authorizeSubscribe(rights *acl.Rights, p *wire.Subscribe, relay bool) []error {
	refusals := make([]error, len(p.Subscriptions))
	for i, sub := range p.Subscriptions {
		if i > 0 && acl.IsUndecided(refusals[i-1]) { // do not wait for a failed backend again
			refusals[i] = refusals[i-1]
			continue
		}
		queue, accesses := c.queueFor(sub.Filter, relay), []acl.Access{acl.Configure, acl.Write, acl.Read}
		if c.server.view.Queue(c.VHost(), queue) != nil {
			accesses = accesses[1:]
		}
		refusals[i] = c.authorize(rights, sub.Filter, queue, accesses...)
	}
	return refusals
}

// planSubscribe checks each filter, and decides how its messages will reach the client.
func (c *conn) planSubscribe(p *wire.Subscribe, relay bool, refusals []error) *subscribing {
	op := &subscribing{suback: wire.Suback{PacketID: p.PacketID}, queued: map[string]*subscription{}}
	total, bytes, replayed := len(c.subs.list), c.subs.bytes, map[string]bool{}
	groups := c.subs.shared
	for i, requested := range p.Subscriptions {
		sub, shared := subscription{Subscription: requested}, isShared(requested.Filter)
		if len(p.Properties.SubscriptionIDs) > 0 {
			sub.id = p.Properties.SubscriptionIDs[0]
		}
		if shared { // a delivery with QoS 2 could not move to another member
			sub.QoS = min(sub.QoS, 1)
		} else if c.bridge {
			sub.NoLocal, sub.RetainAsPublished = true, true
		}
		isNew := c.subs.get(sub.Filter) == nil
		tooMany := isNew && (total >= subscriptionsMax || shared && groups >= sharedMax ||
			bytes+cost(sub.Filter) > subscriptionBytesMax)
		if err := cmp.Or(refusals[i], c.checkSubscription(&sub, relay && !shared, tooMany)); err != nil {
			c.RecordRefusal("MQTT SUBSCRIBE", err)
			c.auditDeniedSubscription(sub.Filter, relay && !shared, err)
			reason := reasonFor(err)
			if acl.IsUndecided(err) {
				reason = wire.UnspecifiedError
			}
			op.suback.Reasons = append(op.suback.Reasons, reason)
			if c.version == wire.V31 || acl.IsDenial(err) && c.server.settings.DisconnectOnUnauthorized {
				op.denial = err
			}
			continue
		}
		total, bytes = total+count(isNew), bytes+count(isNew)*cost(sub.Filter)
		op.suback.Reasons = append(op.suback.Reasons, wire.Reason(sub.QoS))
		switch {
		case shared:
			op.shared, groups = append(op.shared, sub), groups+count(isNew)
			continue
		case relay:
			op.relayed = append(op.relayed, sub)
		default:
			op.queued[sub.Filter] = &sub
		}
		if h := sub.RetainHandling; (h == wire.SendRetained || h == wire.SendRetainedIfNew && isNew) && !replayed[sub.Filter] {
			op.replays, replayed[sub.Filter] = append(op.replays, sub.Filter), true
		}
	}
	return op
}

func (c *conn) checkSubscription(sub *subscription, relayed, tooMany bool) error {
	s, queue := c.server, c.queueFor(sub.Filter, relayed)
	exists := s.view.Queue(c.VHost(), queue) != nil
	limit := s.view.Limit(c.VHost(), topology.QueuesMax)
	switch {
	case topictree.TooDeep(sub.Filter):
		return violation(wire.TopicFilterInvalid, "a filter may have at most %d levels", topictree.LevelsMax)
	case tooMany:
		return violation(wire.QuotaExceeded, "a session may have at most %d subscriptions, %d shared ones, and %d MiB of filters",
			subscriptionsMax, sharedMax, subscriptionBytesMax>>20)
	case !relayed && !exists && limit >= 0 && s.view.QueueCount(c.VHost()) >= limit:
		return violation(wire.QuotaExceeded, "queue limit in vhost '%s' (%d) is reached", c.VHost(), limit)
	}
	return nil
}

// subscribe carries out a plan. SUBACK means that every node routes to the new subscriptions.
func (c *conn) subscribe(ctx context.Context, op *subscribing) (err error) {
	c.locked(func() {
		c.outbound.paused = true
		c.outbound.replay.readers++
	})
	defer c.locked(func() {
		c.outbound.paused = err != nil // the queue can have messages for subscriptions that were not activated
		c.outbound.replay.finish(1, 0)
		c.pump()
	})
	q, err := c.subscribeQueued(ctx, op.queued)
	for i := 0; i < len(op.shared) && err == nil; i++ {
		err = c.subscribeShared(ctx, op.shared[i])
	}
	if err == nil && len(op.relayed) > 0 {
		defer c.locked(func() { c.dropUnused(op.relayed) })
		err = c.subscribeRelayed(ctx, op.relayed)
	}
	if err == nil && len(op.replays) > 0 && !c.hasRetainedStore() {
		if err = c.server.sync(ctx); !c.hasRetainedStore() { // another node may just have created it
			op.replays = nil
		}
	}
	var unqueued []string
	if err == nil {
		unqueued, err = c.replayQueued(ctx, q, op.replays)
	}
	if err == nil && len(unqueued) > 0 && q != nil {
		unqueued, err = nil, c.replayPaged(ctx, unqueued, op.queued)
	}
	if err != nil {
		return err
	}
	c.locked(func() { err = c.confirmSubscribe(op) })
	if err == nil && len(unqueued) > 0 {
		c.replayUnqueued(ctx, unqueued)
	}
	return err
}

func (c *conn) hasRetainedStore() bool {
	return c.server.core.Streams().Lookup(topology.RetainedName(c.VHost())) != nil
}

// confirmSubscribe activates the subscriptions, and sends SUBACK.
func (c *conn) confirmSubscribe(op *subscribing) error {
	for _, sub := range op.queued {
		c.replace(*sub)
	}
	for _, sub := range op.relayed {
		sub.relayed.active = true
		c.replace(sub)
	}
	if c.version != wire.V31 || op.denial == nil { // 3.1 cannot refuse a filter
		if !c.send(&op.suback) {
			return violation(wire.PacketTooLarge, "SUBACK exceeds the client's Maximum Packet Size")
		}
	}
	if op.denial != nil {
		c.close(reasonFor(op.denial), textOf(op.denial))
	}
	return nil
}

// replace puts a subscription in the place of the one with the same filter, if there is one.
func (c *conn) replace(sub subscription) {
	if old := c.subs.get(sub.Filter); old != nil {
		c.outbound.resubscribed = c.outbound.resubscribed || old.QoS != sub.QoS
		if old.relayed != nil {
			old.relayed.remove(old.Filter)
		}
	}
	c.subs.put(sub)
}

func (c *conn) exchange() (*model.Exchange, error) {
	if x := c.server.view.Exchange(c.VHost(), c.server.settings.Exchange); x != nil {
		return x, nil
	}
	return nil, declare.NoExchange(c.server.settings.Exchange, c.VHost())
}

// subscribeQueued binds the session's queue, which it creates if necessary. It returns that queue, or nil if there are
// no subscriptions.
func (c *conn) subscribeQueued(ctx context.Context, subs map[string]*subscription) (q *model.Queue, err error) {
	if len(subs) == 0 {
		return nil, nil
	}
	x, err := c.exchange()
	if err != nil {
		return nil, err
	}
	var durable bool
	c.locked(func() { q, durable = c.queue, c.persistent() })
	isNew := q == nil
	if isNew {
		if !durable && c.server.shouldShedLocalQueues() {
			return nil, errLocalDiskFull
		}
		if q, err = c.declareQueue(ctx, queueName(c.clientID), durable); err != nil {
			return nil, err
		}
		if q.Exclusive {
			c.server.localQueues.add(c)
		}
	}
	if err = c.server.rebind(ctx, x, q, subs); err != nil {
		return nil, err
	}
	c.locked(func() { c.queue, c.state.HasQueue = q, !q.Exclusive })
	if isNew {
		if _, err = c.consume(ctx, q, ""); err == nil && durable {
			err = c.commit(ctx)
		}
	}
	return q, err
}

// subscribeShared joins a group.
func (c *conn) subscribeShared(ctx context.Context, sub subscription) error {
	var recorded bool
	c.locked(func() {
		recorded, c.state.Durable = c.state.Durable, true
		if old := c.subs.get(sub.Filter); old != nil {
			sub.consumer = old.consumer
		}
	})
	x, err := c.exchange()
	if err == nil && !recorded { // the registry must end the membership if this node fails
		err = c.commit(ctx)
	}
	if err == nil {
		err = c.server.join(ctx, c.key(), member{Filter: sub.Filter, Options: sub.Options(), ID: sub.id})
	}
	if err != nil {
		return err
	}
	q, err := c.declareQueue(ctx, sharedQueueName(sub.Filter), true)
	if err != nil {
		return err
	}
	_, filter, _ := mqtttopic.SplitShared(sub.Filter)
	key, _ := topickey.Binding(filter)
	err = c.server.bind(ctx, q, func(*front.Tx) []core.Change {
		if change := topology.AddBinding(x, q, key, nil); !c.server.view.Bound(q.VHost, change.Key) {
			return []core.Change{change}
		}
		return nil
	})
	c.locked(func() { c.subs.put(sub) }) // before its first delivery
	if err == nil && sub.consumer == nil {
		sub.consumer, err = c.consume(ctx, q, sub.Filter)
		c.locked(func() { c.subs.put(sub) })
	}
	return err
}

// subscribeRelayed adds subscriptions to the relay. They receive nothing until they replace the connection's own.
func (c *conn) subscribeRelayed(ctx context.Context, subs []subscription) error {
	r := &c.server.agent(c.VHost()).relay
	added := make([]*relayed, len(subs))
	for i := range subs {
		subs[i].relayed = r.add(c, subs[i].Filter)
		added[i] = subs[i].relayed
	}
	return r.await(ctx, added)
}

// dropUnused removes the subscriptions from the relay if SUBSCRIBE has failed before it could activate them.
func (c *conn) dropUnused(subs []subscription) {
	for _, sub := range subs {
		if !sub.relayed.active {
			sub.relayed.remove(sub.Filter)
		}
	}
}

// dropSubscriptions removes a closed connection from the relay.
func (c *conn) dropSubscriptions() {
	for _, sub := range c.subs.list {
		if sub.relayed != nil {
			sub.relayed.remove(sub.Filter)
		}
	}
	c.subs, c.outbound.pending, c.outbound.head = subscriptions{}, nil, 0
}
