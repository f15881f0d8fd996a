package amqp091

import (
	"bytes"
	"log/slog"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/wire"
)

// heldSyncs is a broker whose calls of SyncFor complete only when the test says so.
type heldSyncs struct {
	*fronttest.Broker
	waiting []func(error)
}

type heldCluster struct {
	front.Cluster
	b *heldSyncs
}

func (b *heldSyncs) Cluster() front.Cluster { return heldCluster{b.Broker.Cluster(), b} }

func (c heldCluster) SyncFor(_ core.StreamID, done func(error)) {
	c.b.waiting = append(c.b.waiting, done)
}

func TestUnroutableMessagesShareOnlySyncsThatBeganAfterTheyArrived(t *testing.T) {
	b := &heldSyncs{Broker: fronttest.New()}
	t.Cleanup(b.Close)
	f := New(b, Options{Clock: b.Now, Log: slog.New(slog.DiscardHandler)})
	b.Idle()
	h := &hand{b: b.Broker}
	h.conn = f.Open(h)
	h.feed(hello())

	unroutable := func(n int) []byte { return bytes.Repeat(message091(nil, 1, "amq.direct", "nobody", "x", true), n) }
	completeSync := func(wantReturned int) {
		t.Helper()
		if len(b.waiting) != 1 {
			t.Fatalf("%d synchronizations are in progress, want 1", len(b.waiting))
		}
		done := b.waiting[0]
		b.waiting = nil
		done(nil)
		h.rest()
		if got := bytes.Count(h.said(), []byte("NO_ROUTE")); got != wantReturned {
			t.Fatalf("%d messages were returned, want %d", got, wantReturned)
		}
	}
	h.feed(unroutable(100))
	h.feed(unroutable(20))
	h.feed(unroutable(30))
	completeSync(100)
	h.feed(unroutable(1))
	completeSync(50)
	completeSync(1)

	h.feed(wire.AppendMethod(nil, 1, &wire.TxSelect{}))
	for range 2 {
		h.feed(unroutable(10))
		h.feed(wire.AppendMethod(nil, 1, &wire.TxCommit{}))
		completeSync(10)
	}
}
