//go:build full

package faults

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

func mustDeclare(t *testing.T, ch *amqp.Channel, name string, args amqp.Table) {
	t.Helper()
	if _, err := ch.QueueDeclare(name, true, false, false, false, args); err != nil {
		t.Fatal(err)
	}
}

// awaitPage waits until a page of a node's HTTP port contains all texts.
func awaitPage(t *testing.T, host, path string, texts ...string) {
	t.Helper()
	var page []byte
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if response, err := http.Get("http://guest:guest@" + host + ":15672" + path); err == nil {
			page, _ = io.ReadAll(response.Body) // a truncated page is requested again
			response.Body.Close()
		}
		if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(string(page), text) }) {
			return
		}
	}
	t.Fatalf("%s lacks one of %q: %.2000s", path, texts, page)
}

// TestDeadLettersWaitForTheirTargetsWithoutDuplicates has three targets: one is healthy, the node of one is down for a
// while, and one is full until after the source has failed over.
func TestDeadLettersWaitForTheirTargetsWithoutDuplicates(t *testing.T) {
	const n = 600
	c := dev(t, 3)
	mustDeclare(t, channel(t, c.Hosts[2]), "down", nil)
	mustDeclare(t, channel(t, c.Hosts[0]), "source", amqp.Table{"x-queue-type": "quorum", "x-message-ttl": 0,
		"x-dead-letter-exchange": "amq.fanout", "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"})
	ch := channel(t, c.Hosts[1])
	mustDeclare(t, ch, "healthy", nil)
	mustDeclare(t, ch, "full", amqp.Table{"x-max-length": n, "x-overflow": "reject-publish"})
	publish(t, c.Hosts[1], "full", lines(n, n))
	for _, name := range []string{"down", "healthy", "full"} {
		if err := ch.QueueBind(name, "", "amq.fanout", false, nil); err != nil {
			t.Fatal(err)
		}
	}
	c.Until(t, 2, c.Whole)
	c.Do(t, "kill", 3)
	publish(t, c.Hosts[1], "source", lines(0, n))
	awaitPage(t, c.Hosts[1], "/api/queues/%2F/healthy", `"messages":600,`)
	awaitPage(t, c.Hosts[1], "/api/queues/%2F/source", `"messages":600,`, `"messages_dlx":600,`, `"messages_ready":0,`)
	awaitPage(t, c.Hosts[0], "/metrics", "trine_unforwarded_messages 600", "rabbitmq_queue_messages_dlx 600")
	for command, want := range map[string]string{"list": "DEAD LETTERS", "describe source": "600 waiting dead letters"} {
		if out, err := nodes.Trine(strings.Fields("queue " + command + " --http " + c.Hosts[1] + ":15672")...); !strings.Contains(out, want) {
			t.Errorf("trine queue %s lacks %q: %s (%v)", command, want, out, err)
		}
	}
	if err := errors.Join(
		ch.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"}),
		ch.QueueBind("full", "", "later", false, nil),
		ch.Publish("later", "", false, false, amqp.Publishing{Headers: amqp.Table{"x-delay": 1}}),
		ch.Publish("later", "", false, false, amqp.Publishing{Headers: amqp.Table{"x-delay": 3600_000}})); err != nil {
		t.Fatal(err)
	}
	awaitPage(t, c.Hosts[1], "/api/exchanges/%2F/later", `"messages_delayed":2,`, `"messages_overdue":1,`)
	if err := ch.ExchangeDelete("later", false, false); err != nil {
		t.Fatal(err)
	}
	c.Do(t, "start", 3)
	c.Until(t, 2, c.Whole)
	awaitPage(t, c.Hosts[1], "/api/queues/%2F/down", `"messages":600,`)

	// One free place admits exactly one dead letter. Once the source has committed that, it has also committed the
	// outcomes of all earlier writes, so its failover repeats none of them.
	awaitRejection(t, c.Hosts[0], "full")
	same(t, "the first message of the full queue", take(t, ch, "full", 1), lines(n, 1))
	awaitPage(t, c.Hosts[1], "/api/queues/%2F/source", `"messages_dlx":599,`)
	awaitRejection(t, c.Hosts[0], "full")
	c.Do(t, "kill", 1)
	awaitPage(t, c.Hosts[1], "/api/queues/%2F/source", `"messages_dlx":599,`)
	same(t, "the other messages of the full queue", take(t, ch, "full", n-1), lines(n+1, n-1))
	awaitPage(t, c.Hosts[1], "/api/queues/%2F/source", `"messages":0,`)
	for _, name := range []string{"down", "healthy", "full"} {
		awaitPage(t, c.Hosts[1], "/api/queues/%2F/"+name, `"messages":600,`)
	}
	same(t, "the healthy queue", peek(t, c.Hosts[1], "healthy", n), lines(0, n))
	same(t, "the queue that was full", slices.Sorted(slices.Values(peek(t, c.Hosts[1], "full", n))), lines(0, n))
}

