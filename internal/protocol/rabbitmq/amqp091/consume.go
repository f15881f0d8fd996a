package amqp091

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

// consumer is one attachment to a queue: of basic.consume, or of basic.get.
//
//	attaching ──▶ attached ──▶ stopped (basic.cancel; it keeps what it holds)
//	    │             │            │ settled all
//	    └─────────────┴────────────┴──▶ detached, or ended by its queue
type consumer struct {
	*model.Consumer
	ch                *channel
	tag               string
	noAck, rationed   bool // rationed: the channel's shared limit decides when what is delivered is accepted
	attached, stopped bool
	throttled         bool              // the shared limit has reduced its window
	reordered         bool              // it may hold messages that were not delivered in the order of their offsets
	savedOrder        []core.Offset     // see saveDeliveryOrders
	lastOffset        core.Offset       // of the last delivery
	window            int32             // messages that it may hold
	prefetch          int               // its own limit; 0: none
	ownTimeout        core.Time         // from x-consumer-timeout; 0 if the queue's applies
	held              int               // delivered or waiting, not settled
	waiting           []core.Lend       // before consume-ok, or above the channel's shared limit if it cannot return them
	getting           func(then func()) // resumes the channel during a basic.get
	followsPublish    bool              // that basic.get did not wait for the connection's earlier messages
}

// windowAll stands for no limit of messages: the bytes limit.
const windowAll = 1 << 30

// windowOf gives how many messages a consumer may hold under both limits.
func windowOf(own, shared int) int32 {
	w := int32(windowAll)
	for _, n := range []int{own, shared} {
		if n > 0 {
			w = min(w, int32(n))
		}
	}
	return w
}

func (ch *channel) qos(m *wire.BasicQos) error {
	if m.PrefetchSize != 0 {
		return wire.Errorf(wire.NotImplemented, "prefetch_size!=0 (%d)", m.PrefetchSize)
	}
	if !m.Global {
		ch.prefetch = int(m.PrefetchCount)
	} else {
		ch.shared = int(m.PrefetchCount)
		for _, cs := range ch.order {
			if cs.holds() && !cs.readsStream() && !cs.throttled {
				cs.setWindow(windowOf(cs.prefetch, ch.shared))
			}
		}
		ch.deliverWaiting()
	}
	ch.c.send(ch.id, &wire.BasicQosOk{})
	return nil
}

func (ch *channel) consume(m *wire.BasicConsume) error {
	if m.Tag != "" && ch.consumers[m.Tag] != nil {
		return wire.Errorf(wire.NotAllowed, "attempt to reuse consumer tag '%s'", m.Tag)
	}
	if m.Queue == model.ReplyQueue {
		return ch.consumeReplies(m)
	}
	return ch.withReadableQueue(m.Queue, func(q *model.Queue) error {
		if err := declare.Consumer(m.Arguments, q.Kind, declare.OfQueue(q)); err != nil {
			return err
		}
		if q.Kind == topology.Stream {
			return ch.consumeStream(m, q)
		}
		if m.Exclusive && q.Arguments.Bool("x-single-active-consumer") {
			if q.Kind != topology.Quorum {
				return declare.InExclusiveUse(q)
			}
			m.Exclusive = false // as in RabbitMQ
		}
		if q.Kind == topology.Quorum && ch.shared > 0 {
			return wire.Errorf(wire.NotImplemented, "queue '%s' in vhost '%s' does not support global qos",
				q.Name, q.VHost)
		}
		ch.attach(m, q)
		return nil
	})
}

// addConsumer adds a consumer to the channel. The caller must set its model.Consumer.
func (ch *channel) addConsumer(m *wire.BasicConsume) *consumer {
	cs := &consumer{ch: ch, tag: m.Tag, noAck: m.NoAck,
		ownTimeout: core.Time(min(m.Arguments.Int("x-consumer-timeout", 0), message.ExpiryMsMax)) * core.Millisecond}
	if cs.tag == "" {
		cs.tag = ch.c.f.GenerateName("amq.ctag-")
	}
	if !m.NoAck {
		cs.prefetch = ch.prefetch
	}
	ch.consumers[cs.tag] = cs
	ch.order = append(ch.order, cs)
	return cs
}

