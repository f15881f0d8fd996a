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
