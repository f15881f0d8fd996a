package amqp10

import (
	"bytes"
	"encoding/binary"

	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model"
)

// shareBytesMin is the size from which a part of a message is sent without being copied.
const shareBytesMin = 8 << 10

// payload is an encoded message in parts. Only the first part may be overwritten after it was passed to send.
type payload [3][]byte

func (p *payload) size() int { return len(p[0]) + len(p[1]) + len(p[2]) }

// unfinishedDelivery is a delivery whose remaining frames wait for the client's window.
type unfinishedDelivery struct {
	link *outgoingLink // nil if there is none
	id   uint32
	rest payload

	finished func() // called when the last frame is in the output; may be nil
	counted  int    // as memory.Responses
}

// canSend reports whether the session can start another delivery. A client that has sent close would drop it.
func (s *session) canSend() bool {
	return s.peerWindow > 0 && s.unfinished.link == nil && s.conn.state == opened && s.conn.wire.Out().Len() < model.WindowBytes
}

// sendLoaded sends the message that the connection's encoder has loaded. See send.
func (l *outgoingLink) sendLoaded(d *message.Delivery) *wire.Error {
	c := l.session.conn
	head, value, footer := c.encoder.Parts(c.scratch[:0], d)
	c.encoder.Release()
	if cap(head) <= retainedBytesMax {
		c.scratch = head
	}
	return l.send(payload{head, value, footer})
}

// send starts a delivery, which requires that the session canSend. It returns an error, which must end the session,
// if the client does not accept a message of that size.
func (l *outgoingLink) send(p payload) *wire.Error {
	if size := p.size(); l.messageMax != 0 && uint64(size) > l.messageMax {
		return messageTooLarge(size, l.messageMax)
	}
	s := l.session
	s.unfinished = unfinishedDelivery{link: l, id: uint32(s.deliveries), rest: p}
	s.deliveries++
	l.deliveryCount++
	l.credit = max(l.credit, 1) - 1 // messages that were on their way are still sent after the credit was lowered
	if s.continueDelivery(); s.unfinished.link != nil {
		s.unfinished.rest[0] = bytes.Clone(s.unfinished.rest[0])
	}
	return nil
}

// continueDelivery sends the frames of the unfinished delivery that fit into the client's window.
func (s *session) continueDelivery() {
	d, out := &s.unfinished, s.conn.wire.Out()
	for d.link != nil && s.peerWindow > 0 {
		var tag [4]byte
		binary.BigEndian.PutUint32(tag[:], d.id)
		t := wire.Transfer{Handle: d.link.handle, DeliveryID: wire.Some(d.id), Tag: tag[:], Settled: d.link.settled}
		b, start := wire.BeginFrame(out.B, wire.FrameAMQP, s.channel)
		b = t.Append(b)
		size := d.rest.size()
		if room := s.conn.peerFrameMax - (len(b) - start); size > room {
			t.More, size = true, room
			b = t.Append(b[:start+wire.HeaderSize])
		}
		wire.SetFrameSize(b, start, size)
		out.B = b
		for i := range d.rest {
			n := min(size, len(d.rest[i]))
			if part := d.rest[i][:n]; i > 0 && n >= shareBytesMin {
				socket.ShareBody(s.conn.wire, part)
			} else {
				out.B = append(out.B, part...)
			}
			d.rest[i], size = d.rest[i][n:], size-n
		}
		s.nextOutgoingID++
		s.peerWindow--
		s.transferredAt = s.conn.EventTime()
		if !t.More {
			if d.finished != nil {
				d.finished()
			}
			s.dropUnfinished()
		}
	}
	if d.link != nil && d.counted == 0 {
		d.counted = d.rest.size()
		s.conn.countUnsent(d.counted)
	}
}

func (s *session) dropUnfinished() {
	s.conn.countUnsent(-s.unfinished.counted)
	s.unfinished = unfinishedDelivery{}
}

// sending reports whether a delivery of the link is unfinished. A flow must not overtake it.
func (l *outgoingLink) sending() bool { return l.session.unfinished.link == l }

func (s *session) sendDisposition(d *wire.Disposition) {
	out := s.conn.wire.Out()
	b, start := wire.BeginFrame(out.B, wire.FrameAMQP, s.channel)
	out.B = d.Append(b)
	wire.SetFrameSize(out.B, start, 0)
}