// options returns the options that all kinds of consumers share.
func (cs *consumer) options() model.ConsumerOptions {
	return model.ConsumerOptions{NoAck: cs.noAck, Prefetch: cs.prefetch, OnMessage: cs.receive, OnCancel: cs.canceled,
		OnTimeoutChange: cs.ch.c.lookAtAcks,
		Describe:        func(info *model.ConsumerInfo) { info.TimeoutMs = int64(cs.timeout() / core.Millisecond) }}
}

func (ch *channel) attach(m *wire.BasicConsume, q *model.Queue) *consumer {
	cs := ch.addConsumer(m)
	cs.rationed = m.NoAck && ch.shared > 0
	if cs.window = windowOf(cs.prefetch, ch.shared); !cs.holds() {
		cs.window = -1 // any number: no settlement gives credit back
	}
	options := cs.options()
	options.Attach = core.Attach{Messages: cs.window, Renew: true, Exclusive: m.Exclusive,
		Priority: int32(m.Arguments.Int("x-priority", 0)), Tag: cs.tag}
	options.Arguments, options.CancelOnFailover = m.Arguments, m.Arguments.Bool("x-cancel-on-ha-failover")
	if cs.holds() {
		options.RequeueBuffered = cs.releaseWaiting
	}
	if q.Kind == topology.Quorum {
		options.DeliveryOrder = cs.deliveryOrder
	}
	cs.Consumer = ch.Consume(q, options, func(err error) {
		if err != nil {
			ch.drop(cs)
			ch.retryIfRedeclared(q, err, func() error { return ch.consume(m) })
		} else if ch.consumeOk(cs, m.NoWait, nil) {
			ch.deliverWaiting()
		}
	})
	return cs
}

// consumeOk completes basic.consume, and reports whether it has succeeded.
func (ch *channel) consumeOk(cs *consumer, noWait bool, err error) bool {
	cs.attached = err == nil
	ch.answer(err, noWait, &wire.BasicConsumeOk{Tag: cs.tag})
	return cs.attached
}

// holds reports whether a prefetch count applies to the consumer.
func (cs *consumer) holds() bool { return !cs.noAck || cs.rationed }

// drop removes a consumer from the channel, which frees its tag.
func (ch *channel) drop(cs *consumer) {
	if ch.consumers[cs.tag] == cs {
		delete(ch.consumers, cs.tag)
	}
	if i := slices.Index(ch.order, cs); i >= 0 {
		ch.order = append(ch.order[:i:i], ch.order[i+1:]...)
	}
}

// receive handles a message from the queue.
func (cs *consumer) receive(l *core.Lend) {
	ch := cs.ch
	if cs.holds() {
		cs.held++
	}
	if cs.getting != nil {
		cs.waiting = append(cs.waiting, *l)
		return
	}
	if !cs.attached || ch.full() || len(cs.waiting) > 0 {
		cs.waiting = append(cs.waiting, *l)
		ch.keeps = true
		cs.throttle()
		return
	}
	ch.deliver(cs, l)
}

// deliverWaiting delivers what was kept back, as far as the shared limit lets it.
func (ch *channel) deliverWaiting() {
	defer ch.resumeThrottled()
	if !ch.keeps { // there may be thousands of consumers, and this is asked with each settlement
		return
	}
	ch.keeps = false
	for _, cs := range ch.order {
		for len(cs.waiting) > 0 {
			if !cs.attached {
				ch.keeps = true
				break
			}
			if ch.full() {
				ch.keeps = true
				cs.throttle()
				break
			}
			l := cs.waiting[0]
			cs.waiting[0] = core.Lend{}
			cs.waiting = cs.waiting[1:]
			ch.deliver(cs, &l)
		}
	}
}

