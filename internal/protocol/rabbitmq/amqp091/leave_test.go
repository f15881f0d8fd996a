package amqp091

import (
	"io"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

var declareMine = wire.AppendMethod(nil, 1, &wire.QueueDeclare{Queue: "mine", Exclusive: true})

func (h *hand) stored(queue string) bool {
	return h.b.Streams().Lookup(topology.StreamName("/", queue)) != nil
}

// TestExclusiveQueueGoesWithAConnectionLostWhileItIsDeclared loses the connection before the answer:
// nobody else may use the queue, nor remove it.
func TestExclusiveQueueGoesWithAConnectionLostWhileItIsDeclared(t *testing.T) {
	h := newHand(t)
	h.feed(hello())
	h.Lock()
	if err := h.conn.Feed(h.b.Now(), declareMine); err != nil {
		t.Fatal(err)
	}
	h.conn.Closed(h.b.Now(), io.EOF)
	h.Unlock()
	h.b.Idle()
	if h.stored("mine") {
		t.Error("the queue outlives its connection")
	}
}

// TestExclusiveQueueIsRemovedOnceTheCatalogTakesIt ends the connection while the cluster agrees on nothing.
func TestExclusiveQueueIsRemovedOnceTheCatalogTakesIt(t *testing.T) {
	h := newHand(t)
	h.feed(append(hello(), declareMine...))
	if !h.stored("mine") {
		t.Fatal("there is no queue")
	}
	var tries atomic.Int32
	h.b.Fail(func(verb, _ string) error {
		if verb == "put" && tries.Add(1) == 1 {
			return &core.Error{Op: verb, Kind: core.NoLeader}
		}
		return nil
	})
	h.Lock()
	h.conn.Closed(h.b.Now(), io.EOF)
	h.Unlock()
	for end := time.Now().Add(30 * time.Second); h.stored("mine"); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("the queue is there after %d tries", tries.Load())
		}
	}
	if tries.Load() < 2 {
		t.Error("its removal did not fail once")
	}
}
