package clienttest

import (
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	amqp "trine/internal/protocol/rabbitmq/amqp091"
)

// atLeastOnce returns the arguments of a quorum queue that dead-letters to the exchange dlx.
func atLeastOnce() table {
	return table{"x-queue-type": "quorum", "x-dead-letter-exchange": "dlx", "x-dead-letter-strategy": "at-least-once",
		"x-overflow": "reject-publish"}
}

// declareFull declares a queue that rejects messages until its only one is consumed.
func declareFull(t *testing.T, ch *amqp091.Channel, name string) {
	t.Helper()
	declare(t, ch, name, table{"x-max-length": 1, "x-overflow": "reject-publish"})
	publish(t, ch, "", name, "older")
}

func wantDeliveries(t *testing.T, ch *amqp091.Channel, queue string, bodies ...string) {
	t.Helper()
	deliveries, err := ch.Consume(queue, queue, true, false, false, false, nil)
	ok(t, err)
	for _, want := range bodies {
		if got := string(receive(t, deliveries).Body); got != want {
			t.Fatalf("queue %s delivered %q, want %q", queue, got, want)
		}
	}
	nothing(t, deliveries)
	ok(t, ch.Cancel(queue, false))
}

// retryTime is long enough for two retries.
const retryTime = 400 * time.Millisecond

func TestDeadLetterWaitsForItsExchangeAndBinding(t *testing.T) {
	ch := newHouse(t, amqp.Options{}).channel()
	declare(t, ch, "q", atLeastOnce())
	publish(t, ch, "", "q", "x")
	ok(t, mustGet(t, ch, "q").Reject(false))
	time.Sleep(retryTime / 2)
	exchange(t, ch, "dlx", "fanout", nil)
	time.Sleep(retryTime / 2)
	bindTo(t, ch, "dead", "", "dlx")
	wantDeliveries(t, ch, "dead", "x")
}

func TestFullTargetGetsMessagesLaterAndOthersGetThemOnce(t *testing.T) {
	for name, move := range map[string]func(*testing.T, *amqp091.Channel){
		"dead letter": func(t *testing.T, ch *amqp091.Channel) {
			declare(t, ch, "q", atLeastOnce())
			publish(t, ch, "", "q", "x")
			ok(t, mustGet(t, ch, "q").Reject(false))
		},
		"delayed": func(t *testing.T, ch *amqp091.Channel) {
			exchange(t, ch, "later", "x-delayed-message", table{"x-delayed-type": "fanout"})
			ok(t, ch.ExchangeBind("dlx", "", "later", false, nil))
			ok(t, ch.Publish("later", "", false, false, amqp091.Publishing{Body: []byte("x"), Headers: table{"x-delay": 1}}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			ch := newHouse(t, amqp.Options{}).channel()
			exchange(t, ch, "dlx", "fanout", nil)
			exchange(t, ch, "random", "x-random", nil)
			ok(t, ch.ExchangeBind("random", "", "dlx", false, nil))
			declareFull(t, ch, "full")
			ok(t, ch.QueueBind("full", "", "dlx", false, nil))
			workers := []string{"a", "b", "c", "d", "e", "f"}
			for _, q := range workers {
				bindTo(t, ch, q, "", "random")
			}
			move(t, ch)
			time.Sleep(retryTime)
			wantDeliveries(t, ch, "full", "older", "x")
			stored := 0
			for _, q := range workers {
				stored += count(t, ch, q)
			}
			if stored != 1 {
				t.Errorf("the other queues have %d messages, want 1", stored)
			}
		})
	}
}

func TestWaitingDeadLettersCountTowardTheLimitAndArePurged(t *testing.T) {
	h := newHouse(t, amqp.Options{})
	ch, args := h.channel(), atLeastOnce()
	args["x-max-length"] = 1
	declare(t, ch, "q", args)
	ok(t, ch.Confirm(false))
	accepted := func() bool {
		confirm, err := ch.PublishWithDeferredConfirm("", "q", false, false, amqp091.Publishing{})
		ok(t, err)
		return confirm.Wait()
	}
	accepted()
	ok(t, mustGet(t, ch, "q").Reject(false))
	if count(t, ch, "q") != 0 || accepted() {
		t.Error("the dead letter is ready, or does not count toward the limit")
	}
	if _, err := h.channel().QueueDelete("q", false, true, false); err == nil {
		t.Fatal("the queue was deleted as empty")
	}
	if n, err := ch.QueuePurge("q", false); n != 1 || err != nil || !accepted() {
		t.Errorf("purged %d messages (%v), want 1 and room for the next", n, err)
	}
}

func TestFailedCommitRequeuesItsDeliveries(t *testing.T) {
	h := newHouse(t, amqp.Options{})
	ch := h.channel()
	declare(t, ch, "q", table{"x-queue-type": "quorum", "x-delivery-limit": 1})
	publish(t, ch, "", "q", "job")
	declareFull(t, ch, "target")
	count(t, ch, "target") // waits for the publishes
	commit := func() error {
		worker := h.channel()
		ok(t, worker.Tx())
		ok(t, mustGet(t, worker, "q").Ack(false))
		publish(t, worker, "", "target", "job")
		return worker.TxCommit()
	}
	for range 3 { // more than the delivery limit
		if commit() == nil {
			t.Fatal("the commit succeeded although its target is full")
		}
	}
	wantDeliveries(t, ch, "target", "older")
	ok(t, commit())
	wantDeliveries(t, ch, "target", "job")
	wantDeliveries(t, ch, "q")
}
