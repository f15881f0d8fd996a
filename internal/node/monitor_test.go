package node

import (
	"sync"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
	"trine/internal/journal/vfs"
)

func TestShardLearnsOfStalledDiskThroughItsProbe(t *testing.T) {
	disk := vfs.NewFaultFS(vfs.NewMemFS())
	disk.MkdirAll("test")
	m := mustStart(t, setup{id: 1, fs: disk})
	hung := make(chan struct{})
	resume := sync.OnceFunc(func() { close(hung) })
	defer resume()
	var last core.DiskStats
	measured := func(ok func() bool) func() bool {
		return func() bool {
			m.script.mu.Lock()
			defer m.script.mu.Unlock()
			return ok()
		}
	}
	const stall = 50 * core.Millisecond
	m.script.mu.Lock()
	m.script.turn = func(now core.Now, in []shard.Event, out *turn) {
		for _, e := range in {
			if e.Kind == shard.Measured {
				last = *e.Disk
			}
		}
		out.WakeAt, out.ProbeDisk = now.Mono+2*measureGap, last.Pending < stall && last.Latency < stall
	}
	m.script.mu.Unlock()
	m.ask(&request.Resume{})
	eventually(t, "a measurement", func() bool { return m.script.count("measured") > 0 }, m)
	disk.Inject(vfs.Fault{Op: vfs.OpSync, Delay: func() { <-hung }})
	eventually(t, "a pending probe", measured(func() bool { return last.Pending >= stall }), m)
	resume()
	eventually(t, "its latency", measured(func() bool { return last.Pending == 0 && last.Latency >= stall }), m)
}

func TestFileCallsBypassThePlaceholderIfItIsTurnedOff(t *testing.T) {
	for _, off := range []bool{false, true} {
		n := &Node{cfg: Config{NoPlaceholder: off}}
		if bypassed := n.osFiles() == vfs.OSFS(); bypassed != off {
			t.Errorf("NoPlaceholder = %t, but bypassed = %t", off, bypassed)
		}
	}
}
