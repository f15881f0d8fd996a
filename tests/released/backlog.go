package main

import (
	"fmt"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// packedBacklog is a queue whose checkpoint has several blocks with mixed sizes, priorities and TTLs. Its messages with
// the highest priority are acknowledged, which leaves holes.
var packedBacklog = feature{"packed-backlog", forVersions(16, 0, fillPackedBacklog), checkPackedBacklog}

const (
	backlogQueue    = "packed-backlog"
	backlogMessages = 8400
	backlogUrgent   = 3
)

// backlogMessage returns message i. Neighbors differ in the first block, and form runs in the later ones.
func backlogMessage(i int) amqp.Publishing {
	kind := i
	if i >= 4096 {
		kind = i / 100
	}
	m := amqp.Publishing{Priority: uint8(kind % 3), Body: []byte(strings.Repeat("x", 1+kind%7))}
	if i%210 == 100 {
		m.Priority = backlogUrgent
	}
	if i%500 == 0 {
		m.Expiration = fmt.Sprint(10*365*24*3_600_000 - i) // ten years, the longest TTL
	}
	return m
}

// backlogBodies returns the bodies of the messages with some priorities, in the order of their delivery.
func backlogBodies(priorities ...uint8) (all []string) {
	for _, p := range priorities {
		for i := range backlogMessages {
			if m := backlogMessage(i); m.Priority == p {
				all = append(all, string(m.Body))
			}
		}
	}
	return all
}

func fillPackedBacklog(c *cluster) error {
	all := make([]amqp.Publishing, backlogMessages)
	for i := range all {
		all[i] = backlogMessage(i)
	}
	err := c.with(func(ch *amqp.Channel) error {
		return steps(
			func() error { return queue(ch, backlogQueue, amqp.Table{"x-max-priority": backlogUrgent}) },
			func() error { return publish(ch, "", backlogQueue, all...) },
			func() error { return getFromBacklog(ch, backlogBodies(backlogUrgent)) })
	})
	time.Sleep(8 * time.Second) // an idle queue writes its checkpoint
	return err
}

func getFromBacklog(ch *amqp.Channel, want []string) error {
	var got []string
	for range want {
		m, _, err := ch.Get(backlogQueue, true)
		if err != nil {
			return err
		}
		got = append(got, string(m.Body))
	}
	return same(got, want)
}

func checkPackedBacklog(c *cluster) error {
	const first = 50 // with averaged sizes, the bytes of the others would be wrong
	want := backlogBodies(2, 1, 0)
	return steps(
		func() error { return c.awaitQueue(backlogQueue, fmt.Sprintf(`"messages":%d,`, len(want))) },
		func() error { return c.with(func(ch *amqp.Channel) error { return getFromBacklog(ch, want[:first]) }) },
		func() error {
			return c.awaitQueue(backlogQueue, fmt.Sprintf(`"message_bytes":%d,`, len(strings.Join(want[first:], ""))))
		},
		func() error { return holds(backlogQueue, want[first:])(c) })
}
