package clienttest

import (
	"strconv"
	"strings"
	"testing"

	"trine/internal/protocol/rabbitmq/amqp091"
)

func TestWideFanoutKeepsTheOrderOfEachQueue(t *testing.T) {
	ch := newHouse(t, amqp091.Options{}).channel()
	const queues = 40
	for i := range queues {
		declare(t, ch, "q"+strconv.Itoa(i), nil)
		ok(t, ch.QueueBind("q"+strconv.Itoa(i), "", "amq.fanout", false, nil))
	}
	// A commit submits all of its messages at once. The large one needs a second append to each queue.
	bodies := []string{"a", "b", strings.Repeat("c", 256<<10), "d", "e"}
	ok(t, ch.Tx())
	for range 2 {
		for _, body := range bodies {
			publish(t, ch, "amq.fanout", "", body)
		}
		ok(t, ch.TxCommit())
		for _, queue := range []string{"q0", "q" + strconv.Itoa(queues-1)} {
			for _, want := range bodies {
				if got := string(mustGet(t, ch, queue).Body); got != want {
					t.Fatalf("queue %s returned %.8q, want %.8q", queue, got, want)
				}
			}
		}
	}
}
