//go:build full

package amqp091

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"trine/internal/protocol/rabbitmq/wire"
)

const (
	frameMax        = 128 << 10
	responseTimeout = time.Minute
)

// client is a connection with one channel. It reads frames only while it waits for a response, and does not retry.
type client struct {
	conn   net.Conn
	in     *bufio.Reader
	out    []byte
	opened bool                        // the channel
	notify func(wire.Method, *message) // receives what is not a response

	consumers []string // tags
	held      []delivery
	published uint64 // in confirm mode
}

// delivery is an unacknowledged message.
type delivery struct {
	tag      uint64
	step     int
	consumer string
	result   string // the line that has reported it
}

// message is the content that follows a method.
type message struct {
	wire.Fields
	body []byte
}

// closedError is a refusal that has closed the channel or the connection.
type closedError struct {
	scope string
	code  uint16
}

func (e *closedError) Error() string { return fmt.Sprintf("%s closed with %d", e.scope, e.code) }

func dial(host string, notify func(wire.Method, *message)) (*client, error) {
	conn, err := net.Dial("tcp", host+":5672")
	if err != nil {
		return nil, err
	}
	c := &client{conn: conn, in: bufio.NewReader(conn), out: append([]byte(nil), wire.ProtocolHeader[:]...), notify: notify}
	capabilities := wire.Table(nil).PutBool("consumer_cancel_notify", true).PutBool("basic.nack", true)
	for _, methods := range [][]wire.Method{
		nil,
		{&wire.ConnectionStartOk{ClientProperties: wire.Table(nil).PutTable("capabilities", capabilities), Mechanism: "PLAIN",
			Response: []byte("\x00guest\x00guest"), Locale: "en_US"}},
		{&wire.ConnectionTuneOk{ChannelMax: 1, FrameMax: frameMax}, &wire.ConnectionOpen{VHost: "/"}},
	} {
		for _, m := range methods {
			c.out = wire.AppendMethod(c.out, 0, m)
		}
		if _, _, err := c.response(); err != nil {
			conn.Close()
			return nil, fmt.Errorf("connect: %w", err)
		}
	}
	return c, nil
}

// send adds a method to the output, which the next call writes in one piece.
func (c *client) send(m wire.Method) { c.out = wire.AppendMethod(c.out, 1, m) }

func (c *client) call(m wire.Method) (wire.Method, *message, error) {
	c.send(m)
	return c.response()
}

// roundTrip returns when the broker has processed the channel's earlier methods.
func (c *client) roundTrip() error {
	_, _, err := c.call(&wire.ExchangeDeclare{Exchange: "amq.direct", Type: "direct", Passive: true})
	return err
}

func (c *client) flush() error {
	if err := c.conn.SetDeadline(time.Now().Add(responseTimeout)); err != nil {
		return err
	}
	_, err := c.conn.Write(c.out)
	c.out = c.out[:0]
	return err
}

// response writes the output, and returns the next method that is not a notification.
func (c *client) response() (wire.Method, *message, error) {
	if err := c.flush(); err != nil {
		return nil, nil, err
	}
	for {
		m, content, err := c.readMethod()
		if err != nil {
			return nil, nil, err
		}
		switch m := m.(type) {
		case *wire.BasicDeliver, *wire.BasicReturn, *wire.BasicAck, *wire.BasicNack, *wire.BasicCancel:
			if c.opened { // RabbitMQ can deliver a message after it has closed the channel
				c.notify(m, content)
			}
		case *wire.ChannelClose:
			c.reset()
			c.send(&wire.ChannelCloseOk{}) // RabbitMQ requeues the channel's messages only then
			return nil, nil, errors.Join(c.flush(), &closedError{"channel", m.Code})
		case *wire.ConnectionClose:
			c.out = wire.AppendMethod(c.out, 0, &wire.ConnectionCloseOk{})
			return nil, nil, errors.Join(c.flush(), &closedError{"connection", m.Code})
		default:
			return m, content, nil
		}
	}
}

// reset forgets the state of a channel that has closed.
func (c *client) reset() { c.opened, c.consumers, c.held, c.published = false, nil, nil, 0 }

func (c *client) readMethod() (wire.Method, *message, error) {
	payload, err := c.readFrame()
	if err != nil {
		return nil, nil, err
	}
	m, err := wire.ParseMethod(payload)
	switch m.(type) {
	case *wire.BasicDeliver, *wire.BasicReturn, *wire.BasicGetOk:
	default:
		return m, nil, err
	}
	content := new(message)
	if payload, err = c.readFrame(); err != nil {
		return nil, nil, err
	}
	header, err := wire.ParseHeader(payload, &content.Fields)
	for err == nil && len(content.body) < int(header.BodySize) {
		payload, err = c.readFrame()
		content.body = append(content.body, payload...)
	}
	return m, content, err
}

func (c *client) readFrame() ([]byte, error) {
	head, err := c.in.Peek(wire.FrameHeadSize)
	if err != nil {
		return nil, err
	}
	_, size := wire.PeekFrame(head)
	frame := make([]byte, size+wire.FrameOverhead)
	if _, err := io.ReadFull(c.in, frame); err != nil {
		return nil, err
	}
	return frame[wire.FrameHeadSize : len(frame)-1], nil
}

// describe returns a message's name, and the properties that the broker can change.
func (m *message) describe(redelivered bool) string {
	words := []string{strings.TrimRight(string(m.body), ".")}
	if redelivered {
		words = append(words, "redelivered")
	}
	if count := m.Headers.Int("x-delivery-count", 0); count > 0 {
		words = append(words, fmt.Sprint("count=", count))
	}
	deaths, _ := m.Headers.Any()["x-death"].([]any)
	for _, death := range deaths {
		d := death.(map[string]any)
		words = append(words, fmt.Sprintf("death=%v:%v:%v", d["queue"], d["reason"], d["count"]))
	}
	if len(m.Expiration) > 0 {
		words = append(words, "expiration="+string(m.Expiration))
	}
	return strings.Join(words, " ")
}
