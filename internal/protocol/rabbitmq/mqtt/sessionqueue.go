package mqtt

import (
	"context"
	"errors"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/topictree"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rabbitmq/mqtttopic"
	"trine/internal/protocol/rabbitmq/topickey"
	"trine/internal/protocol/rabbitmq/topology"
	amqp "trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/ctxtime"
)

// The names of a session's queues are RabbitMQ's. The one for QoS 0 exists only if it was imported, but permissions
// apply to its name.
const (
	queueNameStart = topology.MQTTSessionPrefix
	clientIDMax    = mapping.KeyMax - len(queueNameStart+"qos1")
)

func queueName(clientID string) string        { return queueNameStart + clientID + "qos1" }
func relayedQueueName(clientID string) string { return queueNameStart + clientID + "qos0" }

// A subscription is a binding with RabbitMQ's arguments. The field "filter" is Trine's own.
const (
	optionsArgument = topology.MQTTOptionsArgument
	keyArgument     = "x-binding-key"
)

// binding returns the key and the arguments of a subscription's binding.
func (sub *subscription) binding() (key string, args amqp.Table) {
	key, _ = topickey.Binding(sub.Filter)
	options := amqp.Table(nil).PutInt32("qos", int32(sub.QoS)).PutBool("no-local", sub.NoLocal).
		PutBool("retain-as-published", sub.RetainAsPublished).PutInt32("retain-handling", int32(sub.RetainHandling))
	if sub.id != 0 {
		options = options.PutInt32("id", int32(sub.id))
	}
	if topickey.Filter(key) != sub.Filter {
		options = options.PutString("filter", sub.Filter)
	}
	return key, args.PutString(keyArgument, key).PutTable(optionsArgument, options)
}

// subscriptionOf is the inverse of binding. A binding without options, such as an operator's, has QoS 1.
func (s *Server) subscriptionOf(b *topology.BindingDoc) (sub subscription, ok bool) {
	options := b.MQTTOptions()
	sub.Subscription = wire.Subscription{Filter: b.MQTTFilter(), QoS: uint8(min(max(options.Int("qos", 1), 0), 2)),
		NoLocal: options.Bool("no-local"), RetainAsPublished: options.Bool("retain-as-published"),
		RetainHandling: wire.RetainHandling(options.Int("retain-handling", 0))}
	sub.id = uint32(min(max(options.Int("id", 0), 0), wire.MaxBodySize))
	if sub.Filter == "" {
		sub.Filter, sub.importedKey = topickey.ImportedFilter(b.Key), b.Key
	}
	return sub, b.Source == s.settings.Exchange && mqtttopic.ValidFilter(sub.Filter) && !isShared(sub.Filter) && !topictree.TooDeep(sub.Filter)
}

// storedSubscriptions returns the subscriptions in the bindings of a session's queue, which may be nil, followed by its
// shared ones.
func (s *Server) storedSubscriptions(key session.Key, q *model.Queue) (all []subscription) {
	if q != nil {
		for _, b := range s.view.QueueBindings(q) {
			if sub, ok := s.subscriptionOf(&b); ok {
				all = append(all, sub)
			}
		}
	}
	for _, m := range s.memberships(key) {
		all = append(all, subscription{Subscription: wire.NewSubscription(m.Filter, m.Options), id: m.ID})
	}
	return all
}

func unbind(q *model.Queue, b *topology.BindingDoc) core.Change {
	return core.Change{Key: topology.BindingKey(q.VHost, b.Source, true, q.Name, b.Key, b.Arguments)}
}

// rebind replaces the bindings for some filters, all at once. A nil subscription removes its filter's binding.
func (s *Server) rebind(ctx context.Context, x *model.Exchange, q *model.Queue, subs map[string]*subscription) error {
	return s.bind(ctx, q, func(*front.Tx) (changes []core.Change) {
		unchanged := map[string]bool{}
		for _, b := range s.view.QueueBindings(q) {
			old, ok := s.subscriptionOf(&b)
			sub, replaced := subs[old.Filter]
			if ok && sub != nil && sub.Subscription == old.Subscription && sub.id == old.id && old.importedKey == "" {
				unchanged[old.Filter] = true
			} else if ok && replaced {
				changes = append(changes, unbind(q, &b))
			}
		}
		for filter, sub := range subs {
			if sub != nil && !unchanged[filter] {
				key, args := sub.binding()
				changes = append(changes, topology.AddBinding(x, q, key, args))
			}
		}
		return changes
	})
}

// remains is what a session has in the cluster metadata.
type remains struct {
	queue    *model.Queue // or nil
	imported *model.Queue // see importedQueue
	shared   []member
}

