//go:build full

package mqttfaults

import (
	"fmt"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/internal/drill/mqttclient"
	"trine/tests/support/nodes"
)

func TestUnavailableQueueBlocksNoOutbox(t *testing.T) {
	c := startCluster(t)
	for _, queue := range []string{"status", "orders"} {
		ch := c.channel(3)
		nodes.Must(ch.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-queue-type": "classic"}))(t)
		check(t, ch.QueueBind(queue, queue+".#", "amq.topic", false, nil))
	}
	statusWatcher := c.connectDevice(2, "status watcher", 0).subscribe("status/#", 1)
	orderWatcher := c.connectDevice(2, "order watcher", 0).subscribe("orders", 2)
	repair := c.inject(fault{kill, 3})

	// A device drops twice, and is online in the end. Each QoS 1 message waits for the archive, and none is acknowledged.
	var seen []string
	for attempt := 1; attempt <= 3; attempt++ {
		pump := &mqttclient.Session{ID: "pump", V311: true, Will: &mqttclient.Message{Topic: "status/pump", Payload: []byte(offline(attempt)), QoS: 1, Retain: true}}
		conn := nodes.Must(pump.Connect(c.timeout(), c.address(1)))(t)
		t.Cleanup(conn.Close)
		pump.Publish(mqttclient.Message{Topic: "status/pump", Payload: []byte(online), QoS: 1, Retain: true}, func(error) {})
		seen = append(seen, online)
		if statusWatcher.expect(seen...); attempt < 3 {
			conn.Close()
			seen = append(seen, offline(attempt))
			statusWatcher.expect(seen...)
		}
	}

	// A publisher reconnects between two QoS 2 messages.
	till, acknowledged := &mqttclient.Session{ID: "till", V311: true, Expiry: time.Hour}, make(chan error, 2)
	order := func(payload string) {
		till.Publish(mqttclient.Message{Topic: "orders", Payload: []byte(payload), QoS: 2}, func(err error) { acknowledged <- err })
	}
	conn := nodes.Must(till.Connect(c.timeout(), c.address(1)))(t)
	order("first")
	orderWatcher.expect("first")
	conn.Close()
	t.Cleanup(nodes.Must(till.Connect(c.timeout(), c.address(2)))(t).Close)
	order("second")
	if time.Sleep(500 * time.Millisecond); len(acknowledged) > 0 {
		t.Error("a message was acknowledged before its queue had it")
	}

	repair()
	orderWatcher.expect("first", "second")
	c.expectQueue("orders", func(bodies []string) bool { return fmt.Sprint(bodies) == "[first second]" })
	c.expectQueue("status", func(bodies []string) bool {
		var wills []string
		for _, body := range bodies {
			if body != online {
				wills = append(wills, body)
			}
		}
		return fmt.Sprint(wills) == fmt.Sprint([]string{offline(1), offline(2)})
	})
	if got := nodes.Must(c.readRetained(2, "status/#", map[string]string{"status/pump": online}))(t); got["status/pump"] != online {
		t.Errorf("the retained status is %q", got["status/pump"])
	}
	statusWatcher.expect(seen...)
}

func (c *cluster) channel(node int) *amqp.Channel {
	conn := nodes.Must(amqp.Dial("amqp://guest:guest@" + c.Address(node, "amqp")))(c.t)
	c.t.Cleanup(func() { _ = conn.Close() }) // the node may have been killed
	return nodes.Must(conn.Channel())(c.t)
}

// expectQueue removes messages from a queue until their bodies are complete.
func (c *cluster) expectQueue(queue string, complete func(bodies []string) bool) {
	c.t.Helper()
	ch := c.channel(3)
	var bodies []string
	c.await("the messages of queue "+queue, func() error {
		for !complete(bodies) {
			d, found, err := ch.Get(queue, true)
			if check(c.t, err); !found {
				return fmt.Errorf("got %q", bodies)
			}
			bodies = append(bodies, string(d.Body))
		}
		return nil
	})
}
