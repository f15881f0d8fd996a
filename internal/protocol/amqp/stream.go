package amqp

import (
	"encoding/binary"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/amqp/declare"
	"trine/internal/protocol/amqp/message"

	"trine/internal/front/interop/convert"
	"trine/internal/protocol/amqp/topology"
	"trine/internal/protocol/amqp/wire"
)

// readRetry is how long a reader rests that was refused.
const readRetry = 200 * core.Millisecond

// consumeStream takes basic.consume on a stream.
func (ch *channel) consumeStream(m *wire.BasicConsume, q *queue) error {
	if err := declare.StreamConsumer(q, m.NoAck, ch.prefetch, ch.shared); err != nil {
		return err
	}
	c := ch.c
	tag := m.Tag
	if tag == "" {
		tag = generated(c.f.o.Rand, "amq.ctag-")
	}
	cs := &consumer{id: c.f.nextConsumer(), ch: ch, queue: q, tag: tag, prefetch: ch.prefetch,
		timeout: c.f.timeoutOf(q), window: int32(ch.prefetch)}
	ch.consumers[tag] = cs
	ch.order = append(ch.order, cs)
	c.consumers[cs.id] = cs
	c.readers = append(c.readers, cs)
	resume := ch.await(m.ID())
	cs.reader = seekStream(c.f.core.Log(), q, m.Arguments, c.w.Now().Wall, func(err error) {
		resume(func() error {
			if err != nil {
				ch.drop(cs)
				return c.queueTrouble(q, err)
			}
			cs.attached, cs.reader.Busy = true, false
			if !m.NoWait {
				c.send(ch.id, &wire.BasicConsumeOk{Tag: tag})
			}
			c.readOn(cs)
			return nil
		})
	})
	return nil
}

// readAll goes on with all readers that may.
func (c *conn) readAll() {
	for _, cs := range c.readers {
		c.readOn(cs)
	}
}

// readOn delivers what a consumer has read and may have, then reads more.
func (c *conn) readOn(cs *consumer) {
	r := cs.reader
	if !cs.attached || cs.detached || cs.ch.closing || !c.running() {
		return
	}
	n := 0
	for n < len(r.Found) && cs.held < int(cs.window) && c.w.Out().Len() < windowBytes {
		cs.ch.deliverRead(cs, &r.Found[n])
		n++
	}
	clear(r.Found[:n])
	if r.Found = r.Found[n:]; len(r.Found) == 0 {
		r.Found = nil
	}
	if len(r.Found) > 0 || r.Busy || cs.held >= int(cs.window) || c.w.Out().Len() >= windowBytes {
		return
	}
	s := cs.queue.Stream
	r.Read(c.f.core.Log(), s.ID, c.f.hosts(s.Name), func(a core.ReadAnswer) {
		if convert.Weight(a.Batches) <= convert.InlineMax {
			c.readBack(cs, r.Open(a))
			return
		}
		go func() { // ends by itself; the node's loop waits for nobody
			c.f.opening <- struct{}{}
			o := r.Open(a)
			<-c.f.opening
			c.readBack(cs, o)
		}()
	})
}

// hosts says whether this node has a copy of a stream: readers need not go to its leader.
func (f *Front) hosts(stream string) bool {
	s := f.core.Streams().Lookup(stream)
	return s != nil && slices.ContainsFunc(s.Members, func(m core.Member) bool {
		return m.Node == f.view.Here
	})
}

// readBack takes what a read gave.
func (c *conn) readBack(cs *consumer, o streamOpened) {
	c.w.Lock()
	defer c.w.Unlock()
	c.now = c.w.Now().Mono
	err := cs.reader.Take(o)
	if cs.detached || !c.running() {
		return
	}
	switch core.KindOf(err) {
	case core.OK:
		c.readOn(cs)
	case core.NotExist:
		cs.ch.ended(cs)
	default:
		if o.Damaged {
			c.f.core.Streams().ReportUndecodable(cs.queue.Stream.ID, o.Last(), err)
		}
		c.readAt = c.w.Now().Mono + readRetry
		c.w.TickAt(c.readAt)
	}
	c.endTurn()
	c.w.Wake()
}

// deliverRead sends one message of a stream.
func (ch *channel) deliverRead(cs *consumer, f *streamEntry) {
	c := ch.c
	m := &f.Message
	ch.countDelivery(cs, topology.Delivered, len(m.Body), false)
	ch.lastTag++
	ch.handOut(delivery{Tag: ch.lastTag, By: cs, Offset: f.Offset})
	cs.held++
	o := c.w.Out()
	o.B = wire.AppendDeliver(o.B, ch.id, cs.tag, ch.lastTag, false, m.Exchange, m.Key)
	offset := wire.Value{Type: wire.TypeInt64, Raw: binary.BigEndian.AppendUint64(nil, uint64(f.Offset))}
	c.content(ch.id, message.WithHeader(m.Props, "x-stream-offset", offset), m.Body)
	if c.traced() {
		ch.tapOut(*m, cs.queue.Name, false)
	}
}

// unread forgets a reader.
func (c *conn) unread(cs *consumer) {
	cs.reader.Found = nil
	c.readers = slices.DeleteFunc(c.readers, func(o *consumer) bool { return o == cs })
}
