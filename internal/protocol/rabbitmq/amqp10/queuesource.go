package amqp10

import (
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/amqp10/filter"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
)

// queueCreditMax limits the credit that a link passes on to its queue at a time.
const queueCreditMax = 2048

// queueSource consumes a classic or quorum queue. It passes the link's credit on to the queue.
//
// To drain, to echo and to lower the credit, it starts a round: the queue sends what it has within the credit, drops
// the rest of that credit, and reports the number of ready messages. No credit is granted during a round.
type queueSource struct {
	link     *outgoingLink
	consumer *model.Consumer
	held     []core.Lend // received from the queue, and waiting for the session's window or the socket

	granted  int32 // credit that the queue has, including its messages in flight; negative after lowering
	inRound  bool
	progress bool  // a message has arrived during the round
	finished bool  // a round has finished, and the client has not been answered
	ready    int64 // messages in the queue after the last round

	active, activeChanged bool
	reported              bool // a flow has reported whether the link is active
	reportedInactive      bool // the client knows that it is not the single active consumer

	abandoned []core.Offset // of a quorum queue's unsettled deliveries when the link stopped, in the order of delivery

	timeout  core.Time // from the link's properties, or 0 for the queue's
	timedOut int       // deliveries that were requeued after a timeout, and that the client has not settled
}

func (l *outgoingLink) attachConsumer(filters filter.Set) {
	q := &queueSource{link: l}
	attach := core.Attach{Tag: l.tag()}
	properties := l.request.Properties
	if v, _ := properties.Get("rabbitmq:priority"); v.Type() == encoding.TypeInt {
		priority, _ := v.Int()
		attach.Priority = int32(priority)
	}
	if v, _ := properties.Get("rabbitmq:consumer-timeout"); v.Type() == encoding.TypeUint {
		ms, _ := v.Int()
		q.timeout = core.Time(ms) * core.Millisecond
	}
	// Only streams apply offsets and filter values, but RabbitMQ confirms them for queues, and its Java client fails otherwise.
	l.filter, _, _ = encoding.Cut(filters.Effective)
	c := l.session.conn
	l.source = q
	options := model.ConsumerOptions{
		Attach: attach, NoAck: l.settled, OnMessage: q.onMessage, OnDrained: q.onDrained,
		OnCancel:        func(err error) { l.fail(cancelError(err)) },
		OnTimeoutChange: func() { c.checkTimeoutsAt(c.wire.Now().Mono) },
		Describe:        func(info *model.ConsumerInfo) { info.TimeoutMs = int64(q.deliveryTimeout() / core.Millisecond) },
	}
	if l.queue.Kind == topology.Quorum {
		options.OnActive, options.DeliveryOrder = q.onActive, q.deliveryOrder
	}
	q.consumer = l.session.ch.Consume(l.queue, options, func(err error) {
		if !l.failed(err) {
			l.accept("move", nil)
			q.reportActive()
		}
	})
}

func (q *queueSource) onMessage(m *core.Lend) {
	l := q.link
	if q.granted > 0 || q.inRound { // a new leader may exceed a credit that was lowered
		q.granted--
	}
	q.progress = true
	switch {
	case l.stopped:
		q.consumer.Settle(m.Offset, core.Unsent)
	case len(q.held) > 0 || !l.session.canSend():
		q.held = append(q.held, *m)
		l.session.conn.hold(m)
		l.schedule()
	default:
		if q.deliver(m); !l.stopped && !l.scheduled {
			q.serve()
		}
	}
}

