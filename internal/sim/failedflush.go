package sim

import (
	"slices"
	"syscall"

	"trine/internal/core"
	"trine/internal/journal"
	"trine/internal/journal/vfs"
)

const faultEviction = "pages evicted"

// flushTargets are the flushes that can fail. The first is drawn in half of all cases.
var flushTargets = []vfs.Fault{
	{Kind: "failed flush of the log", Op: vfs.OpSync, Name: "/wal/"},
	{Kind: "failed flush of a segment", Op: vfs.OpSync, Name: "/seg/"},
	{Kind: "failed flush of a pack", Op: vfs.OpSync, Name: "/pack/"},
	{Kind: "failed flush of a temporary file", Op: vfs.OpSync, Name: ".tmp"},
	{Kind: "failed flush of a directory", Op: vfs.OpSyncDir},
}

// failFlush makes one of the node's next flushes fail. Its pages stay in the cache, and only some reach the disk.
func (r *runner) failFlush(n *Node) {
	w, run := r.w, n.run
	f := flushTargets[0]
	if w.chance(50) {
		f = flushTargets[1+w.rng.IntN(len(flushTargets)-1)]
	}
	storedPercent := 50 * w.rng.IntN(2)
	f.Times, f.Err, f.Drop = 1, syscall.EIO, true
	f.Stored = func() bool { return w.chance(storedPercent) }
	f.Delay = func() { r.flushFailed(n, f) }
	n.faults.Inject(f)
	// Most files are rarely flushed, except in a shutdown.
	w.After(1200*core.Millisecond, func() {
		if n.run == run && n.runs() && !r.calm {
			_ = n.j.Close() // the process ends in either case
			r.killed(n)
		}
	})
}

// flushFailed ends the node's process, and may evict its pages before or after the restart.
func (r *runner) flushFailed(n *Node, f vfs.Fault) {
	w, run := r.w, n.run
	w.fired(f.Kind)
	if !slices.Contains(r.failedFlush, n) {
		r.failedFlush = append(r.failedFlush, n)
	}
	w.After(1200*core.Millisecond, r.checkStored) // after the restart, and before a repair or the cleaner hides a hole
	if w.chance(50) {                             // the journal cannot record the failure
		n.faults.Inject(vfs.Fault{Op: vfs.OpCreate, Err: syscall.EIO})
	}
	w.After(core.Millisecond, func() {
		if n.run == run {
			n.tended(f.Err)
		}
	})
	if w.chance(50) {
		return
	}
	w.After(w.between(2*core.Millisecond, core.Second), func() {
		if !n.up && f.Name == "/seg/" { // this loses unflushed writes, like a power cut
			r.noteCacheLoss(n)
		}
		w.fired(faultEviction)
		n.fs.Evict()
	})
}

// checkStored verifies that nodes which have recovered from a failed flush do not depend on their page cache.
func (r *runner) checkStored() {
	for _, n := range r.failedFlush {
		if r.hurt == n.ID {
			continue
		}
		disk := n.fs.Crashed(0, 0)
		disk.SetQuota(0)
		_, report, err := journal.Open(disk, "data", journal.Options{NewDiskID: func() core.DiskID { return n.disk }})
		if err != nil {
			r.fail(Stuck, "node %d would not start after a power cut: %v", n.ID, err)
			continue
		}
		for _, s := range report.Streams {
			if s.Damage != "" {
				r.fail(Lost, "node %d would lose flushed data of stream %d in a power cut: %s", n.ID, s.Stream, s.Damage)
			}
		}
	}
}
