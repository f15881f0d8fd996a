package main

import (
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	replicasVersion = 17
	replicasPath    = "trine/v1/cluster/replicas"
)

// defaultReplicas is the cluster's default number of replicas. It also converts what the other features have stored.
var defaultReplicas = feature{"default-replicas", forVersions(replicasVersion, 0, fillDefaultReplicas), checkDefaultReplicas}

func fillDefaultReplicas(c *cluster) error {
	return steps(
		func() error {
			return c.with(func(ch *amqp.Channel) error {
				if err := queue(ch, "replicated", nil); err != nil {
					return err
				}
				return publish(ch, "", "replicated", texts(lines("replicated", 5))...)
			})
		},
		func() error {
			_, err := c.api("PUT", replicasPath, object{"replicas": 3})
			return err
		},
		func() error { return within(time.Minute, c.showsReplicatedQueue) })
}

func checkDefaultReplicas(c *cluster) error {
	return steps(
		func() error { return c.shows(replicasPath, `"replicas":3`) },
		c.showsReplicatedQueue,
		func() error { return c.awaitQueue("replicated", `"type":"classic"`) },
		func() error { return holds("replicated", lines("replicated", 5))(c) })
}

func (c *cluster) showsReplicatedQueue() error {
	return c.shows("trine/v1/streams?name=amqp/q/%252F/replicated", `"mode":"majority"`)
}

const (
	choicesVersion = 18
	chosenStream   = "trine/v1/streams?name=amqp/q/%252F/chosen"
)

// chosenReplication is an operator's choice of one replica, which defaultReplicas must leave alone.
var chosenReplication = feature{"chosen-replication", forVersions(choicesVersion, 0, fillChosenReplication), checkChosenReplication}

func fillChosenReplication(c *cluster) error {
	if err := c.with(func(ch *amqp.Channel) error { return queue(ch, "chosen", nil) }); err != nil {
		return err
	}
	_, err := c.api("PATCH", chosenStream, object{"mode": "single"})
	return err
}

func checkChosenReplication(c *cluster) error {
	return steps(
		func() error { return c.shows(chosenStream, `"mode":"single"`) },
		func() error {
			_, err := c.api("PATCH", chosenStream, object{"mode": "default"})
			return err
		},
		func() error {
			return within(time.Minute, func() error { return c.shows(chosenStream, `"mode":"majority"`) })
		})
}
