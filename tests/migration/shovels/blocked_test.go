//go:build full

package shovels

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

// fragile are the arguments of a queue that discards a message after one failed delivery.
var fragile = object{"x-queue-type": "quorum", "x-delivery-limit": 0}

// limit declares a queue that rejects messages when it has one, and returns a function that lifts the limit.
func (b broker) limit(t *testing.T, queue string) (lift func()) {
	t.Helper()
	check(t, b.api(guest, "PUT", "policies/%2F/"+queue, object{"pattern": "^" + queue + "$", "apply-to": "queues",
		"definition": object{"max-length": 1, "overflow": "reject-publish"}}, nil))
	b.fill(t, queue, nil, 0, 0)
	return func() { check(t, b.api(guest, "DELETE", "policies/%2F/"+queue, nil, nil)) }
}

// expectExactly checks that a queue receives the numbers from 0 to n-1 once and in order.
func (b broker) expectExactly(t *testing.T, queue string, n int) {
	t.Helper()
	b.awaitReady(t, queue, n, n)
	if duplicates := b.drain(t, queue, n); duplicates > 0 {
		t.Errorf("queue %s has %d duplicates", queue, duplicates)
	}
}

func TestBlockedDestinationLosesNothing(t *testing.T) {
	remote, local := startCluster(t, []string{"127.0.64.1"})[0], startCluster(t, []string{"127.0.64.2"})[0]
	const large, count = 256 << 10, 100 // more than a connection keeps in memory

	t.Run("a shovel reads its whole prefetch window, and outlasts the consumer timeout", func(t *testing.T) {
		remote.fill(t, "large", object{"x-queue-type": "quorum", "x-delivery-limit": 0, "x-consumer-timeout": 1000}, count, large)
		lift := local.limit(t, "large")
		local.shovel(t, guest, "large", object{"src-uri": remote.uri(), "src-queue": "large", "dest-queue": "large"})
		local.await(t, "large", "trine_state:blocked", fmt.Sprint("pending:", count-1))
		metrics, err := nodes.Shell("curl -su " + guest + " http://" + local.host + ":15672/metrics")
		check(t, err)
		check(t, contains(metrics, fmt.Sprint(`trine_transfer_messages_pending{kind="shovel"} `, count-1)))
		lift()
		local.expectExactly(t, "large", count)
	})
	t.Run("federation reads its whole prefetch window, and gives each queue one copy", func(t *testing.T) {
		lift := local.limit(t, "full")
		local.fill(t, "healthy", nil, 0, 0)
		for _, queue := range []string{"full", "healthy"} {
			check(t, local.channel(t).QueueBind(queue, "", "amq.fanout", false, nil))
		}
		check(t, local.api(guest, "PUT", "parameters/federation-upstream/%2F/remote", object{"value": object{"uri": remote.uri()}}, nil))
		check(t, local.api(guest, "PUT", "policies/%2F/federated", object{"pattern": `^amq\.fanout$`, "apply-to": "exchanges",
			"definition": object{"federation-upstream": "remote"}}, nil))
		awaitLink := func(want string) {
			eventually(t, func() error {
				var links []object
				check(t, local.api(guest, "GET", "federation-links", nil, &links))
				return contains(fmt.Sprint(links), want)
			})
		}
		awaitLink("status:running")
		ch := remote.channel(t)
		for i := range count {
			check(t, ch.Publish("amq.fanout", "", false, false, amqp.Publishing{Body: fmt.Appendf(nil, "%-*d", large, i)}))
		}
		awaitLink(fmt.Sprint("pending:", count-1))
		lift()
		awaitLink(fmt.Sprint("forwarded:", count))
		local.expectExactly(t, "healthy", count)
		local.expectExactly(t, "full", count)
	})
	t.Run("a full queue does not block the other queues of an exchange", func(t *testing.T) {
		lift, ch := local.limit(t, "stuck"), local.channel(t)
		for _, queue := range []string{"mixed", "flowing"} {
			local.fill(t, queue, nil, 0, 0)
		}
		check(t, ch.QueueBind("mixed", "*", "amq.topic", false, nil))
		for _, binding := range [][2]string{{"stuck", "both"}, {"flowing", "both"}, {"flowing", "one"}} {
			check(t, ch.QueueBind(binding[0], binding[1], "amq.direct", false, nil))
		}
		local.shovel(t, guest, "mixed", object{"src-queue": "mixed", "dest-exchange": "amq.direct", "src-prefetch-count": 10})
		for i := range count {
			key := "one"
			if i < 5 {
				key = "both"
			}
			check(t, ch.Publish("amq.topic", key, false, false, amqp.Publishing{Body: fmt.Append(nil, i)}))
		}
		local.await(t, "mixed", "trine_state:blocked", "pending:4", fmt.Sprint("forwarded:", count-4))
		lift()
		local.await(t, "mixed", "trine_state:running", "pending:0")
		local.expectExactly(t, "flowing", count)
		local.expectExactly(t, "stuck", 5)
	})
	t.Run("a lost destination connection is not a failed delivery", func(t *testing.T) {
		local.fill(t, "cut", fragile, 10, 1)
		lift := remote.limit(t, "cut")
		local.shovel(t, guest, "cut", object{"src-queue": "cut", "dest-uri": remote.uri(), "dest-queue": "cut"})
		local.await(t, "cut", "trine_state:blocked", "pending:9")
		var connections []object
		check(t, remote.api(guest, "GET", "connections", nil, &connections))
		for _, c := range connections {
			if strings.Contains(fmt.Sprint(c), "Shovel cut") {
				check(t, remote.api(guest, "DELETE", "connections/"+url.PathEscape(c["name"].(string)), nil, nil))
			}
		}
		eventually(t, func() error { return contains(local.Output(), "CONNECTION_FORCED") })
		lift()
		remote.drain(t, "cut", 10)
	})
	t.Run("a message that is too large for the destination stays on the source", func(t *testing.T) {
		check(t, remote.api(guest, "PUT", "queues/%2F/wide", object{"durable": true}, nil))
		local.fill(t, "wide", fragile, 3, 1)
		check(t, local.channel(t).Publish("", "wide", false, false, amqp.Publishing{Headers: amqp.Table{"h": strings.Repeat("x", 10_000)}}))
		local.shovel(t, guest, "wide", object{"src-queue": "wide", "dest-uri": remote.uri() + "?frame_max=8192", "dest-queue": "wide"})
		local.await(t, "wide", "trine_state:terminated", "frame_max is 8192", "pending:1")
		remote.drain(t, "wide", 3)
		time.Sleep(time.Second) // five attempts
		local.await(t, "wide", "trine_state:terminated", "pending:1")
	})
}
