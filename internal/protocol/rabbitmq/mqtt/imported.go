package mqtt

import (
	"context"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rabbitmq/mqtttopic"
	"trine/internal/protocol/rabbitmq/topickey"
	"trine/internal/protocol/rabbitmq/topology"
	amqp "trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/util/ctxtime"
)

// A persistent session that was imported from RabbitMQ differs from others in two ways:
//
//   - Its bindings do not tell which dots of their keys were slashes. Such a subscription matches like RabbitMQ's.
//   - Its subscriptions with QoS 0 have a second queue. The first CONNECT moves their bindings to the session's queue.
//     The second queue is consumed as long as it exists, because a migration link can add messages at any time.

// importedBacklogWait limits how long the session's queue waits for the older messages in the imported one.
const importedBacklogWait = 5 * time.Second

// importedQueue returns RabbitMQ's queue for the QoS 0 subscriptions of a persistent session, or nil.
func (s *Server) importedQueue(vhost, clientID string) *model.Queue {
	if q := s.view.Queue(vhost, relayedQueueName(clientID)); q != nil && !q.Exclusive && q.Kind != topology.Stream {
		return q
	}
	return nil
}

// matchImported adds the imported subscriptions that match a topic only because they take its dots for slashes.
func (all *subscriptions) matchImported(topic string, own bool, m *match) {
	for _, sub := range all.list {
		if sub.importedKey != "" && !(own && sub.NoLocal) && !mqtttopic.Match(sub.Filter, topic) &&
			topickey.MatchImported(sub.importedKey, topic) {
			m.add(sub)
		}
	}
}

// named returns the subscriptions that UNSUBSCRIBE removes for a filter. That includes an imported one whose filter may
// have been guessed wrongly.
func (all *subscriptions) named(filter string) (found []*subscription) {
	if sub := all.get(filter); sub != nil {
		found = append(found, sub)
	}
	if all.imported == 0 {
		return found
	}
	for _, sub := range all.list {
		if sub.importedKey != "" && sub.Filter != filter && topickey.IsImportedKey(sub.importedKey, filter) {
			found = append(found, sub)
		}
	}
	return found
}

// needsAdoption reports whether a session that is being resumed has subscriptions in its imported queue. They are not
// resumed alone if the session has lost its own queue.
func (s *Server) needsAdoption(r remains, q *model.Queue, a *session.Answer) bool {
	if r.imported == nil || q == nil && a.Present && a.State.HasQueue {
		return false
	}
	return slices.ContainsFunc(s.view.QueueBindings(r.imported), func(b topology.BindingDoc) bool {
		_, ok := s.subscriptionOf(&b)
		return ok
	})
}

// adopt moves the subscriptions of an imported queue to the session's queue, which it creates if q is nil.
func (c *conn) adopt(ctx context.Context, imported, q *model.Queue) (*model.Queue, error) {
	s := c.server
	x, err := c.exchange()
	if err == nil && q == nil {
		q, err = c.declareQueue(ctx, queueName(c.clientID), true)
	}
	if err != nil {
		return nil, err
	}
	// In one change, so that each message is routed to exactly one of the queues.
	return q, s.bind(ctx, q, func(*front.Tx) (changes []core.Change) {
		subscribed := map[string]bool{}
		for _, sub := range s.storedSubscriptions(c.key(), q) {
			subscribed[sub.Filter] = true
		}
		for _, b := range s.view.QueueBindings(imported) {
			sub, ok := s.subscriptionOf(&b)
			if !ok {
				continue
			}
			if changes = append(changes, unbind(imported, &b)); !subscribed[sub.Filter] {
				subscribed[sub.Filter] = true
				changes = append(changes, topology.AddBinding(x, q, b.Key, withQoS0(&b)))
			}
		}
		return changes
	})
}

// withQoS0 returns the arguments for an imported binding that moves to the session's queue. RabbitMQ stores no options
// before MQTT 5.0.
func withQoS0(b *topology.BindingDoc) amqp.Table {
	options := slices.Clip(b.MQTTOptions().Without("qos")).PutInt("qos", 0)
	return amqp.Table(nil).PutString(keyArgument, b.Key).PutTable(optionsArgument, options)
}

// authorizeImported checks that the user may discard or resume the imported queue of a session, which may be nil.
func (c *conn) authorizeImported(rights *acl.Rights, q *model.Queue, access acl.Access) error {
	if q == nil {
		return nil
	}
	if err := rights.May(access, auth.Queue, q.Name); err != nil || access != acl.Read {
		return err
	}
	for _, b := range c.server.view.QueueBindings(q) {
		if sub, ok := c.server.subscriptionOf(&b); ok {
			if err := c.authorize(rights, sub.Filter, queueName(c.clientID), acl.Write, acl.Read); err != nil {
				return err
			}
		}
	}
	return nil
}

// consumeImported starts the deliveries from the session's imported queue, if it has one, and waits for its backlog.
// The session does not depend on that queue. If it is unavailable, its messages wait for the next connection.
func (c *conn) consumeImported(ctx context.Context) {
	q := c.server.importedQueue(c.VHost(), c.clientID)
	if q == nil || q.Homeless() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, importedBacklogWait)
	defer cancel()
	var consumer *model.Consumer
	options := model.ConsumerOptions{Attach: core.Attach{Messages: sessionCreditMin, Renew: true, Tag: "mqtt-" + c.clientID},
		OnMessage: func(l *core.Lend) { c.deliverImported(consumer, l) }, OnCancel: func(error) {},
		Describe: func(info *model.ConsumerInfo) { info.TimeoutMs = 0 }}
	err := front.AwaitDone(ctx, func(done func(error)) { c.locked(func() { consumer = c.openChannel().Consume(q, options, done) }) })
	for err == nil {
		var info core.QueueInfo
		info, err = front.Await(ctx, func(done func(core.QueueInfo, error)) { c.server.core.Queue().Inspect(q.Stream.ID, done) })
		if err != nil || info.Ready+info.Lent == 0 {
			return
		}
		err = ctxtime.Sleep(ctx, 20*time.Millisecond)
	}
}

// deliverImported sends a message from the imported queue with QoS 0, even if its subscription has ended meanwhile.
func (c *conn) deliverImported(consumer *model.Consumer, l *core.Lend) {
	if c.stage != connected || c.inputEnded || !c.stillAuthorized() {
		return
	}
	var m mapping.Stored
	m.Load(&l.Record, consumer.Queue.Name)
	to, now := c.subs.matchMessage(&m, false), mapping.AgedTime(c.wire.Now(), l.Record.Stamp)
	if m.Expired(now) || !c.sendPublish(&wire.Publish{}, &m, &to, now) {
		consumer.Skipped(l)
		consumer.Settle(l.Offset, core.Reject)
		return
	}
	consumer.Delivered(l)
	consumer.AcceptWhenWritten(l.Offset)
}
