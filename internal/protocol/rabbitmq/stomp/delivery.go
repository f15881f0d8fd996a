package stomp

import (
	"cmp"
	"container/list"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stomp/wire"
	amqp "trine/internal/protocol/rabbitmq/wire"
)

// delivery is a message that waits for ACK or NACK.
type delivery struct {
	to      *subscription
	element *list.Element // in to.unacked; nil once it is settled
	tag     uint64
	offset  core.Offset
	at      core.Time
}

// beginDelivery delivers what has arrived since the consumer was attached.
func (s *subscription) beginDelivery() {
	s.started = true
	for i := range s.early {
		s.receive(&s.early[i])
	}
	if s.early = nil; s.readsStream() {
		s.readStream()
	}
}

// receive delivers a message from a queue.
func (s *subscription) receive(l *core.Lend) {
	if !s.started {
		s.early = append(s.early, *l)
		return
	}
	if s.acks && s.conn.stage >= leaving { // the client can no longer acknowledge it
		return
	}
	m := message.Of(&l.Record, s.Queue.Name)
	m.Props = s.WithCounters(message.WithModifiedAnnotations(m.Props, l.Annotations), l)
	s.deliver(&m, l.Offset, l.Again)
	s.Delivered(l)
	if !s.acks {
		s.AcceptWhenWritten(l.Offset)
	}
}

// readStream delivers a stream's entries up to the prefetch count, and then reads more.
func (s *subscription) readStream() {
	if !s.started || s.Detached() {
		return
	}
	entries, n := s.Entries(), 0
	for ; n < len(entries) && s.unacked.Len() < s.prefetch && !s.conn.OutputFull(); n++ {
		e := &entries[n]
		m := message.In(e.Batch, &e.Record, s.Queue.Name)
		m.Props = e.WithOffset(m.Props)
		s.deliver(&m, e.Offset, false)
	}
	if s.Advance(n); s.unacked.Len() < s.prefetch {
		s.Read()
	}
}

// A message's ID consists of the consumer tag, the session and the delivery tag, with idSeparator between them.
const idSeparator = "@@"

// shareBytesMin is the size from which a body is sent without being copied.
const shareBytesMin = 8 << 10

// deliver writes a MESSAGE frame.
func (s *subscription) deliver(m *message.Message, offset core.Offset, redelivered bool) {
	c, v, out := s.conn, s.conn.decoder.Version, s.conn.w.Out()
	if c.lastTag++; s.acks {
		d := &delivery{to: s, tag: c.lastTag, offset: offset, at: c.w.Now().Mono}
		if c.unacked[d.tag], d.element = d, s.unacked.PushBack(d); s.Timeout != 0 {
			c.scheduleAckCheck(d.at + s.Timeout)
		}
	}
	b := append(out.B, "MESSAGE\n"...)
	if id, ok := strings.CutPrefix(s.tag, idTag); ok {
		b = wire.AppendHeader(b, v, "subscription", id)
	}
	id := s.tag + idSeparator + c.session + idSeparator + strconv.FormatUint(c.lastTag, 10)
	b = wire.AppendHeader(b, v, "destination", formatDestination(nil, m.Exchange, m.Key))
	b = wire.AppendHeader(b, v, "message-id", id)
	b = wire.AppendHeader(b, v, "redelivered", strconv.FormatBool(redelivered))
	if s.acks && v == wire.V12 {
		b = wire.AppendHeader(b, v, "ack", id)
	}
	if out.B = wire.EndHeaders(appendProperties(b, v, m.Props), len(m.Body)); len(m.Body) < shareBytesMin {
		out.B = append(out.B, m.Body...)
	} else {
		socket.ShareBody(s.conn.w, m.Body)
	}
	out.B = append(out.B, wire.End...)
	out.EndMessage()
}

func (c *conn) forget(d *delivery) {
	delete(c.unacked, d.tag)
	d.to.unacked.Remove(d.element)
	d.element = nil
}

func (s *subscription) oldest() *delivery { return s.unacked.Front().Value.(*delivery) }

