//go:build full

package faults

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// TestDelayedRetrySurvivesFailover kills the leader of a quorum queue that has a delayed message and messages of
// several priorities.
func TestDelayedRetrySurvivesFailover(t *testing.T) {
	const delay = 5 * time.Second
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c := dev(t, 3)
	_, err := channel(t, c.Hosts[0]).QueueDeclare("jobs", true, false, false, false, amqp.Table{"x-queue-type": "quorum",
		"x-delayed-retry-type": "all", "x-delayed-retry-min": delay.Milliseconds()})
	must(err)
	c.Until(t, 2, c.Whole)
	ch := channel(t, c.Hosts[1])
	must(ch.Confirm(false))
	for _, priority := range []uint8{1, 9, 20, 5} {
		confirm, err := ch.PublishWithDeferredConfirm("", "jobs", false, false,
			amqp.Publishing{Priority: priority, Body: fmt.Append(nil, priority)})
		if must(err); !confirm.Wait() {
			t.Fatal("the message was refused")
		}
	}
	first, _, err := ch.Get("jobs", false)
	must(err)
	rejected := time.Now()
	must(first.Reject(true))
	// Once the leader has the rejection, it is committed before any later message is confirmed.
	for delayedMessages(t, c.Hosts[1]) != 1 && time.Since(rejected) < delay {
		time.Sleep(20 * time.Millisecond)
	}
	publish(t, c.Hosts[1], "jobs", []string{"default"})
	c.Do(t, "kill", 1)

	deliveries, err := channel(t, c.Hosts[2]).Consume("jobs", "", true, false, false, false, nil)
	must(err)
	var others []string
	for range 5 {
		select {
		case d := <-deliveries:
			if string(d.Body) != "20" {
				others = append(others, string(d.Body))
			} else if waited := time.Since(rejected); waited < delay-100*time.Millisecond ||
				d.Headers["x-acquired-count"] != int64(1) || d.Headers["x-delivery-count"] != int64(1) {
				t.Errorf("redelivered after %v with the headers %v", waited, d.Headers)
			}
		case <-time.After(time.Minute):
			t.Fatalf("timed out after %v", others)
		}
	}
	same(t, "deliveries", others, []string{"9", "5", "default", "1"})
}

func delayedMessages(t *testing.T, host string) int {
	response, err := http.Get("http://guest:guest@" + host + ":15672/api/queues/%2F/jobs")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var queue struct {
		Delayed int `json:"messages_delayed"`
	}
	if err := json.NewDecoder(response.Body).Decode(&queue); err != nil {
		t.Fatal(err)
	}
	return queue.Delayed
}
