package stomp

import (
	"testing"

	amqp "trine/internal/protocol/rabbitmq/wire"
)

// A message without a queue makes a commit wait until the node's metadata is current.
var transactionThatWaits = []string{"BEGIN|transaction:t", "SEND|destination:q|transaction:t||a",
	"SEND|destination:/topic/unroutable|transaction:t", "SEND|destination:q|transaction:t||b"}

func TestForcedCloseDuringACommitStoresAllMessagesOrNone(t *testing.T) {
	n := defaultNode(t)
	consumer := n.connect().send("SUBSCRIBE|destination:q|id:1")
	p := n.connect().send(transactionThatWaits...)
	p.locked(func() {
		_ = p.conn.Feed(p.Now(), encode("COMMIT|transaction:t"))
		if !p.conn.suspended() {
			t.Error("the commit does not wait")
		}
		p.conn.Dismiss("closed by the test")
	})
	p.run().want("ERROR connection_forced, EOF")
	if got := consumer.run().received(); got != "" && got != "MESSAGE a, MESSAGE b" {
		t.Errorf("the consumer received %q, want both messages or none", got)
	}
}

func TestCommitRoutesWithTheBindingsAtThatTime(t *testing.T) {
	p := defaultNode(t).connect().send("BEGIN|transaction:t", "SEND|destination:/topic/t|transaction:t||a")
	p.send("SUBSCRIBE|destination:/topic/t|id:1", "COMMIT|transaction:t").want("MESSAGE a")
}

func TestCommitStoresNothingIfAnExchangeWasDeleted(t *testing.T) {
	n := defaultNode(t)
	consumer := n.connect().send("SUBSCRIBE|destination:q|id:1")
	done := func(err error) {
		if err != nil {
			t.Error(err)
		}
	}
	channel := consumer.conn.channel
	consumer.locked(func() { channel.DeclareExchange(&amqp.ExchangeDeclare{Exchange: "x", Type: "fanout"}, done) }).run()
	p := n.connect().send("BEGIN|transaction:t", "SEND|destination:q|transaction:t||a", "SEND|destination:/exchange/x|transaction:t")
	consumer.locked(func() { channel.DeleteExchange("x", false, done) }).run()
	p.send("COMMIT|transaction:t").want("ERROR not_found, EOF")
	consumer.run().want("")
}
