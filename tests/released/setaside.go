package main

import (
	"errors"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"
)

// setAsideMessage is a message that has exceeded the default delivery limit, and one that was requeued after that.
var setAsideMessage = feature{"set-aside-message", forVersions(19, 0, fillSetAsideMessage), checkSetAsideMessage}

func fillSetAsideMessage(c *cluster) error {
	return c.with(func(ch *amqp.Channel) error {
		for _, name := range []string{"aside", "aside.requeued"} {
			err := errors.Join(queue(ch, name, amqp.Table{"x-queue-type": "quorum"}), publish(ch, "", name, texts([]string{"poison"})...))
			for i := 0; i < 21 && err == nil; i++ {
				err = rejectNext(ch, name)
			}
			if err := errors.Join(err, c.awaitQueue(name, `"messages_dlx":1,`)); err != nil {
				return err
			}
		}
		return c.requeue("aside.requeued")
	})
}

func rejectNext(ch *amqp.Channel, name string) error {
	delivery, found, err := ch.Get(name, false)
	if !found {
		return errors.Join(err, fmt.Errorf("queue %q is empty", name))
	}
	return delivery.Reject(true)
}

func (c *cluster) requeue(name string) error {
	_, err := c.api("POST", "trine/v1/requeue", object{"vhost": "/", "name": name})
	return err
}

// A restore makes the message ready, and then there is nothing to requeue.
func checkSetAsideMessage(c *cluster) error {
	return steps(
		func() error { return c.awaitQueue("aside", `"messages":1,`) },
		func() error { return c.requeue("aside") },
		func() error { return holds("aside", []string{"poison"})(c) },
		func() error { return holds("aside.requeued", []string{"poison"})(c) })
}
