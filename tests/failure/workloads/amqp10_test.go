//go:build full

package workloads

import (
	"context"
	"fmt"
	"net"

	amqp10 "github.com/Azure/go-amqp"
)

func openSession(ctx context.Context, socket net.Conn) (*amqp10.Session, error) {
	conn, err := amqp10.NewConn(ctx, socket, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest"), WriteTimeout: stepMax})
	if err != nil {
		return nil, err
	}
	return conn.NewSession(ctx, nil)
}

func (d rabbitDriver) connectAMQP10(ctx context.Context) (sender, error) {
	socket, err := dial(ctx, d.run.servers.Address(1, "amqp"))
	if err != nil {
		return nil, err
	}
	session, err := openSession(ctx, socket)
	if err != nil {
		return nil, err
	}
	link, err := session.NewSender(ctx, "/exchanges/"+d.name, nil)
	return func(ids []int) error {
		return sendConcurrently(ids, func(_, id int) error {
			message := amqp10.NewMessage(d.body(id))
			message.Header = &amqp10.MessageHeader{Durable: true}
			receipt, err := link.SendWithReceipt(ctx, message, nil)
			if err != nil {
				return err
			}
			state, err := receipt.Wait(ctx)
			if _, accepted := state.(*amqp10.StateAccepted); err == nil && !accepted {
				return fmt.Errorf("the outcome is %T", state)
			}
			return err
		})
	}, err
}

func (d rabbitDriver) consumeAMQP10(ctx context.Context, consumer int) error {
	socket, err := d.dialConsumer(ctx, consumer, d.consumerAddress(consumer, "amqp"))
	if err != nil {
		return err
	}
	session, err := openSession(ctx, socket)
	if err != nil {
		return err
	}
	options := &amqp10.ReceiverOptions{Credit: int32(d.prefetch)}
	if d.kind == stream {
		options.Filters = []amqp10.LinkFilter{amqp10.NewLinkFilter("rabbitmq:stream-offset-spec", 0, "first")}
	}
	link, err := session.NewReceiver(ctx, "/queues/"+d.queue(consumer), options)
	for err == nil && d.wantsMore(consumer) {
		message, receiveErr := link.Receive(ctx, nil)
		if receiveErr != nil {
			return receiveErr
		}
		d.receive(consumer, message.GetData())
		err = link.AcceptMessage(ctx, message)
	}
	return err
}
