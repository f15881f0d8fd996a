package main

import (
	"fmt"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// minZones is a quorum queue with a minimum number of zones. A single node has too few zones for one.
var minZones = feature{"min-zones", func(c *cluster) error {
	if c.n == 1 {
		return nil
	}
	policy := object{"pattern": "^zoned$", "apply-to": "quorum_queues", "definition": object{"trine-min-zones": 2}}
	if _, err := c.api("PUT", "policies/%2F/zoned", policy); err != nil {
		return err
	}
	return c.with(func(ch *amqp.Channel) error {
		if err := queue(ch, "zoned", amqp.Table{"x-queue-type": "quorum"}); err != nil {
			return err
		}
		return publish(ch, "", "zoned", texts(lines("zoned", 20))...)
	})
}, func(c *cluster) error {
	if c.n == 1 {
		return nil
	}
	if err := c.shows("trine/v1/streams", `"min_zones":2`); err != nil {
		return err
	}
	return holds("zoned", lines("zoned", 20))(c)
}}

// failureTimeout is the cluster-wide setting.
var failureTimeout = feature{"failure-timeout", func(c *cluster) error {
	_, err := c.api("PUT", "trine/v1/cluster/failure-timeout", object{"timeout_ms": 1500})
	return err
}, func(c *cluster) error { return c.shows("trine/v1/cluster", `"timeout_ms":1500`) }}

// shows waits until the answer to a GET request contains a piece of JSON, ignoring white space.
func (c *cluster) shows(path, want string) error {
	return within(10*time.Second, func() error {
		got, err := c.api("GET", path, nil)
		if err == nil && !strings.Contains(strings.Join(strings.Fields(string(got)), ""), want) {
			err = fmt.Errorf("GET %s lacks %s: %.300s", path, want, got)
		}
		return err
	})
}
