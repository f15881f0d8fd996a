package node

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

const mebibyte = 1 << 20

// TestMessagesCountAsReadyUntilTheyAreDelivered holds back the reads of the first deliveries after a restart.
func TestMessagesCountAsReadyUntilTheyAreDelivered(t *testing.T) {
	const messages = 5
	c := newCluster(t, 1)
	s := c.define(1, core.Definition{Name: "test/queue", Policy: core.Single(core.FlushEach),
		Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
	for range messages { // large enough to leave the stream's tail
		outcome := make(appended, 1)
		c.nodes[1].Log().Append([]core.Append{{Stream: s.ID, Ack: core.AckCommit, To: outcome,
			Records: []core.Record{{Stamp: -1, Value: make([]byte, mebibyte)}}}})
		if err := <-outcome; err != nil {
			t.Fatal(err)
		}
	}
	c.nodes[1].Close()
	c.start(1)
	n := c.nodes[1]
	inspect := func() core.QueueInfo {
		return answer(t, "inspect", func(done func(core.QueueInfo, error)) { n.Queue().Inspect(s.ID, done) })
	}
	inspect()
	hang, got := newStall(t), make(taker, messages)
	c.faults[1].Inject(vfs.Fault{Op: vfs.OpRead, Delay: hang.wait})
	answer(t, "attach", func(done func(bool, error)) {
		n.Queue().Attach(core.Attach{Stream: s.ID, Consumer: 1, Messages: -1, Bytes: 1 << 30}, got,
			func(err error) { done(true, err) })
	})
	eventually(t, "the queue waits for the disk", func() bool { return hang.waiting.Load() > 0 })
	if i := inspect(); len(got) > 0 || i.Ready != messages || i.Lent != 0 || i.Consumers[0].Lent != 0 {
		t.Errorf("while the read hangs, %d messages are delivered, and the queue reports %+v", len(got), i)
	}
	hang.resume()
	eventually(t, "all are delivered", func() bool { return len(got) == messages })
	if i := inspect(); i.Ready != 0 || i.Lent != messages {
		t.Errorf("after the deliveries, the queue reports %+v", i)
	}
}
