//go:build full

package faults

import (
	"fmt"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

func openChannel(t *testing.T, address string) (*amqp.Connection, *amqp.Channel) {
	conn := nodes.Must(amqp.Dial("amqp://guest:guest@" + address))(t)
	t.Cleanup(func() { conn.Close() })
	return conn, nodes.Must(conn.Channel())(t)
}

func awaitReadyMessages(t *testing.T, ch *amqp.Channel, queue string, want int) {
	t.Helper()
	nodes.Poller{Timeout: time.Minute, Interval: 100 * time.Millisecond}.Eventually(t, func() error {
		if q, err := ch.QueueDeclarePassive(queue, false, false, false, false, nil); err != nil || q.Messages != want {
			return fmt.Errorf("queue %q has %d ready messages (%v), want %d", queue, q.Messages, err, want)
		}
		return nil
	})
}

func TestStatusNamesTheMessagesOfACrashingWorkerUntilTheyAreRequeued(t *testing.T) {
	const messages = 200
	c := devWithDefaultTimeout(t, 3)
	_, ch := openChannel(t, c.Address(1, "amqp"))
	nodes.Must(ch.QueueDeclare("jobs", true, false, false, false, amqp.Table{"x-queue-type": "quorum"}))(t)
	nodes.Publish(t, ch, "jobs", lines(0, messages))
	for range 21 {
		conn, worker := openChannel(t, c.Address(2, "amqp"))
		deliveries := nodes.Must(worker.Consume("jobs", "", false, false, false, false, nil))(t)
		for range messages {
			<-deliveries
		}
		nodes.Check(t, conn.Close())
	}
	c.Do(t, "kill", 1)
	trine := func(node int, command string) string {
		out, _ := nodes.Shell("$0 " + command + " --http " + c.Address(node, "http"))
		return out
	}
	awaitWarning := func(node int, want bool) {
		const warning = `queue "jobs" has set aside 200 messages after too many failed deliveries; fix the consumer, then run: trine queue requeue`
		nodes.Poller{Timeout: time.Minute, Interval: 100 * time.Millisecond}.Eventually(t, func() error {
			if status := trine(node, "status"); strings.Contains(strings.Join(strings.Fields(status), " "), warning) != want {
				return fmt.Errorf("want a warning: %v; got the status %s", want, status)
			}
			return nil
		})
	}
	awaitWarning(2, true)
	awaitWarning(3, true)
	if out := trine(2, "queue requeue jobs") + trine(3, "queue requeue jobs"); !strings.Contains(out, "Requeued 200 messages") {
		t.Errorf("got the output %s", out)
	}
	_, ch = openChannel(t, c.Address(3, "amqp"))
	awaitReadyMessages(t, ch, "jobs", messages)
	awaitWarning(2, false)
}

func TestDeclarationDuringAPauseKeepsTheMessagesAndBindingsOfATransientQueue(t *testing.T) {
	c := devWithDefaultTimeout(t, 3)
	owner, ch := openChannel(t, c.Address(2, "amqp"))
	closed := owner.NotifyClose(make(chan *amqp.Error, 1))
	nodes.Must(ch.QueueDeclare("jobs", false, false, false, false, nil))(t)
	nodes.Check(t, ch.QueueBind("jobs", "", "amq.fanout", false, nil))
	nodes.Publish(t, ch, "jobs", lines(0, 100))
	nodes.Check(t, ch.Qos(10, 0, false))
	<-nodes.Must(ch.Consume("jobs", "", false, false, false, false, nil))(t)
	_, other := openChannel(t, c.Address(1, "amqp"))

	c.Do(t, "pause", 2)
	time.Sleep(2 * time.Second)                                                // the node is suspended
	nodes.Must(other.QueueDeclare("jobs", false, false, false, false, nil))(t) // it does not wait for the node
	nodes.Check(t, other.Publish("amq.fanout", "", false, false, amqp.Publishing{}))
	c.Do(t, "resume", 2)

	awaitReadyMessages(t, other, "jobs", 101)
	select {
	case <-closed: // which makes its client subscribe again
	case <-time.After(time.Minute):
		t.Error("the consumer of the replaced queue is still connected")
	}
	nodes.Must(other.QueuePurge("jobs", false))(t)
	c.Until(t, 1, c.Whole)
}