func (q *queueSource) deliver(m *core.Lend) {
	l, s := q.link, q.link.session
	d := message.Delivery{Redelivered: m.Again, DeliveryCount: uint32(m.Returned), Annotations: m.Annotations}
	if l.queue.Kind == topology.Quorum {
		d.AcquiredCount = uint32(m.Acquired())
	}
	s.conn.encoder.Load(&m.Record, l.queue.Name)
	if err := l.sendLoaded(&d); err != nil {
		q.consumer.Settle(m.Offset, core.Unsent)
		s.fail(err)
		return
	}
	q.consumer.Delivered(m)
	if l.settled {
		if offset := m.Offset; l.sending() {
			s.unfinished.finished = func() { q.consumer.AcceptWhenWritten(offset) }
		} else {
			q.consumer.AcceptWhenWritten(offset)
		}
		return
	}
	now := s.conn.EventTime()
	s.unsettled.add(unsettled{number: s.deliveries - 1, source: q, offset: m.Offset, sentAt: now, annotations: m.Annotations})
	if timeout := q.deliveryTimeout(); timeout != 0 {
		s.conn.checkTimeoutsAt(now + timeout)
	}
}

func (q *queueSource) onDrained(ready int64) {
	l := q.link
	q.inRound, q.granted, q.ready = false, min(q.granted, 0), ready
	if l.drain && ready > 0 && q.progress && q.wanted() > 0 { // the round has ended at the limit of bytes or messages
		l.requested = true
	}
	q.finished = !l.requested
	q.serve()
}

func (q *queueSource) onActive(active bool) {
	l := q.link
	if active && q.reportedInactive && !l.stopped && len(q.held) == 0 && !l.sending() {
		// A round would put this flow behind the first deliveries, for which the client may have to prepare.
		q.active, q.activeChanged, q.reportedInactive = true, false, false
		l.session.sendFlow(wire.Flow{Handle: wire.Some(l.handle), DeliveryCount: wire.Some(l.deliveryCount),
			LinkCredit: wire.Some(l.credit), Properties: wire.Fields("rabbitmq:active", true)})
		return
	}
	q.active, q.activeChanged = active, true
	q.reportActive()
}

// reportActive sends a change of activity. As in RabbitMQ, it waits for the client's first flow, unless the link is
// or was the single active consumer.
func (q *queueSource) reportActive() {
	l := q.link
	if q.activeChanged && l.request == nil && (l.flowed || q.reported || q.active && l.queue.Stream.Queue.SingleActive) {
		q.serve()
	}
}

// wanted returns the credit that the queue should have.
func (q *queueSource) wanted() int32 {
	return int32(min(max(int64(q.link.credit)-int64(len(q.held)), 0), queueCreditMax))
}

func (q *queueSource) serve() {
	l := q.link
	for len(q.held) > 0 && l.session.canSend() {
		m := q.held[0]
		q.held[0] = core.Lend{}
		if q.held = q.held[1:]; len(q.held) == 0 {
			q.held = nil
		}
		l.session.conn.unhold(&m)
		q.deliver(&m)
	}
	if l.stopped {
		return
	}
	if len(q.held) > 0 || l.sending() {
		l.schedule()
	} else {
		q.report()
	}
	if !q.inRound {
		l.requested = l.requested || q.activeChanged && !q.finished // that flow also reports the ready messages
		q.updateCredit()
	}
}

// report sends the flows that are due after the deliveries so far.
func (q *queueSource) report() {
	l := q.link
	if l.requested || !q.finished {
		return
	}
	var properties encoding.Value
	if q.activeChanged {
		properties, q.reportedInactive = wire.Fields("rabbitmq:active", q.active), !q.active
		q.reported = true
	}
	q.finished, q.activeChanged = false, false
	available := q.ready
	if l.queue.Kind == topology.Quorum && l.queue.Stream.Queue.SingleActive && !q.active {
		available = 0
	}
	l.answer(available, properties)
}

