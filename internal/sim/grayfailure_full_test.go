//go:build full

package sim

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
)

var otherGrayFailures = []grayFailure{
	{"flushes of 3 s", func(w *World) { w.Nodes[0].SlowDisk(3 * core.Second) }, 2 * core.Second,
		func(h core.Health) bool { return h.Disk == core.DiskStalled && h.Demoted }},
	{"slow disk", func(w *World) { w.Nodes[0].SlowDisk(300 * core.Millisecond) }, 2 * core.Second,
		func(h core.Health) bool { return h.Disk == core.DiskSlow && h.Demoted }},
	{"2 does not hear 1", func(w *World) { w.Drop(1, 2) }, 2500 * core.Millisecond,
		func(h core.Health) bool { return slices.Equal(h.Unreachable, []core.NodeID{2}) }},
	{"no connection between 1 and 2", func(w *World) { w.Disconnect(1, 2) }, 2500 * core.Millisecond,
		func(h core.Health) bool { return slices.Equal(h.Unreachable, []core.NodeID{2}) }},
}

func TestClientsContinueUnderOtherGrayFailures(t *testing.T) {
	t.Parallel()
	checkGrayFailures(t, 3, otherGrayFailures)
}

func TestClientsOfFiveNodesContinueUnderGrayFailures(t *testing.T) {
	t.Parallel()
	checkGrayFailures(t, 5, slices.Concat(basicGrayFailures, otherGrayFailures))
}

func TestClientsContinueWhenAStalledNodeIsPartiallyConnected(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ stalled, peer core.NodeID }{{1, 2}, {2, 1}, {2, 3}} { // node 1 leads the metadata
		t.Run(fmt.Sprintf("%d cut from %d", c.stalled, c.peer), func(t *testing.T) {
			w, meters := meteredCluster(t, 1, 3)
			w.Disconnect(c.stalled, c.peer)
			w.Nodes[c.stalled-1].StallDisk()
			w.Run(6 * core.Second)
			for _, m := range meters {
				if m.longest() > 2500*core.Millisecond {
					t.Errorf("%s: interrupted for %d ms", m.st.Name, m.longest()/core.Millisecond)
				}
			}
		})
	}
}

func TestAlternatingDiskInterruptsClientsOnce(t *testing.T) {
	t.Parallel()
	w, meters := meteredCluster(t, 1, 3)
	for range 6 {
		w.Nodes[0].StallDisk()
		w.Run(5 * core.Second)
		w.Nodes[0].RepairDisk()
		w.Run(5 * core.Second)
	}
	for _, m := range meters {
		if len(m.pauses) > 1 {
			t.Errorf("%s: interruptions %v", m.st.Name, m.pauses)
		}
	}
}

func TestEquallySlowDisksMoveNoLeadership(t *testing.T) {
	t.Parallel()
	for _, flush := range []core.Time{150 * core.Millisecond, 600 * core.Millisecond, 3 * core.Second} {
		w, _ := meteredCluster(t, 1, 3)
		before := epochs(w.Nodes[0])
		w.SlowDisks(flush)
		w.Run(15 * core.Second)
		w.Repair()
		w.Run(10 * core.Second)
		if now := epochs(w.Nodes[0]); now != before {
			t.Errorf("flushes of %d ms: %d leaderships moved", flush/core.Millisecond, now-before)
		}
	}
}
