//go:build full

package drill

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// channel opens an AMQP channel to a node.
func (c *trio) channel(n int) *amqp.Channel {
	c.t.Helper()
	conn, err := amqp.Dial("amqp://guest:guest@" + c.at(n, 5672))
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return ch
}

// largeMessagesSurviveARollback checks that an upgraded node replicates large messages to the previous release,
// and that this release reads the segments that they are stored in.
func largeMessagesSurviveARollback(t *testing.T, older, program string) {
	c, queues := newTrio(t), []string{"classic", "quorum"}
	for n := 1; n <= 3; n++ {
		c.start(older, n)
	}
	c.ready(1, 2, 3)
	ch := c.channel(1)
	for _, kind := range queues {
		if _, err := ch.QueueDeclare(kind, true, false, false, false, amqp.Table{"x-queue-type": kind}); err != nil {
			t.Fatal(err)
		}
	}
	c.stop(1)
	c.start(program, 1)
	c.ready(1)
	c.stop(3) // each message of the quorum queue now needs one node of each release

	var bodies [][]byte
	ch = c.channel(1)
	for i, size := range []int{100, 6 << 20, 100, 5 << 20} {
		body := make([]byte, size)
		rand.NewChaCha8([32]byte{byte(i)}).Read(body)
		bodies = append(bodies, body)
		for _, queue := range queues {
			confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body})
			if err != nil || !confirm.Wait() {
				t.Fatalf("queue %s did not confirm %d bytes: %v", queue, size, err)
			}
		}
	}

	c.kill(1)
	c.start(older, 1)
	c.ready(1)
	for _, queue := range queues {
		deliveries, err := c.channel(1).Consume(queue, "", true, false, false, false, nil)
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range bodies {
			select {
			case d := <-deliveries:
				if !bytes.Equal(d.Body, want) {
					t.Fatalf("queue %s: message %d has %d bytes, and differs from the %d that were sent", queue, i, len(d.Body), len(want))
				}
			case <-time.After(time.Minute):
				t.Fatalf("queue %s: message %d was not delivered", queue, i)
			}
		}
	}
}
