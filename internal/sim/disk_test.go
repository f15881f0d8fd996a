package sim

import (
	"testing"

	"trine/internal/core"
)

func TestLastingDiskFaultsAreMeasured(t *testing.T) {
	t.Parallel()
	rep := runWith(1, 1, nil, "", func(r *runner) {
		if !r.begin() {
			return
		}
		n := r.w.Nodes[0]
		probe := func() core.DiskStats {
			n.probeDisk()
			r.w.Run(2 * core.Second)
			n.monitor.reported = 0
			events := n.measure(nil)
			return *events[len(events)-1].Disk
		}
		n.StallDisk()
		if got := probe(); got.Pending < 2*core.Second {
			t.Errorf("stalled disk: %+v", got)
		}
		n.RepairDisk()
		if got := probe(); got.Pending > 10*core.Millisecond || got.Full {
			t.Errorf("repaired disk: %+v", got)
		}
		n.SlowDisk(300 * core.Millisecond)
		if got := probe(); got.Latency/core.Millisecond != 300 {
			t.Errorf("slow disk: %+v", got)
		}
		n.FillDisk(NoSpace)
		if got := probe(); !got.Full || got.Free != 0 {
			t.Errorf("full disk: %+v", got)
		}
	})
	for _, f := range rep.Broken {
		t.Error(f)
	}
}

func TestOnlyFinishedFlushesCountAsCompleted(t *testing.T) {
	t.Parallel()
	rep := runWith(1, 1, nil, "", func(r *runner) {
		if !r.begin() {
			return
		}
		n := r.w.Nodes[0]
		completed := func() core.DiskWork {
			r.w.Run(core.Second / 2)
			n.monitor.reported = 0
			events := n.measure(nil)
			return events[len(events)-1].Disk.Completed
		}
		before := completed()
		if before.Operations == 0 || before.Written == 0 {
			t.Errorf("after the start: %+v", before)
		}
		n.StallDisk()
		n.probeDisk()
		if got := completed(); got != before {
			t.Errorf("stalled disk: %+v, want %+v", got, before)
		}
		n.RepairDisk()
		if got := completed(); got.Operations <= before.Operations || got.Written < before.Written+probeBytes {
			t.Errorf("repaired disk: %+v after %+v", got, before)
		}
	})
	for _, f := range rep.Broken {
		t.Error(f)
	}
}