// updateCredit starts a round or grants credit, if either is needed. The queue gets no more while the link is blocked.
func (q *queueSource) updateCredit() {
	l, want := q.link, q.wanted()
	blocked := len(q.held) > 0 || !l.session.canSend() || l.session.conn.OutputFull()
	switch {
	case want < q.granted || l.requested && (!blocked || want == 0):
		q.startRound(want, !blocked)
	case blocked && l.requested && !l.drain:
		q.startRound(0, false)
	case blocked && (l.requested || want > q.granted):
		l.schedule()
	case want > q.granted && q.granted <= queueCreditMax/2:
		q.consumer.AddCredit(want-q.granted, false)
		q.granted = want
	}
}

// startRound sets the queue's credit, and asks it to drain. With refill, the round starts with a full window of bytes.
func (q *queueSource) startRound(credit int32, refill bool) {
	q.consumer.Drain(credit-q.granted, refill)
	q.granted, q.inRound, q.finished, q.link.requested = credit, true, false, false
	q.progress = !refill // without a full window, an empty round does not show that the queue has nothing to send
}

// releaseHeld requeues the messages that were not sent.
func (q *queueSource) releaseHeld() {
	for i := range q.held {
		q.link.session.conn.unhold(&q.held[i])
		q.consumer.Skipped(&q.held[i])
		q.consumer.Settle(q.held[i].Offset, core.Unsent)
	}
	q.held = nil
}

func (q *queueSource) stop() { q.releaseHeld() }

// detach requeues the unsettled messages. As in RabbitMQ, only a classic queue counts that as a failed delivery.
func (q *queueSource) detach(done func()) {
	if q.link.queue.Kind == topology.Classic {
		q.consumer.Detach(done)
		return
	}
	if offsets := q.deliveryOrder(); offsets != nil && !q.consumer.Detached() {
		q.consumer.AddCredit(-queueCreditMax, false) // the queue must not send them to this link again
		for _, offset := range offsets {
			q.consumer.Settle(offset, core.Requeue)
		}
	}
	q.consumer.DetachGracefully(done)
}

// deliveryOrder implements model.ConsumerOptions.DeliveryOrder.
func (q *queueSource) deliveryOrder() []core.Offset {
	if slices.IsSorted(q.abandoned) {
		return nil
	}
	return q.abandoned
}

const (
	// A connection that holds more than heldBytesMax for heldTimeout without sending any of it gives those messages
	// back, because its client has stopped reading or keeps its windows closed.
	heldBytesMax = 8 << 20
	heldTimeout  = 2 * core.Second
)

// heldMessages counts the messages that queues have sent to a connection, but that the client cannot take yet.
type heldMessages struct {
	bytes int
	due   core.Time // when they are given back, or 0
}

func heldSize(m *core.Lend) int {
	size := len(m.Record.Value) + core.EntryOverhead
	for i := range m.Record.Headers {
		size += len(m.Record.Headers[i].Value)
	}
	return size
}

func (c *conn) hold(m *core.Lend) {
	c.countUnsent(heldSize(m))
	if c.held.bytes += heldSize(m); c.held.bytes > heldBytesMax && c.held.due == 0 {
		c.held.due = c.EventTime() + heldTimeout
		c.wire.TickAt(c.held.due)
	}
}

func (c *conn) unhold(m *core.Lend) {
	c.countUnsent(-heldSize(m))
	if c.held.bytes -= heldSize(m); c.held.bytes <= heldBytesMax {
		c.held.due = 0
	} else {
		c.held.due = c.EventTime() + heldTimeout
	}
}

// checkHeldMessages requeues the held messages if that is due. It returns when to call it again, or 0.
func (c *conn) checkHeldMessages(now core.Time) core.Time {
	if c.held.due == 0 || now < c.held.due {
		return c.held.due
	}
	for _, l := range c.scheduled {
		if q, ok := l.source.(*queueSource); ok && len(q.held) > 0 && !q.inRound {
			q.startRound(0, true) // the queue has charged bytes for these messages
			l.requested = l.drain || l.echo
			q.releaseHeld()
		}
	}
	if c.held.due != 0 {
		c.held.due = now + heldTimeout
	}
	return c.held.due
}
