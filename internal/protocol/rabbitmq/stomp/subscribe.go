package stomp

import (
	"container/list"
	"errors"
	"math"
	"strings"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
	amqp "trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// A subscription's consumer tag is one of these prefixes, followed by its id header or else by its destination.
const idTag, destinationTag = "T_", "Q_"

// idBytesMax limits the id header, which every MESSAGE repeats.
const idBytesMax = 1024

// subscription is a consumer. After UNSUBSCRIBE, it remains until its deliveries are acknowledged.
type subscription struct {
	*model.Consumer
	conn        *conn
	tag         string
	destination destination
	arguments   amqp.Table
	prefetch    int  // 0 for no limit
	acks        bool // the client acknowledges messages
	cumulative  bool // an acknowledgment also covers earlier messages

	started, stopped bool
	early            []core.Lend // messages that arrived before it had started
	unacked          list.List   // of *delivery, oldest first
}

// consumerTag returns the consumer tag for a SUBSCRIBE or UNSUBSCRIBE frame.
func (r *request) consumerTag() string {
	switch id, hasID := r.Lookup("id"); {
	case strings.HasPrefix(id, tempQueuePrefix):
		r.failf("Invalid id", "%s 'id' may not start with %s\n", r.Command, tempQueuePrefix)
	case len(id) > idBytesMax:
		r.failf("Invalid id", "%s 'id' exceeds the limit of %d bytes\n", r.Command, idBytesMax)
	case hasID:
		return idTag + id
	case r.durable():
		r.failf("Missing Header", "Header 'id' is required for durable subscriptions")
	case r.Get("destination") == "":
		r.failf("Missing destination or id", "UNSUBSCRIBE must include a 'destination' or 'id' header")
	}
	return destinationTag + r.Get("destination")
}

// describeTag returns the header that a tag was made from, for errors.
func describeTag(tag string) string {
	if id, ok := strings.CutPrefix(tag, idTag); ok {
		return "id='" + amqp.Short(id) + "'"
	}
	return "destination='" + amqp.Short(tag[len(destinationTag):]) + "'"
}

func (c *conn) subscribe(r *request) error {
	s := &subscription{conn: c, destination: r.destination(c.settings), tag: r.consumerTag(), prefetch: c.prefetch}
	if s.configure(r); r.err != nil {
		return r.err
	}
	for _, h := range r.Headers {
		if h.Name == "selector" && h.Value != "" {
			return errorf("Invalid header", "Selectors are not supported. Remove the header 'selector' to receive all messages.").closing()
		}
	}
	if c.subscriptions[s.tag] != nil {
		return errorf("Duplicated subscription identifier", "A subscription identified by '%s' already exists.", s.tag).closing()
	}
	c.prefetch = s.prefetch // as in RabbitMQ, later subscriptions inherit it
	return c.withQueue(r, s.destination, func(q model.QueueStatus) error {
		d := s.destination
		done := func(_ *subscription, err error) {
			switch {
			case err == nil:
				c.completeFrame() // the receipt precedes the messages
			case q.Created && d.exchange != "": // the existing queue of a durable subscription is never deleted
				c.channel.DeleteQueue(model.QueueDeletion{Name: q.Name}, func(int64, error) { c.fail(err) })
			default:
				c.fail(err)
			}
		}
		if d.exchange == "" {
			s.start(q.Name, done)
			return nil
		}
		c.channel.Bind(model.Binding{Source: d.exchange, Key: d.key, Destination: q.Name, ToQueue: true}, func(err error) {
			if err != nil {
				done(s, err)
			} else {
				s.start(q.Name, done)
			}
		})
		return nil
	})
}

// configure sets the options in the headers of SUBSCRIBE.
func (s *subscription) configure(r *request) {
	for _, h := range r.Headers {
		switch h.Name {
		case "ack":
			s.acks, s.cumulative = h.Value == "client" || h.Value == "client-individual", h.Value == "client"
			if !s.acks && h.Value != "auto" {
				r.failf("Invalid header", "Header 'ack' must be auto, client or client-individual, not %.40q\n", h.Value)
			}
		case "prefetch-count":
			s.prefetch = int(r.integer(h.Name, h.Value, 0, math.MaxUint16))
		case "x-priority":
			s.arguments = s.arguments.PutInt(h.Name, r.integer(h.Name, h.Value, math.MinInt32, math.MaxInt32))
		case "x-stream-match-unfiltered":
			s.arguments = s.arguments.PutBool(h.Name, r.flag(h.Name, false))
		case "x-stream-filter":
			var values amqp.Array
			for value := range strings.SplitSeq(h.Value, ",") {
				values = values.PutString(value)
			}
			s.arguments = s.arguments.PutArray(h.Name, values)
		case "x-stream-offset":
			if n, ok := strings.CutPrefix(h.Value, "offset="); ok {
				s.arguments = s.arguments.PutInt(h.Name, r.integer(h.Name, n, 0, math.MaxInt64))
			} else if n, ok := strings.CutPrefix(h.Value, "timestamp="); ok {
				s.arguments = s.arguments.PutTime(h.Name, r.integer(h.Name, n, 0, math.MaxInt64/1000))
			} else { // the model validates first, last and next
				s.arguments = s.arguments.PutString(h.Name, h.Value)
			}
		}
	}
}

// start consumes from a queue or stream. It calls done before it delivers the first message.
func (s *subscription) start(queue string, done func(*subscription, error)) {
	c := s.conn
	attached := func(err error) {
		if done(s, err); err == nil && c.channel.Active() && !s.Detached() {
			s.beginDelivery()
		}
	}
	c.channel.FindQueue(queue, acl.Read, func(q *model.Queue, err error) {
		if err == nil {
			err = declare.Consumer(s.arguments, q.Kind, declare.OfQueue(q))
		}
		if err == nil && q.Kind == topology.Stream {
			err = declare.StreamConsumer(q, !s.acks, s.prefetch, 0)
		}
		switch {
		case err != nil:
			done(s, err)
		case q.Kind == topology.Stream:
			c.subscriptions[s.tag], s.Consumer = s, c.channel.Subscribe(q, s.options())
			s.Seek(model.ReadOptionsOf(s.arguments, c.w.Now().Wall), attached)
		default:
			c.subscriptions[s.tag], s.Consumer = s, c.channel.Consume(q, s.options(), attached)
		}
	})
}

func (s *subscription) options() model.ConsumerOptions {
	o := model.ConsumerOptions{NoAck: !s.acks, Arguments: s.arguments, OnMessage: s.receive, OnCancel: s.canceled,
		OnReadable: s.readStream, OnTimeoutChange: func() { s.conn.scheduleAckCheck(s.conn.w.Now().Mono) },
		Attach: core.Attach{Tag: amqp.Short(s.tag), Messages: -1, Renew: true,
			Priority: int32(s.arguments.Int("x-priority", 0))}}
	if s.acks {
		o.Unacknowledged = s.unacknowledged
	}
	if s.acks && s.prefetch > 0 {
		o.Prefetch, o.Attach.Messages = s.prefetch, int32(s.prefetch)
	}
	if s.destination.exchange != "" {
		o.Authorize = s.authorizeBinding
	}
	return o
}

// authorizeBinding checks that the user may still read the exchange and the routing key of the subscription.
func (s *subscription) authorizeBinding() error {
	c, d := s.conn, s.destination
	err := c.Rights().May(acl.Read, auth.Exchange, d.exchange)
	if x := c.Broker().View().Exchange(c.VHost(), d.exchange); err == nil && x != nil {
		err = c.Rights().MayBind(x, d.key)
	}
	return err
}

func (s *subscription) readsStream() bool { return s.Queue.Kind == topology.Stream }

// canceled handles a consumer that the broker has ended, for example because its queue was deleted.
func (s *subscription) canceled(cause error) {
	c := s.conn
	if c.forgetDeliveries(s); c.subscriptions[s.tag] != s || c.stage != connected {
		return
	}
	delete(c.subscriptions, s.tag)
	e := errorf("Server cancelled subscription", "The server has canceled a subscription.\n"+
		"No more messages will be delivered for %q.\n", describeTag(s.tag))
	e.headers, e.cause = []string{"subscription", s.tag[len(idTag):]}, cause
	c.queueReply(reply{err: c.recordError("SUBSCRIBE", e)})
}

func (c *conn) unsubscribe(r *request) error {
	tag := r.consumerTag()
	s := c.subscriptions[tag]
	if s == nil {
		r.failf("No subscription found", "UNSUBSCRIBE must refer to an existing subscription.\n"+
			"Subscription to %q not found.\n", describeTag(tag))
		return r.err
	}
	deletion := model.QueueDeletion{Name: r.subscriptionQueue(s.destination)}
	if r.err != nil {
		return r.err
	}
	if s.destination.kind == toTopic && r.durable() {
		deleted := func(_ int64, err error) {
			if !errors.Is(err, socket.ErrAbandoned) { // an error would discard the frames that follow
				c.fail(err)
			}
		}
		c.then = func() { c.channel.DeleteQueue(deletion, deleted) }
	}
	delete(c.subscriptions, tag)
	if s.unacked.Len() > 0 && !s.readsStream() { // settle detaches it
		s.stopped = true
		s.Stop(int32(s.prefetch))
		return nil
	}
	c.forgetDeliveries(s)
	resume := c.channel.Suspend()
	done := func() { resume(func() {}) }
	if s.acks {
		s.Detach(done)
	} else {
		s.DetachAfterDelivery(nil, done)
	}
	return nil
}
