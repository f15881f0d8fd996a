package main

import (
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// TestAQueueOfALoneNodeIsPurged covers a purge by a leader that has no followers to consult.
func TestAQueueOfALoneNodeIsPurged(t *testing.T) {
	p := startOn(t, "127.0.65.2")
	conn, err := amqp091.Dial("amqp://guest:guest@" + p.at["amqp"] + "/")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if err := ch.Publish("", "q", false, false, amqp091.Publishing{Body: []byte("x")}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []int{1, 0} {
		if n, err := ch.QueuePurge("q", false); n != want || err != nil {
			t.Errorf("%d messages purged, wanted %d: %v", n, want, err)
		}
	}
}
