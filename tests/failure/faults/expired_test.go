package faults

import (
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// TestMessagesThatExpireWhileTheirNodeIsDownAreDeadLettered kills the only node of a classic queue and
// starts it once its messages have expired: it decides about them before it serves clients.
func TestMessagesThatExpireWhileTheirNodeIsDownAreDeadLettered(t *testing.T) {
	c := dev(t, 1)
	ch := channel(t, c.Hosts[0])
	const ttl = 1500 * time.Millisecond
	for name, args := range map[string]amqp.Table{"dead": nil, "short": {"x-message-ttl": ttl.Milliseconds(),
		"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}} {
		if _, err := ch.QueueDeclare(name, true, false, false, false, args); err != nil {
			t.Fatal(err)
		}
	}
	want := lines(0, 300) // more than a queue forwards at once
	publish(t, c.Hosts[0], "short", want)
	c.Do(t, "kill", 1)
	time.Sleep(ttl)
	c.Do(t, "start", 1)
	same(t, "dead letters", peek(t, c.Hosts[0], "dead", len(want)), want)
}
