package client

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"trine/internal/protocol/rabbitmq/wire"
)

// ErrUnroutable is the cause of a channel's end if the server has returned a mandatory message.
var ErrUnroutable = errors.New("no queue received the message")

const (
	readBufferSize = 32 << 10

	// MessageSizeMax is the size of the largest message body that a connection accepts.
	MessageSizeMax = 128 << 20
)

// heartbeatReader reads from the socket, and fails if the server is silent for two heartbeat intervals.
type heartbeatReader struct{ c *Conn }

func (r heartbeatReader) Read(b []byte) (int, error) {
	if r.c.heartbeat > 0 {
		_ = r.c.socket.SetReadDeadline(time.Now().Add(2 * r.c.heartbeat)) // Read reports a closed socket
	}
	return r.c.socket.Read(b)
}

// readFrame returns the next frame. Its payload is valid until the next call.
func (c *Conn) readFrame() (wire.Frame, error) {
	head, err := c.in.Peek(wire.FrameOverhead - 1)
	if err != nil {
		return wire.Frame{}, socketError(err)
	}
	payloadSize := binary.BigEndian.Uint32(head[3:])
	if payloadSize > uint32(c.frameMax) {
		return wire.Frame{}, errMalformed
	}
	size := int(payloadSize) + wire.FrameOverhead
	c.frame = slices.Grow(c.frame[:0], size)[:size]
	if _, err := io.ReadFull(c.in, c.frame); err != nil {
		return wire.Frame{}, socketError(err)
	}
	f, _, err := wire.Cut(c.frame, c.frameMax)
	if err != nil || f.Check() != nil {
		return wire.Frame{}, errMalformed
	}
	return f, nil
}

func (c *Conn) readLoop() {
	for {
		f, err := c.readFrame()
		if err == nil {
			err = c.dispatch(f)
		}
		if err != nil {
			c.fail(err)
			return
		}
	}
}

func (c *Conn) dispatch(f wire.Frame) error {
	if f.Type == wire.FrameHeartbeat {
		return nil
	}
	if f.Channel == 0 {
		return c.connectionMethod(f)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	ch := c.channels[f.Channel]
	switch {
	case ch == nil:
		return nil
	case f.Type == wire.FrameMethod:
		m, err := wire.ParseMethod(slices.Clone(f.Payload))
		if err != nil {
			return errMalformed
		}
		return ch.receiveMethod(m)
	case ch.err != nil || c.closing:
		return nil // the server requeues what was not acknowledged
	case ch.incoming == nil:
		return errMalformed
	case f.Type == wire.FrameHeader:
		return ch.receiveHeader(f.Payload)
	}
	return ch.receiveContent(f.Payload)
}

func (c *Conn) connectionMethod(f wire.Frame) error {
	m, err := wire.ParseMethod(f.Payload)
	if err != nil || f.Type != wire.FrameMethod {
		return errMalformed
	}
	switch m := m.(type) {
	case *wire.ConnectionBlocked:
		c.blocked.Store(true)
	case *wire.ConnectionUnblocked:
		c.blocked.Store(false)
	case *wire.ConnectionCloseOk:
		return ErrClosed
	case *wire.ConnectionClose:
		c.mu.Lock()
		c.queue(0, &wire.ConnectionCloseOk{})
		c.closing = true
		c.mu.Unlock()
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		_ = c.Flush(ctx) // the connection ends either way
		return replyError(m.Code, m.Text)
	}
	return nil
}

// receiveMethod handles a method from the server. Like the other receive functions, it runs with Conn.mu held.
func (ch *Channel) receiveMethod(m wire.Method) error {
	switch m := m.(type) {
	case *wire.ChannelClose:
		ch.Conn.queue(ch.id, &wire.ChannelCloseOk{})
		if !ch.closeSent { // otherwise the number is in use until the server's close-ok
			delete(ch.Conn.channels, ch.id)
		}
		ch.end(replyError(m.Code, m.Text))
	case *wire.ChannelCloseOk:
		delete(ch.Conn.channels, ch.id)
		ch.end(ErrClosed)
	case *wire.BasicDeliver:
		if ch.err != nil || ch.Conn.closing {
			return nil
		}
		if ch.incoming != nil {
			return errMalformed
		}
		ch.missing = -1
		ch.incoming = &Message{Exchange: string(m.Exchange), RoutingKey: string(m.RoutingKey),
			Redelivered: m.Redelivered, Tag: m.DeliveryTag}
	case *wire.BasicAck:
		ch.addConfirm(Confirm{Tag: m.DeliveryTag, Multiple: m.Multiple})
	case *wire.BasicNack:
		ch.addConfirm(Confirm{Tag: m.DeliveryTag, Multiple: m.Multiple, Nack: true})
	case *wire.BasicReturn: // the confirm that follows must not be taken for success
		ch.abort(fmt.Errorf("%w for exchange %q with routing key %q", ErrUnroutable, m.Exchange, m.RoutingKey))
	case *wire.BasicCancel:
		ch.abort(errors.New("the server canceled the consumer because its queue was deleted or is unavailable"))
	case *wire.ChannelFlow:
		ch.abort(errors.New("the server sent channel.flow, which is not supported"))
	default:
		if len(ch.calls) > 0 {
			ch.calls[0] <- m
			ch.calls = ch.calls[1:]
		}
	}
	return nil
}

func (ch *Channel) addConfirm(c Confirm) {
	if ch.err == nil {
		ch.confirms = append(ch.confirms, c)
		signal(ch.ready)
	}
}

func (ch *Channel) receiveHeader(payload []byte) error {
	m := ch.incoming
	header, err := wire.ParseHeader(payload, new(wire.Fields))
	if err != nil || ch.missing >= 0 || header.BodySize > math.MaxInt32 {
		return errMalformed
	}
	n, total := len(header.Raw), len(header.Raw)+int(header.BodySize)
	// Closing the connection instead would count as a failed delivery of this and all other unacknowledged messages.
	if header.BodySize > MessageSizeMax {
		m.Err = fmt.Errorf("a message of %d bytes exceeds the limit of %d bytes; remove it from the queue",
			header.BodySize, MessageSizeMax)
	} else if m.size = total + messageOverhead; !ch.admit(m) {
		return nil
	}
	ch.unreleased++
	ch.missing = total
	if m.spooled != nil {
		m.spooled.propertiesSize = n
	} else if m.Err == nil {
		content := append(make([]byte, 0, total), header.Raw...)
		m.Properties, m.Body, ch.missing = content[:n:n], content[n:n:total], total-n
		return ch.receiveContent(nil)
	}
	return ch.receiveContent(header.Raw)
}

// receiveContent adds the next part to the incoming message.
func (ch *Channel) receiveContent(part []byte) error {
	m := ch.incoming
	switch {
	case len(part) > ch.missing:
		return errMalformed
	case m.spooled != nil:
		ch.writeSpooled(m, part)
	case m.Err == nil:
		m.Body = append(m.Body, part...)
	}
	if ch.missing -= len(part); ch.missing > 0 || ch.err != nil {
		return nil
	}
	if m.spooled != nil || m.Err != nil && len(ch.spooled) > 0 {
		ch.spooled = append(ch.spooled, m)
		ch.spooledCount.Add(1)
	} else {
		ch.messages = append(ch.messages, m)
	}
	ch.incoming = nil
	signal(ch.ready)
	return nil
}
