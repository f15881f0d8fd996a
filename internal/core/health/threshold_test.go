package health

import (
	"testing"

	"trine/internal/core"
)

func TestQuietPeerIsSuspectedForALimitedTime(t *testing.T) {
	for _, timeout := range []core.Time{core.Second, 4 * core.Second} {
		d, heard := New(1, timeout), core.Hour
		p := d.Peer(heard, 2)
		from, until := doubtAfter*(timeout/core.Second), timeout+doubtPast
		if d.Doubted(heard+from+1, p) {
			t.Error("a peer that has never been connected is suspected")
		}
		p.Connected(heard, 1)
		for quiet, want := range map[core.Time]bool{0: false, from: false, from + 1: true, until - 1: true, until: false} {
			if got := d.Doubted(heard+quiet, p); got != want {
				t.Errorf("timeout %v, quiet for %v: suspected = %v, want %v", timeout, quiet, got, want)
			}
		}
	}
}

func TestDiskIsNotDeclaredSlowWhileItsLatestFlushIsFastEnough(t *testing.T) {
	for latest, want := range map[core.Time]bool{slowAbove: false, slowAbove + 1: true} {
		c := newTestCluster(3)
		n := c.nodes[0]
		for i := range n.flushes.samples {
			n.flushes.samples[i].cost = 3 * slowAbove
		}
		n.Measured(core.DiskStats{Latency: latest})
		n.Evaluate(core.Now{Mono: c.now}, c.cluster)
		if got := n.report.Disk == core.DiskSlow; got != want {
			t.Errorf("after slow flushes and one of %v: slow = %v, want %v", latest, got, want)
		}
	}
}
