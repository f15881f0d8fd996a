//go:build full

package sizes

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"trine/internal/core"
	"trine/internal/drill/streamclient"
	"trine/tests/migration/standby/site"
)

// dataSectionHeader precedes the length of the body in an AMQP 1.0 message without properties. In AMQP 1.0 and the
// stream protocol, the size limit includes both.
const (
	dataSectionHeader = "\x00\x53\x75\xb0"
	dataSectionBytes  = len(dataSectionHeader) + 4
)

const streamFrameMax = core.MessageBytesMax + 1<<20

var amqp091Client = client{
	protocol: "amqp091", bodyMax: core.MessageBytesMax, refusal: "PRECONDITION_FAILED - message size",
	send: func(ctx context.Context, host string, body []byte) error {
		return withChannel(host, func(ch *amqp.Channel) error {
			closed := ch.NotifyClose(make(chan *amqp.Error, 1))
			if err := ch.Confirm(false); err != nil {
				return err
			}
			confirm, err := ch.PublishWithDeferredConfirm("", name, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body})
			if err != nil {
				return err
			}
			if acked, err := confirm.WaitContext(ctx); acked || err != nil {
				return err
			}
			select {
			case reason := <-closed:
				return reason
			case <-ctx.Done():
				return errors.New("the message was nacked")
			}
		})
	},
	peek: consumeWith(nil),
}

func consumeWith(arguments amqp.Table) func(context.Context, string) ([]byte, error) {
	return func(ctx context.Context, host string) (body []byte, err error) {
		err = withChannel(host, func(ch *amqp.Channel) error {
			if err := ch.Qos(1, 0, false); err != nil {
				return err
			}
			deliveries, err := ch.ConsumeWithContext(ctx, name, "", false, false, false, false, arguments)
			if err != nil {
				return err
			}
			d, ok := <-deliveries
			if body = d.Body; !ok {
				return errors.New("no message was delivered")
			}
			return nil
		})
		return body, err
	}
}

func withChannel(host string, use func(*amqp.Channel) error) error {
	conn, err := amqp.Dial("amqp://guest:guest@" + host + ":5672/")
	if err != nil {
		return err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	return use(ch)
}

// The client library enforces the max-message-size that the node announces for the link.
var amqp10Client = client{
	protocol: "amqp10", bodyMax: core.MessageBytesMax - dataSectionBytes, refusal: string(amqp10.ErrCondMessageSizeExceeded),
	send: func(ctx context.Context, host string, body []byte) error {
		return withSession(ctx, host, func(session *amqp10.Session) error {
			sender, err := session.NewSender(ctx, "/queues/"+name, nil)
			if err != nil {
				return err
			}
			return sender.Send(ctx, amqp10.NewMessage(body), nil)
		})
	},
	peek: func(ctx context.Context, host string) (body []byte, err error) {
		err = withSession(ctx, host, func(session *amqp10.Session) error {
			receiver, err := session.NewReceiver(ctx, "/queues/"+name, &amqp10.ReceiverOptions{
				Filters: []amqp10.LinkFilter{amqp10.NewLinkFilter("rabbitmq:stream-offset-spec", 0, "first")}})
			if err != nil {
				return err
			}
			m, err := receiver.Receive(ctx, nil)
			if err == nil {
				body = m.GetData()
			}
			return err
		})
		return body, err
	},
}

func withSession(ctx context.Context, host string, use func(*amqp10.Session) error) error {
	conn, err := amqp10.Dial(ctx, "amqp://guest:guest@"+host+":5672", nil)
	if err != nil {
		return err
	}
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		return err
	}
	return use(session)
}

var streamClient = client{
	protocol: "stream", bodyMax: core.MessageBytesMax - dataSectionBytes, refusal: "failed with code 17", // precondition failed
	send: func(_ context.Context, host string, body []byte) error {
		_, err := streamEvent(host, func(c *streamclient.Conn) error {
			if err := c.DeclarePublisher(name, "publisher"); err != nil {
				return err
			}
			return c.Publish(1, append(binary.BigEndian.AppendUint32([]byte(dataSectionHeader), uint32(len(body))), body...))
		})
		return err
	},
	peek: func(_ context.Context, host string) ([]byte, error) {
		e, err := streamEvent(host, func(c *streamclient.Conn) error { return c.Subscribe(name, 0) })
		if err != nil || len(e.Messages) != 1 {
			return nil, fmt.Errorf("received %d messages: %v", len(e.Messages), err)
		}
		return e.Messages[0][dataSectionBytes:], nil
	},
}

// streamEvent returns the first event on a new connection after begin.
func streamEvent(host string, begin func(*streamclient.Conn) error) (streamclient.Event, error) {
	c, err := streamclient.Dial(host+":5552", streamclient.Options{Request: site.Timeout, Heartbeat: time.Minute, FrameMax: streamFrameMax})
	if err != nil {
		return streamclient.Event{}, err
	}
	defer c.Close()
	defer time.AfterFunc(site.Timeout, c.Close).Stop()
	if err := begin(c); err != nil {
		return streamclient.Event{}, err
	}
	return c.Receive()
}
