package main

import (
	"context"
	"errors"
	"fmt"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
)

// amqp10Load returns a load with one AMQP 1.0 publisher and one consumer of a queue. Each has its own connection to
// the first node. A message counts when the consumer has accepted it.
func amqp10Load(queueType string) func(context.Context, *cluster) (*load, error) {
	return func(setup context.Context, c *cluster) (*load, error) {
		queue := fresh(queueType)
		if err := declareQueue(c, queue, queueType); err != nil {
			return nil, err
		}
		l, ctx := newLoad(context.WithoutCancel(setup))
		sender, receiver, err := attachLinks(setup, c, l, "/queues/"+queue)
		if err != nil {
			l.end()
			return nil, err
		}
		receipts := make(chan amqp10.SendReceipt, amqpWindow)
		for _, run := range []func() error{
			func() error { return sendAMQP10(ctx, sender, receipts) },
			func() error { return awaitReceipts(ctx, receipts) },
			func() error { return receiveAMQP10(ctx, l, receiver) },
		} {
			go func() { // not awaited: a call of the client can block permanently if its connection closes meanwhile
				if err := run(); ctx.Err() == nil {
					l.fail(err)
				}
			}()
		}
		return l, nil
	}
}

func declareQueue(c *cluster, name, queueType string) error {
	conn, ch, err := c.dial(0)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": queueType})
	return err
}

// attachLinks opens two connections, which are closed when l ends.
func attachLinks(ctx context.Context, c *cluster, l *load, address string) (*amqp10.Sender, *amqp10.Receiver, error) {
	var conns []*amqp10.Conn
	l.close = func() {
		for _, conn := range conns {
			conn.Close()
		}
	}
	var sessions [2]*amqp10.Session
	for i := range sessions {
		conn, err := amqp10.Dial(ctx, "amqp://guest:guest@"+c.amqp[0], nil)
		if err != nil {
			return nil, nil, err
		}
		conns = append(conns, conn)
		if sessions[i], err = conn.NewSession(ctx, nil); err != nil {
			return nil, nil, err
		}
	}
	sender, sendErr := sessions[0].NewSender(ctx, address, nil)
	receiver, receiveErr := sessions[1].NewReceiver(ctx, address, &amqp10.ReceiverOptions{Credit: amqpPrefetch})
	return sender, receiver, errors.Join(sendErr, receiveErr)
}

func durableAMQP10Message(body []byte) *amqp10.Message {
	m := amqp10.NewMessage(body)
	m.Header = &amqp10.MessageHeader{Durable: true, Priority: 4}
	return m
}

func sendAMQP10(ctx context.Context, sender *amqp10.Sender, receipts chan<- amqp10.SendReceipt) error {
	m := durableAMQP10Message(make([]byte, amqpBytes))
	for {
		receipt, err := sender.SendWithReceipt(ctx, m, nil)
		if err != nil {
			return err
		}
		select {
		case receipts <- receipt:
		case <-ctx.Done():
			return nil
		}
	}
}

func awaitReceipts(ctx context.Context, receipts <-chan amqp10.SendReceipt) error {
	for {
		select {
		case receipt := <-receipts:
			if err := awaitReceipt(ctx, receipt); err != nil {
				return err
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func awaitReceipt(ctx context.Context, receipt amqp10.SendReceipt) error {
	state, err := receipt.Wait(ctx)
	if err != nil {
		return err
	}
	if _, accepted := state.(*amqp10.StateAccepted); !accepted {
		return fmt.Errorf("message was not accepted: %v", state)
	}
	return nil
}

func receiveAMQP10(ctx context.Context, l *load, receiver *amqp10.Receiver) error {
	for {
		m, err := receiver.Receive(ctx, nil)
		if err == nil {
			err = receiver.AcceptMessage(ctx, m)
		}
		if err != nil {
			return err
		}
		l.done.Add(1)
	}
}
