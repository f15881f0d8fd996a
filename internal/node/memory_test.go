package node

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/journal/vfs"
)

func TestStalledLeaderBoundsItsBacklog(t *testing.T) {
	c := newCluster(t, 1)
	n, s := c.nodes[1], c.define(1, core.Definition{Name: "test/log", Policy: core.Single(core.FlushLazy)})
	var b record.Builder
	send := func(ack core.Ack) error {
		b.Reset(-1, -1, 1)
		b.Add(&core.Record{Stamp: 1, Value: make([]byte, mebibyte)})
		outcome := make(appended, 1)
		n.Log().Append([]core.Append{{Stream: s.ID, Ack: ack, Batch: b.Finish(), Here: true, To: outcome}})
		return <-outcome
	}
	eventually(t, "the stream accepts messages", func() bool { return send(core.AckCommit) == nil })
	hang := newStall(t)
	c.faults[1].Inject(vfs.Fault{Delay: hang.wait})
	for range behindBytes/mebibyte + 1 { // nothing holds back a producer that wants no acknowledgement
		if err := send(core.AckNone); err != nil && !n.memory.congested.Load() {
			t.Fatal(err)
		}
	}
	eventually(t, "the node is congested", n.memory.congested.Load)
	if err := send(core.AckNone); core.KindOf(err) != core.Unavailable {
		t.Errorf("a congested node answers %v", err)
	}
	hang.resume()
	eventually(t, "the stream accepts messages again", func() bool { return send(core.AckCommit) == nil })
}