// awaitRejection expects a full queue to reject a message. By then, it has also answered the node's earlier writes,
// so only the retry of the oldest dead letter can take a place that becomes free.
func awaitRejection(t *testing.T, host, queue string) {
	t.Helper()
	ch := channel(t, host)
	defer ch.Close()
	nodes.Check(t, ch.Confirm(false))
	if nodes.Must(ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{}))(t).Wait() {
		t.Fatalf("queue %s accepted a message although it should be full", queue)
	}
}

// take removes n messages from a queue, and returns their bodies.
func take(t *testing.T, ch *amqp.Channel, queue string, n int) (bodies []string) {
	t.Helper()
	for range n {
		d, found, err := ch.Get(queue, true)
		if err != nil || !found {
			t.Fatalf("failed to get message %d of %d from queue %s: %v", len(bodies)+1, n, queue, err)
		}
		bodies = append(bodies, string(d.Body))
	}
	return bodies
}

// moveInTransactions moves messages from the queue source to the queue target until an error or the end of ctx.
func moveInTransactions(ctx context.Context, host string, moved *atomic.Int64) error {
	const batch = 100
	conn, err := amqp.Dial("amqp://guest:guest@" + host + ":5672/")
	if err != nil {
		return err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	if err := errors.Join(ch.Tx(), ch.Qos(batch, 0, false)); err != nil {
		return err
	}
	deliveries, err := ch.Consume("source", "", false, false, false, false, nil)
	for pending := 0; err == nil && ctx.Err() == nil; {
		select {
		case d, open := <-deliveries:
			if !open {
				return amqp.ErrClosed
			}
			err = errors.Join(ch.Publish("", "target", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: d.Body}), d.Ack(false))
			if pending++; pending < batch {
				continue
			}
		case <-time.After(50 * time.Millisecond):
		}
		if err = errors.Join(err, ch.TxCommit()); err == nil {
			moved.Add(int64(pending))
		}
		pending = 0
	}
	return err
}

func TestTransactionsMoveEveryMessageWhileNodesAreKilled(t *testing.T) {
	const n = 100_000
	c := dev(t, 3)
	for i, name := range []string{"source", "target"} {
		mustDeclare(t, channel(t, c.Hosts[i]), name, amqp.Table{"x-queue-type": "quorum"})
	}
	c.Until(t, 1, c.Whole)
	publish(t, c.Hosts[0], "source", lines(0, n))
	var moved atomic.Int64
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for node := 1; node <= 3; node++ { // the worker is connected to the node that is killed
		ended := make(chan error, 1)
		go func() { ended <- moveInTransactions(ctx, c.Hosts[node-1], &moved) }()
		for end := time.Now().Add(time.Minute); moved.Load() < int64(node*n/5); time.Sleep(time.Millisecond) {
			if len(ended) > 0 || time.Now().After(end) {
				stop()
				t.Fatalf("the worker stopped after %d messages: %v", moved.Load(), <-ended)
			}
		}
		c.Do(t, "kill", node)
		<-ended
		c.Do(t, "start", node)
		c.Until(t, node, c.Whole)
	}
	ended := make(chan error, 1)
	go func() { ended <- moveInTransactions(ctx, c.Hosts[0], &moved) }()
	awaitPage(t, c.Hosts[0], "/api/queues/%2F/source", `"messages":0,`)
	if stop(); <-ended != nil {
		t.Error("the last worker failed")
	}
	target, err := channel(t, c.Hosts[0]).QueueDeclarePassive("target", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	got := slices.Compact(slices.Sorted(slices.Values(peek(t, c.Hosts[0], "target", target.Messages))))
	same(t, fmt.Sprintf("the target, with %d duplicates", target.Messages-len(got)), got, slices.Sorted(slices.Values(lines(0, n))))
}
