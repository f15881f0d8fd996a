package amqp10

import (
	"strconv"

	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/amqp10/filter"
	"trine/internal/protocol/rabbitmq/amqp10/management"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
)

// source provides the messages of an outgoing link.
type source interface {
	// serve sends what the link's credit allows, and answers a request to drain or echo. If the session cannot take
	// more, it schedules the link.
	serve()
	// stop requeues the messages that were not sent.
	stop()
	detach(done func())
}

// outgoingLink is a link on which the client receives.
type outgoingLink struct {
	endpoint
	source     source
	queue      *model.Queue // nil for the management node
	filter     encoding.Value
	settled    bool // deliveries are sent settled
	messageMax uint64
	scheduled  bool

	drain, echo bool // the client waits for a flow
	requested   bool // it has asked for one since the source last looked
	flowed      bool // it has sent a flow
}

// releasedOutcome is the default outcome of every source.
var releasedOutcome, _, _ = encoding.Cut((&wire.State{Kind: encoding.Released}).Append(nil))

func (l *outgoingLink) attach() {
	t := l.request.Source
	l.settled, l.messageMax = l.request.SenderSettleMode == wire.Settled, l.request.MaxMessageSize
	if t == nil {
		l.fail(wire.Errorf(wire.InvalidField, "Attach refused: a receiver must have a source"))
		return
	}
	declared := func(q *model.Queue) { l.attachQueue(q.Name) }
	switch a, valid := parseAddress(t.Address); {
	case string(t.Address) == management.Address:
		l.attachManagement()
	case t.Dynamic:
		l.declareDynamic(t, func(q *model.Queue) {
			if q.Reply {
				l.startSource(q)
			} else {
				declared(q)
			}
		})
	case !valid || hasPrefix(t.Address, exchangesPrefix) || a.kind == exchangeOnly && len(a.exchange) == 0:
		l.fail(invalidSource(t.Address))
	case a.kind == existingQueue:
		l.attachQueue(string(a.key))
	case a.kind == declaredQueue:
		l.declareQueue(string(a.key), t, declared)
	default:
		l.subscribe(a, t, declared)
	}
}

func (l *outgoingLink) attachQueue(name string) {
	l.session.ch.FindQueue(name, acl.Read, func(q *model.Queue, err error) {
		if !l.failed(err) {
			l.startSource(q)
		}
	})
}

func (l *outgoingLink) startSource(q *model.Queue) {
	l.queue = q
	filters := filter.Parse(encoding.AppendValue(nil, l.request.Source.Filter))
	switch {
	case filters.Unapplied != nil:
		l.fail(wire.Errorf(wire.NotImplemented, "Attach refused: %v", filters.Unapplied))
	case q.Kind == topology.Stream:
		l.attachStream(filters)
	case filters.Expression != nil:
		l.fail(notImplemented("Attach refused: only streams can filter messages"))
	case l.request.Source.DistributionMode == "copy":
		l.attachBrowser()
	default:
		l.attachConsumer(filters)
	}
}

// tag returns the link's consumer tag in listings.
func (l *outgoingLink) tag() string { return strconv.FormatUint(uint64(l.handle), 10) }

// accept completes the attachment to a queue or stream.
func (l *outgoingLink) accept(distributionMode string, capabilities []string) {
	reply := l.reply()
	t := reply.Source
	t.DistributionMode, t.Filter, t.Capabilities = distributionMode, l.filter, nil
	if !l.queue.Reply {
		if t.DefaultOutcome = releasedOutcome; len(t.Outcomes) == 0 {
			t.Outcomes = supportedOutcomes
		}
	}
	reply.OfferedCapabilities = capabilities
	l.sendReply(reply)
}

func (l *outgoingLink) sendReply(reply *wire.Attach) {
	if reply.SenderSettleMode = wire.Unsettled; l.settled {
		reply.SenderSettleMode = wire.Settled
	}
	reply.MaxMessageSize = l.messageMax
	l.address, l.request = reply.Source.Address, nil
	l.session.send(reply)
}

func (l *outgoingLink) onFlow(f wire.Flow) {
	if f.LinkCredit.Set {
		l.credit = remaining(f.LinkCredit.Value, f.DeliveryCount.Value, l.deliveryCount)
	}
	l.drain, l.echo, l.flowed = f.Drain, l.echo || f.Echo, true
	l.requested = l.requested || f.Drain || f.Echo
	l.schedule()
}

// answer sends the flow that the client waits for, if any. Call it when nothing more can be delivered.
func (l *outgoingLink) answer(available int64, properties encoding.Value) {
	if !l.drain && !l.echo && properties.IsNull() {
		return
	}
	if l.drain {
		l.deliveryCount, l.credit = l.deliveryCount+l.credit, 0
	}
	l.session.sendFlow(wire.Flow{Handle: wire.Some(l.handle), DeliveryCount: wire.Some(l.deliveryCount),
		LinkCredit: wire.Some(l.credit), Available: wire.Some(uint32(min(max(available, 0), 1<<32-1))), Drain: l.drain,
		Properties: properties})
	l.drain, l.echo, l.requested = false, false, false
}

// schedule arranges for the source to be served after the next read or write of the socket.
func (l *outgoingLink) schedule() {
	if c := l.session.conn; !l.scheduled {
		l.scheduled, c.scheduled = true, append(c.scheduled, l)
	}
}

// serveScheduled serves each scheduled link once. The first one goes last next time, so that links take turns when
// the window is small.
func (c *conn) serveScheduled() {
	n := len(c.scheduled)
	for i := range n {
		l := c.scheduled[i]
		if l.scheduled = false; !l.stopped {
			l.source.serve()
		}
	}
	again := c.scheduled[n:]
	if len(again) > 1 && again[0] == c.scheduled[0] {
		again = append(again[1:], again[0])
	}
	kept := copy(c.scheduled, again)
	clear(c.scheduled[kept:])
	c.scheduled = c.scheduled[:kept]
}

func (l *outgoingLink) stop() {
	s := l.session
	l.endpoint.stop()
	if s.unfinished.link == l {
		s.dropUnfinished()
	}
	s.unsettled.removeLink(l)
	if l.source != nil {
		l.source.stop()
	}
}

func (l *outgoingLink) detach(done func()) {
	if l.source == nil {
		done()
		return
	}
	l.source.detach(done)
}