func (r remains) none() bool { return r.queue == nil && r.imported == nil && len(r.shared) == 0 }

func (s *Server) remainsOf(key session.Key) remains {
	vhost, clientID := key.Split()
	return remains{s.view.Queue(vhost, queueName(clientID)), s.importedQueue(vhost, clientID), s.memberships(key)}
}

func (s *Server) discard(ctx context.Context, key session.Key, r remains) error {
	for _, m := range r.shared {
		if err := s.leave(ctx, key, m.Filter); err != nil {
			return err
		}
	}
	if r.imported != nil {
		if err := s.removeQueue(ctx, r.imported); err != nil {
			return err
		}
	}
	if r.queue == nil {
		return nil
	}
	return s.removeQueue(ctx, r.queue)
}

// removeQueue deletes a queue, but not a later one with the same name.
func (s *Server) removeQueue(ctx context.Context, q *model.Queue) error {
	return s.change(ctx, func(tx *front.Tx) {
		if current := s.view.Queue(q.VHost, q.Name); current != nil && current.Stream.ID == q.Stream.ID {
			tx.Apply(s.view.RemoveQueue(tx, q)...)
		}
	})
}

// declareQueue returns the named queue, and creates it if it does not exist. Unless it is durable, the connection owns it.
func (c *conn) declareQueue(ctx context.Context, name string, durable bool) (*model.Queue, error) {
	if q := c.server.view.Queue(c.VHost(), name); q != nil {
		return front.Await(ctx, func(done func(*model.Queue, error)) {
			c.locked(func() { c.openChannel().FindQueue(name, acl.Read, done) })
		})
	}
	kind := topology.Classic
	if durable {
		kind = c.server.settings.DurableQueueType
	}
	args := amqp.Table(nil).PutString("x-queue-type", kind)
	if c.server.core.Cluster().Version() < core.SafeDefaultsVersion { // concurrent declarations on all nodes must be equivalent
		args = args.PutInt("x-max-length", topology.MQTTQueueLength)
	}
	if kind == topology.Quorum { // a client on a bad link can reconnect any number of times
		args = args.PutInt("x-delivery-limit", -1)
	}
	request := &amqp.QueueDeclare{Queue: name, Durable: durable, Exclusive: !durable, NoWait: true, Arguments: args}
	status, err := front.Await(ctx, func(done func(model.QueueStatus, error)) {
		c.locked(func() { c.openChannel().DeclareQueue(request, done) })
	})
	return status.Queue, err
}

// consume starts the deliveries from a queue. filter is that of a shared subscription, or empty for the session's
// queue. The connection is that queue's only consumer, which keeps its messages in order.
func (c *conn) consume(ctx context.Context, q *model.Queue, filter string) (*model.Consumer, error) {
	if q.Kind == topology.Stream {
		return nil, amqp.Errorf(amqp.PreconditionFailed, "queue '%s' in vhost '%s' is a stream", q.Name, q.VHost)
	}
	for {
		var consumer *model.Consumer
		err := front.AwaitDone(ctx, func(done func(error)) {
			c.locked(func() {
				o := c.consumerOptions(filter)
				o.OnCancel = func(err error) {
					if !slices.Contains(c.outbound.leaving, consumer) {
						c.fail(err)
					}
				}
				o.OnMessage = func(l *core.Lend) { c.enqueue(delivery{consumer: consumer, shared: filter, lend: *l}) }
				o.RequeueBuffered = func() { c.outbound.requeuePending(consumer) }
				o.Unacknowledged = func() []core.Offset { return c.outbound.unacknowledged(consumer) }
				consumer = c.openChannel().Consume(q, o, done)
			})
		})
		// The session's previous connection is attached until its node has closed it, or is declared failed.
		e, isReply := errors.AsType[*amqp.Error](err)
		inUse := isReply && e.Code == amqp.AccessRefused
		if !inUse && !errors.Is(err, model.ErrQueueUnavailable) || ctxtime.Sleep(ctx, 50*time.Millisecond) != nil {
			return consumer, err
		}
	}
}

// sessionCreditMin is the least number of messages that the session's queue sends ahead. They hide the time that it
// takes to commit an acknowledgment. A group's queue sends no more than the client can take.
const sessionCreditMin = 64

func (c *conn) consumerOptions(filter string) model.ConsumerOptions {
	attach := core.Attach{Messages: int32(c.window), Renew: true, Tag: "mqtt-" + c.clientID}
	if filter == "" {
		attach.Messages, attach.Exclusive = max(2*attach.Messages, sessionCreditMin), true
	}
	return model.ConsumerOptions{Attach: attach, Prefetch: int(c.window),
		Describe: func(info *model.ConsumerInfo) { info.TimeoutMs = 0 }}
}