// unacknowledged implements model.ConsumerOptions.Unacknowledged.
func (s *subscription) unacknowledged() (offsets []core.Offset) {
	for e := s.unacked.Front(); e != nil; e = e.Next() {
		offsets = append(offsets, e.Value.(*delivery).offset)
	}
	return offsets
}

// forgetDeliveries drops the deliveries of a consumer that has ended.
func (c *conn) forgetDeliveries(s *subscription) {
	for s.unacked.Len() > 0 {
		c.forget(s.oldest())
	}
}

// settlement is an ACK or NACK.
type settlement struct {
	*delivery
	outcome core.Outcome
}

func (c *conn) acknowledge(r *request) error {
	tx := c.transactionOf(r)
	d, err := c.deliveryOf(r.Frame)
	if err = cmp.Or(r.err, err); err != nil {
		return err
	}
	s := settlement{d, core.Accept}
	if r.Command == "NACK" {
		failed := !c.Broker().QuorumOptions(d.to.Queue).NackIsNotFailure
		s.outcome = model.NackOutcome(r.flag("requeue", c.settings.NackRequeue), failed)
	}
	if tx != nil {
		tx.settlements = append(tx.settlements, s)
		return c.charge(tx, entryOverhead)
	}
	c.settle(s)
	return nil
}

// deliveryOf returns the delivery that an ACK or NACK refers to.
func (c *conn) deliveryOf(f *wire.Frame) (*delivery, error) {
	header := "message-id"
	if c.decoder.Version == wire.V12 {
		header = "id"
	}
	id, ok := f.Lookup(header)
	if !ok {
		return nil, errorf("Missing header", "%q must include the %q header\n", f.Command, header)
	}
	// The session distinguishes a message of an earlier connection, which had the same delivery tags.
	consumerTag, number, _ := strings.Cut(id, idSeparator+c.session+idSeparator)
	tag, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return nil, errorf("Invalid header", "%q must include a valid %q header\n", f.Command, header)
	}
	if d := c.unacked[tag]; d != nil && d.to.tag == consumerTag {
		return d, nil
	}
	if c.subscriptions[consumerTag] == nil {
		return nil, errorf("Subscription not found", "Message with id %q has no subscription", amqp.Short(id))
	}
	return nil, amqp.Errorf(amqp.PreconditionFailed, "unknown delivery tag %d", tag)
}

// settle applies settlements, except to deliveries that have ended while a transaction was open.
func (c *conn) settle(settlements ...settlement) {
	for _, x := range settlements {
		s := x.to
		for d := x.delivery; x.element != nil; {
			if s.cumulative {
				d = s.oldest()
			}
			if c.forget(d); !s.readsStream() {
				s.Settle(d.offset, x.outcome)
			}
		}
		if s.readsStream() {
			s.readStream()
		} else if s.stopped && s.unacked.Len() == 0 {
			s.Detach(nil)
		}
	}
	c.replyAfterSettlements(reply{})
}

func (c *conn) scheduleAckCheck(at core.Time) {
	if c.ackCheckAt == 0 || at < c.ackCheckAt {
		c.ackCheckAt = max(at, 1)
		c.w.TickAt(c.ackCheckAt)
	}
}

// ackCheckGap is the shortest time between two checks, each of which visits every delivery.
const ackCheckGap = 100 * core.Millisecond

// checkAckTimeouts closes the connection if a delivery has timed out. It returns when to call it again, or 0.
func (c *conn) checkAckTimeouts(now core.Time) core.Time {
	if c.ackCheckAt == 0 || now < c.ackCheckAt {
		return c.ackCheckAt
	}
	c.ackCheckAt = 0
	for _, d := range c.unacked {
		switch timeout := d.to.Timeout; {
		case timeout == 0:
		case d.at+timeout > now:
			c.ackCheckAt = model.Earlier(c.ackCheckAt, max(d.at+timeout, now+ackCheckGap))
		default:
			e := model.AckTimeoutError(1, timeout)
			c.recordError("ACK", e)
			c.ForceClose(e)
			return 0
		}
	}
	return c.ackCheckAt
}
