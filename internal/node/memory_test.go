package node

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/journal"
)

func TestStalledFollowerBoundsItsBacklogAndCatchesUp(t *testing.T) {
	c := newCluster(t, 3)
	var streams []core.StreamID
	for i := range behindBytes/mebibyte + 2 {
		streams = append(streams, c.define(1, core.Definition{Name: fmt.Sprint("test/", i), Policy: core.Majority(3),
			At: []core.NodeID{1, 2, 3}}).ID)
	}
	sick, to, sent := c.nodes[3], &tally{acked: map[uint64]core.Offset{}}, 0
	sendToAll := func(size int) { // through the sick node, which forwards
		for _, id := range streams {
			sent++
			sick.Log().Append([]core.Append{{Stream: id, To: to, Token: uint64(sent),
				Records: []core.Record{{Stamp: -1, Value: make([]byte, size)}}}})
			// One at a time: under the race detector, a burst of this size stops the nodes for seconds.
			eventually(t, "it is acknowledged", func() bool { n, _ := to.count(); return n == sent })
		}
	}
	caughtUp := func(end core.Offset) {
		for _, id := range streams {
			eventually(t, "node 3 has everything", func() bool {
				return answer(t, "survey", func(done func(core.Survey, error)) {
					sick.Log().Survey(core.SurveyAsk{Stream: id, Here: true}, done)
				}).Committed == end && sick.memory.queued.Load() == 0
			})
		}
	}
	sendToAll(1)
	caughtUp(1)
	hang := newStall(t)
	c.faults[3].Inject(journal.Fault{Delay: hang.wait})
	sendToAll(mebibyte)
	eventually(t, "node 3 is congested", sick.memory.congested.Load)
	before, _ := sick.Memory()
	sendToAll(mebibyte / 4)
	if held, behind := sick.Memory(); held > before+2*mebibyte || behind {
		t.Errorf("memory grew from %d to %d bytes; clients are slowed down: %t", before, held, behind)
	}
	hang.resume()
	caughtUp(3)
}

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
	c.faults[1].Inject(journal.Fault{Delay: hang.wait})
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
