package stomp

import (
	"testing"
	"time"

	"trine/internal/core"
)

func TestBacklogAlarmDoesNotInterruptACommit(t *testing.T) {
	n := defaultNode(t)
	consumer := n.connect().send("SUBSCRIBE|destination:q|id:1")
	nodes := n.Cluster().Nodes()
	nodes[0].Health.LargeStates = []core.StreamID{consumer.conn.subscriptions[idTag+"1"].Queue.Stream.ID}
	n.SetNodes(nodes)
	n.Advance(time.Second)

	p := n.connect().send("BEGIN|transaction:t", "SEND|destination:q|transaction:t||a",
		"SEND|destination:/topic/unroutable|transaction:t", "SEND|destination:q|transaction:t||b")
	p.send("COMMIT|transaction:t|receipt:done", "SEND|destination:q||later").want("RECEIPT done")
	consumer.run().want("MESSAGE a, MESSAGE b")
	if !p.held {
		t.Error("the socket is still read")
	}
}

func TestBusyConnectionReleasesPreallocatedInput(t *testing.T) {
	const arrived = 300_000
	p := defaultNode(t).connect()
	p.locked(func() {
		c, subscribe := p.conn, encode("SUBSCRIBE|destination:q|id:1") // waits for the declaration of its queue
		c.in = make([]byte, len(subscribe)+arrived, 1<<20)
		copy(c.in, subscribe)
		c.process()
		if len(c.in) != arrived || cap(c.in) > 2*arrived {
			t.Errorf("kept %d bytes in a buffer of %d, want only the %d that have arrived", len(c.in), cap(c.in), arrived)
		}
	})
}
