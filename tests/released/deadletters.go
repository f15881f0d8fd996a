package main

import (
	"errors"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// waitingDeadLetter is a dead letter that one of its two targets has stored, while the other one is full.
var waitingDeadLetter = feature{"waiting-dead-letter", forVersions(9, 0, fillWaitingDeadLetter), checkWaitingDeadLetter}

func fillWaitingDeadLetter(c *cluster) error {
	return c.with(func(ch *amqp.Channel) error {
		return errors.Join(
			ch.ExchangeDeclare("waiting.dlx", "fanout", true, false, false, false, nil),
			queue(ch, "waiting", amqp.Table{"x-queue-type": "quorum", "x-message-ttl": 0, "x-overflow": "reject-publish",
				"x-dead-letter-exchange": "waiting.dlx", "x-dead-letter-strategy": "at-least-once"}),
			queue(ch, "waiting.full", amqp.Table{"x-max-length": 1, "x-overflow": "reject-publish"}),
			queue(ch, "waiting.audit", nil),
			ch.QueueBind("waiting.full", "", "waiting.dlx", false, nil),
			ch.QueueBind("waiting.audit", "", "waiting.dlx", false, nil),
			publish(ch, "", "waiting.full", texts([]string{"older"})...),
			publish(ch, "", "waiting", texts([]string{"dead"})...),
			c.awaitQueue("waiting.audit", `"messages":1,`))
	})
}

func checkWaitingDeadLetter(c *cluster) error {
	return steps(
		func() error { return c.awaitQueue("waiting", `"messages_dlx":1,`) },
		func() error {
			return c.with(func(ch *amqp.Channel) error {
				_, _, err := ch.Get("waiting.full", true)
				return err
			})
		},
		func() error { return c.awaitQueue("waiting", `"messages":0,`) },
		func() error { return holds("waiting.full", []string{"dead"})(c) },
		func() error { return holds("waiting.audit", []string{"dead"})(c) })
}

func (c *cluster) awaitQueue(name, text string) error {
	return within(30*time.Second, func() error { return c.shows("queues/%2F/"+name, text) })
}

// deletedQueue is a deleted queue with a dead letter, whose target requires more replicas than the cluster has nodes.
var deletedQueue = feature{"deleted-queue", forVersions(16, 0, fillDeletedQueue), checkDeletedQueue}

func fillDeletedQueue(c *cluster) error {
	return c.with(func(ch *amqp.Channel) error {
		err := errors.Join(
			queue(ch, "removed.target", nil),
			c.requireTargetReplicas(c.n+1),
			queue(ch, "removed", amqp.Table{"x-queue-type": "quorum", "x-dead-letter-exchange": "",
				"x-dead-letter-routing-key": "removed.target"}),
			publish(ch, "", "removed", texts([]string{"dead", "ready"})...))
		if err != nil {
			return err
		}
		delivery, _, err := ch.Get("removed", false)
		if err != nil {
			return err
		}
		return steps(
			func() error { return delivery.Reject(false) },
			func() error { _, err := ch.QueueDelete("removed", false, false, false); return err },
			c.showsDeletedQueue)
	})
}

func checkDeletedQueue(c *cluster) error {
	return steps(
		c.showsDeletedQueue,
		func() error { return c.requireTargetReplicas(c.n) },
		func() error { return c.awaitQueue("removed.target", `"messages":1,`) },
		func() error { return holds("removed.target", []string{"dead"})(c) })
}

func (c *cluster) showsDeletedQueue() error {
	return c.shows("trine/v1/streams?prefix=deleted/", `/amqp/q/%2F/removed"`)
}

func (c *cluster) requireTargetReplicas(n int) error {
	_, err := c.api("PATCH", "trine/v1/streams?name=amqp/q/%252F/removed.target", object{"mode": "insync", "copies": n, "min_in_sync": n})
	return err
}
