package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"

	"trine/internal/protocol/rabbitmq/stomp/wire"
)

const stompPort = "61613"

// stompClient is a minimal STOMP 1.2 client.
type stompClient struct {
	conn    net.Conn
	in      *bufio.Reader
	out     []byte
	decoder wire.Decoder
}

// dialSTOMP returns a client that receives frames of up to frameMax bytes, and is closed after the measurement.
func (f *featureRun) dialSTOMP(frameMax int) (*stompClient, error) {
	conn, err := net.Dial("tcp", withPort(f.amqp[0], stompPort))
	if err != nil {
		return nil, err
	}
	f.cleanup(func() { conn.Close() })
	c := &stompClient{conn: conn, in: bufio.NewReaderSize(conn, frameMax), decoder: wire.Decoder{Version: wire.V12, FrameMax: frameMax}}
	if err := c.send("CONNECT", "", "accept-version", "1.2", "host", "/", "login", "guest", "passcode", "guest"); err != nil {
		return nil, err
	}
	_, err = c.receive("CONNECTED")
	return c, err
}

func (c *stompClient) send(command, body string, headers ...string) error {
	c.out = wire.Append(c.out[:0], wire.V12, command, body, headers...)
	_, err := c.conn.Write(c.out)
	return err
}

// receive reads the next frame. Its body is valid until the next call.
func (c *stompClient) receive(command string) (*wire.Frame, error) {
	for needed := 1; ; {
		if _, err := c.in.Peek(needed); err != nil {
			return nil, err
		}
		buffered, _ := c.in.Peek(c.in.Buffered())
		frame, n, err := c.decoder.Next(buffered)
		c.in.Discard(n)
		switch {
		case err != nil:
			return nil, err
		case frame != nil && frame.Command != command:
			return nil, fmt.Errorf("received %s, expected %s: %.200s", frame.Command, command, frame.Body)
		case frame != nil:
			return frame, nil
		case n > 0: // heartbeats
			needed = 1
		default:
			needed = len(buffered) + 1
		}
	}
}

func connectSTOMP(ctx context.Context, f *featureRun, body []byte, burst int) (round, error) {
	queue, err := f.classicQueue(ctx)
	if err != nil {
		return nil, err
	}
	publisher, publisherErr := f.dialSTOMP(headerRoom)
	consumer, consumerErr := f.dialSTOMP(burst * (len(body) + headerRoom))
	if err := errors.Join(publisherErr, consumerErr); err != nil {
		return nil, err
	}
	destination, text := "/amq/queue/"+queue, string(body)
	send := func(context.Context, int) error {
		return publisher.send("SEND", text, "destination", destination, "persistent", "true", "receipt", "sent")
	}
	receive := func(context.Context, int) error {
		m, err := consumer.receive("MESSAGE")
		if err != nil {
			return err
		}
		return errors.Join(checkSize(m.Body, body), consumer.send("ACK", "", "id", m.Get("ack")))
	}
	confirm := func(context.Context, int) error {
		_, err := publisher.receive("RECEIPT")
		return err
	}
	err = consumer.send("SUBSCRIBE", "", "id", "0", "destination", destination, "ack", "client-individual")
	return inSteps(burst, send, receive, confirm), err
}
