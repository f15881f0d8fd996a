//go:build full

package workloads

import (
	"context"
	"time"

	amqp10 "github.com/Azure/go-amqp"

	"trine/internal/drill/streamclient"
)

func dialStream(ctx context.Context, address string) (*streamclient.Conn, error) {
	conn, err := streamclient.Dial(address, streamclient.Options{Request: stallMax, Heartbeat: time.Minute})
	if err == nil {
		context.AfterFunc(ctx, conn.Close)
	}
	return conn, err
}

func (d rabbitDriver) connectStream(ctx context.Context) (sender, error) {
	conn, err := dialStream(ctx, d.run.servers.Address(1, "stream"))
	if err != nil {
		return nil, err
	}
	err = conn.DeclarePublisher(d.name, "")
	return func(ids []int) error {
		for _, id := range ids {
			encoded, err := amqp10.NewMessage(d.body(id)).MarshalBinary()
			if err != nil {
				return err
			}
			if err := conn.Publish(uint64(id), encoded); err != nil {
				return err
			}
		}
		for confirmed := 0; confirmed < len(ids); {
			event, err := conn.Receive()
			if err != nil {
				return err
			}
			confirmed += len(event.Confirmed)
		}
		return nil
	}, err
}

func (d rabbitDriver) consumeStream(ctx context.Context, consumer int) error {
	conn, err := dialStream(ctx, d.consumerAddress(consumer, "stream"))
	if err != nil {
		return err
	}
	if err := conn.Subscribe(d.name, 0); err != nil {
		return err
	}
	for !d.hasAll(consumer) {
		event, err := conn.Receive()
		if err != nil {
			return err
		}
		for _, encoded := range event.Messages {
			var message amqp10.Message
			if err := message.UnmarshalBinary(encoded); err != nil {
				return err
			}
			d.receive(consumer, message.GetData())
		}
		d.throttle(ctx, consumer, len(event.Messages)*d.size)
	}
	return nil
}
