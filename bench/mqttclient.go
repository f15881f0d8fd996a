package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

const (
	mqttKeepAlive = 60 * time.Second
	mqttTimeout   = 2 * time.Minute // for each response
)

// mqttClient is a minimal MQTT 3.1.1 client, which leaves most of the CPU to the broker. Like common libraries, it
// writes each packet separately.
type mqttClient struct {
	*net.TCPConn
	in  *bufio.Reader
	ack []byte // reused for each PUBACK
}

func dialMQTT(ctx context.Context, address, id string, clean bool) (*mqttClient, error) {
	return dialMQTTAs(ctx, address, id, clean, "guest", "guest")
}

func dialMQTTAs(ctx context.Context, address, id string, clean bool, user, password string) (*mqttClient, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	c := &mqttClient{TCPConn: conn.(*net.TCPConn), in: bufio.NewReader(conn)}
	_ = c.SetLinger(0) // otherwise, closed connections use up the local ports
	connect := wire.Connect{Version: wire.V311, CleanStart: clean, KeepAlive: uint16(mqttKeepAlive.Seconds()), ClientID: id,
		Username: wire.Some(user), Password: wire.Some([]byte(password))}
	var ack wire.Connack
	body, err := c.request(connect.Append(nil), wire.TypeConnack)
	if err == nil {
		err = ack.Decode(wire.V311, body)
	}
	if err == nil && ack.Reason.Failed() {
		err = errors.New(ack.Reason.String())
	}
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("connect MQTT client %s: %w", id, err)
	}
	return c, nil
}

func (c *mqttClient) subscribe(filter string, qos uint8) error {
	subscribe := wire.Subscribe{PacketID: 1, Subscriptions: []wire.Subscription{{Filter: filter, QoS: qos}}}
	var ack wire.Suback
	body, err := c.request(subscribe.Append(wire.V311, nil), wire.TypeSuback)
	if err == nil {
		err = ack.Decode(wire.V311, body)
	}
	if err == nil && (len(ack.Reasons) != 1 || ack.Reasons[0] != wire.Reason(qos)) {
		err = fmt.Errorf("the broker returned %v", ack.Reasons)
	}
	if err != nil {
		return fmt.Errorf("subscribe to %s: %w", filter, err)
	}
	return nil
}

// request sends a packet, and returns the body of the response.
func (c *mqttClient) request(packet []byte, response wire.Type) ([]byte, error) {
	_ = c.SetDeadline(time.Now().Add(mqttTimeout))
	defer c.SetDeadline(time.Time{})
	if _, err := c.Write(packet); err != nil {
		return nil, err
	}
	_, body, err := c.receive(response)
	return body, err
}

// receiveMessage reads and acknowledges the next message. Its payload is valid until the next call.
func (c *mqttClient) receiveMessage() (m wire.Publish, err error) {
	flags, body, err := c.receive(wire.TypePublish)
	if err == nil {
		err = m.DecodeFromServer(wire.V311, flags, body)
	}
	if err == nil && m.QoS > 0 {
		c.ack = (&wire.Ack{Type: wire.TypePuback, PacketID: m.PacketID}).Append(wire.V311, c.ack[:0])
		_, err = c.Write(c.ack)
	}
	return m, err
}

// receive reads the next packet, which must fit into the buffer. The body is valid until the next call.
func (c *mqttClient) receive(want wire.Type) (flags byte, body []byte, err error) {
	var h wire.Header
	for n := 2; ; n++ {
		start, err := c.in.Peek(n)
		if err != nil {
			return 0, nil, err
		}
		if h, err = wire.ParseHeader(wire.V311, start); err == nil {
			break
		} else if err != wire.ErrIncomplete {
			return 0, nil, err
		}
	}
	if h.Type != want {
		return 0, nil, fmt.Errorf("received %v, expected %v", h.Type, want)
	}
	packet, err := c.in.Peek(h.PacketSize())
	if err != nil {
		return 0, nil, err
	}
	_, err = c.in.Discard(len(packet))
	return h.Flags, packet[h.Size:], err
}
