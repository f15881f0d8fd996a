//go:build !race

package node

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

// The test needs a burst of over 32 MiB, which stops three nodes for seconds under the race detector.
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
		}
		eventually(t, "all are acknowledged", func() bool { n, _ := to.count(); return n == sent })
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
	c.faults[3].Inject(vfs.Fault{Delay: hang.wait})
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
