package clienttest

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	amqp "trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/topology"
)

func withSettings(t *testing.T, settings ...string) (o amqp.Options) {
	t.Helper()
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		ok(t, o.Set(name, value))
	}
	return o
}

// publishPriorities publishes one message for each priority, with the priority as its body.
func publishPriorities(t *testing.T, ch *amqp091.Channel, prefix string, priorities ...uint8) {
	t.Helper()
	for _, p := range priorities {
		ok(t, ch.Publish("", "q", false, false, amqp091.Publishing{Priority: p, Body: fmt.Append(nil, prefix, p)}))
	}
}

func wantBodies(t *testing.T, ch *amqp091.Channel, want string) (all []amqp091.Delivery) {
	t.Helper()
	var got []string
	for range strings.Fields(want) {
		d := mustGet(t, ch, "q")
		all, got = append(all, d), append(got, string(d.Body))
	}
	if strings.Join(got, " ") != want {
		t.Fatalf("got %v, want %s", got, want)
	}
	return all
}

func wantCounters(t *testing.T, d amqp091.Delivery, acquired, failed any) {
	t.Helper()
	if d.Headers["x-acquired-count"] != acquired || d.Headers["x-delivery-count"] != failed {
		t.Fatalf("got the headers %v, want %v acquisitions and %v failures", d.Headers, acquired, failed)
	}
}

func TestQuorumQueueDeliversReturnedMessagesAndThenByPriority(t *testing.T) {
	ch := newHouse(t, amqp.Options{}).channel()
	declare(t, ch, "q", table{"x-queue-type": "quorum"})
	publishPriorities(t, ch, "", 3, 0, 5, 31, 200, 30) // this client omits the priority 0
	ds := wantBodies(t, ch, "31 200 30 5 0 3")
	publishPriorities(t, ch, "new", 31)
	ok(t, ds[5].Reject(true))
	ok(t, ds[0].Reject(true))
	wantBodies(t, ch, "3 31 new31")
}

func TestQuorumQueueOfAnOldDataDirectoryGainsPriorities(t *testing.T) {
	b := fronttest.New(fronttest.RealTime())
	ch := houseOver(t, b, withSettings(t, "quorum_queue.nack_counts_as_failure=false")).channel()
	declare(t, ch, "q", table{"x-queue-type": "quorum"})
	name := topology.StreamName("/", "q")
	old := *b.Streams().Lookup(name).Queue
	old.QueueOptions = core.QueueOptions{}
	remove := sync.OnceFunc(func() { b.ApplyNow(core.Change{Stream: name, Alter: &core.Alteration{Queue: &old}}) })
	b.Fail(func(verb, _ string) error { // removes the options before the first message, and keeps the reconciler from adding them
		if remove(); verb == "put" {
			return &core.Error{Kind: core.Refused}
		}
		return nil
	})
	publishPriorities(t, ch, "old", 2, 1, 9, 3)
	ok(t, mustGet(t, ch, "q").Reject(true))
	d := wantBodies(t, ch, "old2")[0]
	wantCounters(t, d, int64(1), int64(1))

	b.Fail(nil)
	b.SetVersion(core.ClusterVersion) // reviews all queues, as the start of a node does
	until(t, "the queue is upgraded", func() bool {
		return b.Streams().Lookup(name).Queue.StrictPriorities
	})
	publishPriorities(t, ch, "new", 1, 9)
	ok(t, d.Nack(false, true))
	wantCounters(t, wantBodies(t, ch, "old2 new9 old1 old9 old3 new1")[0], int64(2), int64(1))
}

