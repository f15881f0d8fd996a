//go:build full

package connected

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"

	amqp10 "github.com/Azure/go-amqp"
)

// amqp10Application calls setup for each of its connections.
func (c *cell) amqp10Application(role string, node int, setup func(*amqp10.Session) error) *application {
	c.Helper()
	return c.keepConnected(role, node, func(node int) (func() error, error) {
		conn, err := amqp10.Dial(c.Context(), "amqp://guest:guest@"+c.run.host(node), nil)
		if err != nil {
			return nil, err
		}
		disconnect := func() { _ = conn.Close() } // it may be closed already
		context.AfterFunc(c.Context(), disconnect)
		session, err := conn.NewSession(c.Context(), nil)
		if err == nil {
			err = setup(session)
		}
		if err != nil {
			disconnect()
			return nil, err
		}
		return func() error { <-conn.Done(); return conn.Err() }, nil
	})
}

// accept passes the messages of a link to the flow until the link ends.
func (f *flow) accept(receiver *amqp10.Receiver) {
	f.canceled.Store(false)
	for {
		message, err := receiver.Receive(f.c.Context(), nil)
		if err == nil {
			f.receive(string(message.GetData()))
			err = receiver.AcceptMessage(f.c.Context(), message)
		}
		if _, detached := errors.AsType[*amqp10.LinkError](err); detached {
			f.canceled.Store(true)
		}
		if err != nil {
			f.c.note("the receiver has ended: %v", err)
			return
		}
	}
}

func amqp10Links(c *cell) {
	c.declare(c.name, quorum)
	f, address := c.newFlow().failsOver(), "/queues/"+c.name
	var current atomic.Pointer[amqp10.Sender]
	f.add(c.amqp10Application("the client", c.client, func(session *amqp10.Session) error {
		receiver, err := session.NewReceiver(c.Context(), address, nil)
		if err != nil {
			return err
		}
		go f.accept(receiver)
		sender, err := session.NewSender(c.Context(), address, nil)
		if err == nil {
			current.Store(sender)
		}
		return err
	}))
	f.publish(func(body string) error {
		message := amqp10.NewMessage([]byte(body))
		message.Header = &amqp10.MessageHeader{Durable: true}
		receipt, err := current.Load().SendWithReceipt(c.Context(), message, nil)
		if err != nil {
			return err
		}
		state, err := receipt.Wait(c.Context())
		if _, accepted := state.(*amqp10.StateAccepted); err == nil && !accepted {
			return fmt.Errorf("the outcome is %v", state)
		}
		return err
	})
	f.verify()
}

// amqp10DynamicQueue receives from a queue that the broker creates for the link.
func amqp10DynamicQueue(c *cell) {
	f := c.newFlow()
	var queue atomic.Value
	f.owner = f.add(c.amqp10Application("the receiver", c.client, func(session *amqp10.Session) error {
		receiver, err := session.NewReceiver(c.Context(), "", &amqp10.ReceiverOptions{DynamicAddress: true,
			SourceCapabilities: []string{"temporary-queue"}, SourceExpiryPolicy: amqp10.ExpiryPolicyLinkDetach})
		if err != nil {
			return err
		}
		go f.accept(receiver)
		queue.Store(strings.TrimPrefix(receiver.Address(), "/queues/"))
		return nil
	}))
	f.publishAMQPTo(c.leader, "", func() string { return queue.Load().(string) })
	f.verify()
}

// stompConn is as much of a STOMP client as the rows need. Like most libraries, it uses no heartbeats by default.
type stompConn struct {
	net.Conn
	in *bufio.Reader
}

func (s stompConn) write(command string, headers ...string) error {
	_, err := fmt.Fprintf(s, "%s\n%s\n\n\x00", command, strings.Join(headers, "\n"))
	return err
}

// read returns the next frame. It returns an ERROR frame as an error, because the broker then closes the connection.
func (s stompConn) read() (headers map[string]string, body string, err error) {
	frame, err := s.in.ReadString(0)
	if frame = strings.TrimLeft(frame, "\n"); err == nil && strings.HasPrefix(frame, "ERROR") {
		err = fmt.Errorf("%q", frame)
	}
	head, body, _ := strings.Cut(strings.TrimSuffix(frame, "\x00"), "\n\n")
	headers = map[string]string{}
	for line := range strings.SplitSeq(head, "\n") {
		name, value, _ := strings.Cut(line, ":")
		headers[name] = value
	}
	return headers, body, err
}

// consumeSTOMP starts a subscriber of the flow.
func (f *flow) consumeSTOMP(destination string) *application {
	c := f.c
	c.Helper()
	return f.add(c.keepConnected("the subscriber", c.client, func(node int) (func() error, error) {
		conn, err := new(net.Dialer).DialContext(c.Context(), "tcp", c.run.host(node)+":61613")
		if err != nil {
			return nil, err
		}
		context.AfterFunc(c.Context(), func() { conn.Close() })
		s := stompConn{conn, bufio.NewReader(conn)}
		receiveUntil := func(receipt string) error {
			for {
				headers, body, err := s.read()
				if err == nil && headers["ack"] != "" {
					f.receive(body)
					err = s.write("ACK", "id:"+headers["ack"])
				}
				if err != nil {
					conn.Close()
				}
				if err != nil || headers["receipt-id"] == receipt {
					return err
				}
			}
		}
		err = errors.Join(s.write("CONNECT", "accept-version:1.2", "host:/", "login:guest", "passcode:guest"),
			s.write("SUBSCRIBE", "id:1", "destination:"+destination, "ack:client-individual", "receipt:subscribed"), receiveUntil("subscribed"))
		return func() error { return receiveUntil("closed") }, err
	}))
}

func stompQueue(c *cell) {
	c.declare(c.name, quorum)
	f := c.newFlow().failsOver()
	f.consumeSTOMP("/amq/queue/" + c.name)
	f.publishAMQP(c.run.third, "", c.name)
	f.verify()
}

func stompTopic(c *cell) {
	f := c.newFlow()
	f.owner = f.consumeSTOMP("/topic/" + c.name)
	f.publishAMQP(c.leader, "amq.topic", c.name)
	f.verify()
}
