package amqp091

import (
	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/wire"
)

// A frame can span several reads. Its beginning usually waits in conn.in, but that would copy a large body twice.
// A large body frame is therefore processed as if the client had sent a smaller frame in each read. Its last byte
// becomes a frame of its own in conn.in, so that no message is complete before the end marker has been checked.

// splitBytesMin is the payload size from which an incomplete body frame is split.
const splitBytesMin = 8 << 10

// input processes the bytes of one read.
func (c *conn) input(now core.Now, b []byte) error {
	if c.splitLeft > 0 {
		b = c.continueSplit(now, b)
	}
	for len(b) > 0 {
		next := b
		if len(c.in) == 0 {
			b = nil
		} else {
			n := min(len(b), c.missing())
			c.in = append(c.in, b[:n]...)
			next, b = c.in, b[n:]
		}
		rest, err := c.frames(now, next)
		if err != nil {
			return err
		}
		if c.canSplit(rest) {
			c.beginSplit(now, rest)
			b = c.continueSplit(now, b)
		} else {
			c.keep(rest)
		}
	}
	return nil
}

// missing returns the number of bytes that complete the header or the frame in c.in.
func (c *conn) missing() int {
	switch {
	case c.stage == awaitsHeader:
		return wire.ProtocolHeaderSize - len(c.in)
	case len(c.in) < wire.FrameHeadSize:
		return wire.FrameHeadSize - len(c.in)
	}
	_, size := wire.PeekFrame(c.in)
	return size + wire.FrameOverhead - len(c.in)
}

// keep stores the beginning of an incomplete frame.
func (c *conn) keep(rest []byte) {
	if len(rest) == 0 && cap(c.in) > frameMaxFirst {
		c.in = nil
	}
	c.in = append(c.in[:0], rest...)
}

// canSplit reports whether rest begins a large body frame that its channel expects.
func (c *conn) canSplit(rest []byte) bool {
	if len(rest) < wire.FrameHeadSize || c.stage != running {
		return false
	}
	f, size := wire.PeekFrame(rest)
	if f.Type != wire.FrameBody || size < splitBytesMin {
		return false
	}
	ch := c.channels[f.Channel]
	return ch != nil && size <= ch.content.lacks()
}

// beginSplit processes the beginning of a body frame. rest may be c.in.
func (c *conn) beginSplit(now core.Now, rest []byte) {
	f, size := wire.PeekFrame(rest)
	c.splitLeft = size - 1
	c.in = wire.AppendBodyHead(c.in[:0], f.Channel, 1)
	last := c.continueSplit(now, rest[wire.FrameHeadSize:])
	c.in = append(c.in, last...)
}

// continueSplit processes the bytes of b that precede the last one of the split frame, and returns the others.
func (c *conn) continueSplit(now core.Now, b []byte) []byte {
	n := min(len(b), c.splitLeft)
	c.splitLeft -= n
	if n > 0 && c.stage != over {
		f, _ := wire.PeekFrame(c.in)
		f.Payload = b[:n]
		if err := c.frame(now, f); err != nil {
			c.broken(model.AsReply(err))
		}
	}
	return b[n:]
}
