package amqp10

import (
	"errors"
	"slices"

	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/amqp10/filter"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
	amqpwire "trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// publisherCredit is the number of messages that a publisher may send ahead, as in RabbitMQ.
const publisherCredit = 170

// publisher is the target of a link to an exchange, to a queue or to the anonymous relay.
type publisher struct {
	link    *incomingLink
	model   *model.Publisher
	address address
	to      address // of the current message on the anonymous relay
}

func (l *incomingLink) attachPublisher() {
	t, ch := l.request.Target, l.session.ch
	toQueue := func(q *model.Queue, err error) {
		if !l.failed(err) {
			l.startPublisher(address{kind: existingQueue, key: []byte(q.Name)}, q)
		}
	}
	toDeclared := func(q *model.Queue) { ch.FindTargetQueue(q.Name, toQueue) }
	switch a, valid := parseAddress(t.Address); {
	case t.Dynamic:
		l.declareDynamic(t, toDeclared)
	case t.Address == nil:
		l.startPublisher(address{kind: anonymousRelay}, nil)
	case !valid:
		l.fail(invalidTarget(t.Address))
	case a.kind == declaredQueue:
		l.declareQueue(string(a.key), t, toDeclared)
	case a.kind == existingQueue:
		ch.FindTargetQueue(string(a.key), toQueue)
	default:
		ch.FindTargetExchange(string(a.exchange), func(_ *model.Exchange, err error) {
			if !l.failed(err) {
				l.startPublisher(a, nil)
			}
		})
	}
}

// startPublisher completes the attachment. The queue q is nil unless the address refers to one.
func (l *incomingLink) startPublisher(a address, q *model.Queue) {
	p := &publisher{link: l, address: a}
	p.model = l.session.ch.NewPublisher(model.PublisherOptions{Queue: q, OnOutcomes: p.onOutcomes, OnError: p.onError,
		Authorize: p.authorize, OnCancel: func(err error) { l.fail(cancelError(err)) }})
	reply := l.reply()
	if q != nil && q.Kind == topology.Stream {
		reply.OfferedCapabilities = filter.Capabilities()
	}
	l.accept(reply, p, publisherCredit)
}

// authorize repeats the permission check of the attachment.
func (p *publisher) authorize() error {
	if p.address.kind == anonymousRelay {
		return nil
	}
	return p.link.session.conn.Rights().May(acl.Write, auth.Exchange, string(p.address.exchange))
}

func (p *publisher) pending() int { return p.model.Unconfirmed() }

func (p *publisher) close() { p.model.Close() }

func (p *publisher) receive(d delivery, payload []byte) {
	s, c := p.link.session, p.link.session.conn
	in, m := &c.incoming, &c.publish
	if err := in.Parse(payload); errors.Is(err, message.ErrInvalidCC) {
		p.refuse(d, wire.Errorf(wire.InvalidField, "%v", err))
		return
	} else if err != nil {
		p.link.fail(wire.Errorf(wire.DecodeError, "failed to parse message: %v", err))
		return
	}
	exchange, key, refusal := p.destination(in)
	if refusal != nil {
		p.refuse(d, refusal)
		return
	}
	if user, set := in.Sections.Property(encoding.UserID).Bytes(); set {
		if err := c.Auth.CheckUserID(user); err != nil {
			p.link.fail(wire.Errorf(wire.UnauthorizedAccess, "%s", model.AsReply(err).Text))
			return
		}
	}
	in.Owned = d.owned
	*m = model.Message{Exchange: exchange, Key: key, ExtraKeys: in.CC, Tag: uint64(d.id), Now: c.now,
		Synced: s.synced,
		Record: c.Slab.Record10(c.now.Wall, exchange, key, in)}
	if !d.settled {
		m.Mode, m.Mandatory = model.Confirmed, true
	}
	if p.model.Publish(m); s.ch.Synchronizing() {
		s.syncedBytes = len(s.backlog)
	}
	if len(payload) > retainedBytesMax {
		*in, *m = message.Incoming{}, model.Message{} // an idle connection must not keep a large message alive
	}
}

// destination returns the exchange and the routing key of a message.
func (p *publisher) destination(in *message.Incoming) (exchange, key []byte, err *wire.Error) {
	exchange, key = p.address.exchange, p.address.key
	switch p.address.kind {
	case exchangeOnly:
		key, _ = in.Sections.Property(encoding.Subject).Text()
	case anonymousRelay:
		to, set := in.Sections.Property(encoding.To).Text()
		if !set {
			return nil, nil, wire.Errorf(wire.PreconditionFailed, "anonymous terminus requires 'to' address to be set")
		}
		if !p.to.parseV2(to) {
			return nil, nil, wire.Errorf(wire.PreconditionFailed, "bad 'to' address string: %s", to)
		}
		exchange, key = p.to.exchange, p.to.key
	}
	if isLongKey(key) || slices.ContainsFunc(in.CC, isLongKey) {
		return nil, nil, wire.Errorf(wire.InvalidField, "routing key is longer than %d bytes", amqpwire.ShortMax)
	}
	return exchange, key, nil
}

func isLongKey(key []byte) bool { return len(key) > amqpwire.ShortMax }

// onError handles an error that prevented the routing of the current message. No other message has arrived since,
// because the session is busy while a message waits to be routed.
func (p *publisher) onError(_ uint64, err error) {
	l := p.link
	l.session.syncedBytes = 0 // the synchronization may have failed
	switch reason := convertError(err); {
	case reason.Condition == wire.UnauthorizedAccess:
		l.fail(err)
	case reason.Condition == wire.InternalError && !l.current.settled: // the cluster is unavailable, so the link stays
		l.settle(l.current.id, l.current.id, wire.State{Kind: encoding.Rejected, Error: reason})
	default:
		p.refuse(l.current, reason)
	}
}

// refuse handles a message that has no valid destination. Only the anonymous relay can continue with other messages,
// and only if it can report the error in an outcome.
func (p *publisher) refuse(d delivery, err *wire.Error) {
	switch l, anonymous := p.link, p.address.kind == anonymousRelay; {
	case anonymous && !d.settled:
		l.settle(d.id, d.id, wire.State{Kind: encoding.Rejected, Error: err})
	case anonymous:
		err.Info = wire.Fields("delivery-tag", l.tag)
		l.fail(err)
	default:
		if !d.settled {
			l.settle(d.id, d.id, wire.State{Kind: encoding.Released})
		}
		l.fail(err)
	}
}

// onOutcomes sends one disposition for each run of consecutive deliveries that have the same outcome.
func (p *publisher) onOutcomes(outcomes []model.Outcome) {
	for len(outcomes) > 0 {
		first, n := &outcomes[0], 1
		for n < len(outcomes) && outcomes[n].Tag == first.Tag+uint64(n) && outcomes[n].Status == first.Status &&
			outcomes[n].Queue == first.Queue {
			n++
		}
		p.link.settle(uint32(first.Tag), uint32(outcomes[n-1].Tag), stateOf(first))
		outcomes = outcomes[n:]
	}
	p.link.grantCredit()
}

func stateOf(o *model.Outcome) wire.State {
	var err *wire.Error
	switch {
	case o.Status == model.Accepted:
		return wire.State{Kind: encoding.Accepted}
	case o.Status == model.Unroutable:
		return wire.State{Kind: encoding.Released}
	case o.Queue == nil:
		err = wire.Errorf(wire.PreconditionFailed, "a queue is unavailable")
		err.Info = wire.Fields("reason", encoding.Symbol("unavailable"))
	case o.Status == model.QueueFull:
		err = wire.Errorf(wire.ResourceLimitExceeded, "queue '%s' exceeded maximum length", o.Queue.Name)
		err.Info = wire.Fields("queue", o.Queue.Name, "reason", encoding.Symbol("maxlen"))
	default:
		err = wire.Errorf(wire.PreconditionFailed, "queue '%s' is unavailable", o.Queue.Name)
		err.Info = wire.Fields("queue", o.Queue.Name, "reason", encoding.Symbol("unavailable"))
	}
	return wire.State{Kind: encoding.Rejected, Error: err}
}
