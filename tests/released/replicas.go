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