// deliver sends one message.
func (ch *channel) deliver(cs *consumer, l *core.Lend) {
	c := ch.c
	m := c.queuedMessage(l, cs.Queue.Name)
	ch.lastTag++
	if !cs.noAck {
		ch.handOut(delivery{Tag: ch.lastTag, By: cs, Offset: l.Offset, Counted: true})
		ch.outstanding++
		cs.reordered, cs.lastOffset = cs.held > 1 && (cs.reordered || l.Offset < cs.lastOffset), l.Offset
	} else if cs.rationed {
		cs.held--
	}
	o := c.w.Out()
	o.B = wire.AppendDeliver(o.B, ch.id, cs.tag, ch.lastTag, l.Again, m.Exchange, m.Key)
	c.content(ch.id, cs.WithCounters(m.Props, l), m.Body)
	cs.Delivered(l)
	if cs.noAck {
		cs.AcceptWhenWritten(l.Offset)
	}
}

// deliveryOrder implements model.ConsumerOptions.DeliveryOrder.
func (cs *consumer) deliveryOrder() (offsets []core.Offset) {
	if !cs.reordered || cs.savedOrder != nil {
		return cs.savedOrder
	}
	for d := range cs.ch.unacked.Pending {
		if d.By == cs {
			offsets = append(offsets, d.Offset)
		}
	}
	return offsets
}

// saveDeliveryOrders keeps the results of deliveryOrder for a channel that is about to forget its deliveries.
func (ch *channel) saveDeliveryOrders() {
	ch.unacked.Restore(ch.tx.deliveries())
	for d := range ch.unacked.Pending {
		if cs := d.By; cs.reordered {
			cs.savedOrder = append(cs.savedOrder, d.Offset)
		}
	}
}

// shareBytesMin is the size from which a body is sent without being copied.
const shareBytesMin = 8 << 10

// content appends header and body frames.
func (c *conn) content(channel uint16, p wire.Properties, body []byte) {
	o := c.w.Out()
	if len(body) < shareBytesMin {
		o.B = wire.AppendContent(o.B, channel, p, body, c.frameMax)
		return
	}
	o.B = wire.AppendHeader(o.B, channel, len(body), p)
	for part := c.frameMax - wire.FrameOverhead; len(body) > 0; {
		n := min(part, len(body))
		o.B = wire.AppendBodyHead(o.B, channel, n)
		socket.ShareBody(c.w, body[:n])
		o.B = append(o.B, wire.FrameEnd)
		body = body[n:]
	}
}

// canceled forgets a consumer that the broker has canceled, and tells the client.
func (cs *consumer) canceled(err error) {
	ch := cs.ch
	named := ch.consumers[cs.tag] == cs
	ch.drop(cs)
	if key := (getterKey{cs.Queue.Stream.ID, cs.noAck}); ch.getters[key] == cs {
		delete(ch.getters, key)
	}
	cs.waiting, cs.held = nil, 0
	ch.outstanding -= ch.unacked.Orphan(cs) + ch.tx.orphan(cs)
	if !ch.Active() {
		return
	}
	if named && ch.c.clientCancel { // if consume-ok is pending, the notice follows it
		ch.notices = append(ch.notices, cs.tag)
		ch.tellCancelled()
	}
	ch.deliverWaiting()
	cs.finishGet(func() { cs.failGet(err) })
}

// tellCancelled tells the client which consumers are over; what the channel stands
// still for is answered first, since it may be what ended them.
func (ch *channel) tellCancelled() {
	if ch.Busy() {
		return
	}
	for _, tag := range ch.notices {
		ch.c.send(ch.id, &wire.BasicCancel{Tag: tag, NoWait: true})
	}
	ch.notices = nil
}