func TestNackCountsTowardTheDeliveryLimitUnlessConfigured(t *testing.T) {
	for _, counts := range []bool{true, false} {
		ch := newHouse(t, withSettings(t, fmt.Sprint("quorum_queue.nack_counts_as_failure=", counts))).channel()
		declare(t, ch, "dead", nil)
		declare(t, ch, "q", table{"x-queue-type": "quorum", "x-delivery-limit": 1,
			"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
		publish(t, ch, "", "q", "poison")
		ok(t, mustGet(t, ch, "q").Reject(true))
		d := mustGet(t, ch, "q")
		wantCounters(t, d, int64(1), int64(1))
		if ok(t, d.Nack(false, true)); !counts {
			wantCounters(t, mustGet(t, ch, "q"), int64(2), int64(1))
			//lint:ignore SA1019 clients in use still call it
			ok(t, ch.Recover(true))
			d = mustGet(t, ch, "q")
			wantCounters(t, d, int64(3), int64(1))
			ok(t, d.Reject(true))
		}
		mustGet(t, ch, "dead")
	}
}

func TestDelayedRetryHoldsBackOnlyTheFailedMessage(t *testing.T) {
	h := newHouse(t, amqp.Options{})
	ch := h.channel()
	declare(t, ch, "q", table{"x-queue-type": "quorum", "x-delayed-retry-type": "failed", "x-delayed-retry-min": 3_600_000})
	publishPriorities(t, ch, "", 2, 1)
	ok(t, mustGet(t, ch, "q").Reject(true))
	ok(t, wantBodies(t, ch, "1")[0].Ack(false))
	empty(t, ch, "q")
	if n, err := ch.QueuePurge("q", false); n != 1 || err != nil {
		t.Errorf("purged %d messages: %v", n, err)
	}

	declare(t, ch, "short", table{"x-queue-type": "quorum", "x-delayed-retry-type": "all", "x-delayed-retry-min": 100})
	publish(t, ch, "", "short", "m")
	ds := consume(t, ch, "short", false)
	d, rejected := receive(t, ds), time.Now()
	ok(t, d.Reject(true))
	if wantCounters(t, receive(t, ds), int64(1), int64(1)); time.Since(rejected) < 50*time.Millisecond {
		t.Errorf("redelivered after %v", time.Since(rejected))
	}
}

func TestInvalidQuorumArgumentsAreRefused(t *testing.T) {
	conn := newHouse(t, amqp.Options{}).dial()
	for name, value := range (table{"x-delayed-retry-type": "sometimes", "x-delayed-retry-min": -1,
		"x-delayed-retry-max": "long", "x-consumer-disconnected-timeout": -1}) {
		_, err := open(t, conn).QueueDeclare("q", true, false, false, false, table{"x-queue-type": "quorum", name: value})
		if err == nil || !strings.Contains(err.Error(), "invalid arg '"+name+"'") {
			t.Errorf("%s=%v: %v", name, value, err)
		}
	}
}

func TestConsumerTimeoutClosesTheChannelByDefault(t *testing.T) {
	ch := newHouse(t, amqp.Options{}).channel()
	closed := ch.NotifyClose(make(chan *amqp091.Error, 1))
	declare(t, ch, "q", table{"x-queue-type": "quorum", "x-consumer-timeout": 3_600_000})
	publishPriorities(t, ch, "", 2, 1)
	mustGet(t, ch, "q") // an older delivery with a longer timeout must not hide the next one
	_, err := ch.Consume("q", "", false, false, false, false, table{"x-consumer-timeout": 20})
	ok(t, err)
	if e := receive(t, closed); !strings.Contains(e.Reason, "Timeout value used: 20 ms") {
		t.Error(e)
	}
}

func TestConsumerTimeoutCanCancelOnlyTheConsumer(t *testing.T) {
	ch := newHouse(t, withSettings(t, "quorum_queue.consumer_timeout_action=cancel_consumer")).channel()
	canceled := ch.NotifyCancel(make(chan string, 1))
	declare(t, ch, "q", table{"x-queue-type": "quorum"})
	publish(t, ch, "", "q", "m")
	_, err := ch.Consume("q", "slow", false, false, false, false, table{"x-consumer-timeout": 100})
	ok(t, err)
	if tag := receive(t, canceled); tag != "slow" {
		t.Fatalf("canceled %q", tag)
	}
	d := mustGet(t, ch, "q")
	wantCounters(t, d, int64(1), nil)

	ok(t, ch.Ack(1, false)) // too late, so it must not remove the message or close the channel
	ok(t, d.Reject(true))
	wantCounters(t, mustGet(t, ch, "q"), int64(2), int64(1))
}

func TestQuorumQueueIsRedeclaredAsClassicOnlyIfConfigured(t *testing.T) {
	for _, c := range []struct {
		relaxed, want bool
		ttl           int
	}{{true, true, 5000}, {true, false, 6000}, {false, false, 5000}} {
		ch := newHouse(t, withSettings(t, fmt.Sprint("quorum_queue.property_equivalence.relaxed_checks_on_redeclaration=", c.relaxed))).channel()
		declare(t, ch, "q", table{"x-queue-type": "quorum", "x-message-ttl": 5000, "x-delivery-limit": 3})
		_, err := ch.QueueDeclare("q", true, false, false, false, table{"x-queue-type": "classic", "x-message-ttl": c.ttl})
		if (err == nil) != c.want {
			t.Errorf("%+v: got the error %v", c, err)
		}
	}
}

func TestQuorumQueueGetsTheConfiguredNumberOfReplicas(t *testing.T) {
	b := fronttest.New(fronttest.RealTime())
	ch := houseOver(t, b, withSettings(t, "quorum_queue.initial_cluster_size=5")).channel()
	declare(t, ch, "default", table{"x-queue-type": "quorum"})
	declare(t, ch, "explicit", table{"x-queue-type": "quorum", "x-quorum-initial-group-size": 3})
	for name, want := range map[string]int{"default": 5, "explicit": 3} {
		if got := b.Streams().Lookup("amqp/q/%2F/" + name).Policy.Copies; got != want {
			t.Errorf("queue %s has %d replicas, want %d", name, got, want)
		}
	}
}
