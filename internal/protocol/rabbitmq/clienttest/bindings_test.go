package clienttest

import (
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	amqp "trine/internal/protocol/rabbitmq/amqp091"
)

// The client encodes a table in the random order of a Go map.
func TestOrderOfArgumentsDoesNotDistinguishBindings(t *testing.T) {
	h := newHouse(t, amqp.Options{})
	ch := h.channel()
	declare(t, ch, "q", nil)
	arguments := func(last int) amqp091.Table { return amqp091.Table{"a": 1, "b": 2, "c": 3, "d": 4, "e": last} }
	expect := func(want int) {
		t.Helper()
		if got := len(h.front.View().Bindings("/")); got != want {
			t.Fatalf("got %d bindings, want %d", got, want)
		}
	}
	ok(t, ch.QueueBind("q", "", "amq.headers", false, arguments(6)))
	for range 10 {
		ok(t, ch.QueueBind("q", "", "amq.headers", false, arguments(5)))
		ok(t, ch.QueueBind("q", "", "amq.headers", false, arguments(5)))
		expect(2)
		ok(t, ch.QueueUnbind("q", "", "amq.headers", arguments(5)))
		expect(1)
	}
}
