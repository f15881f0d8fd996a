package node

import (
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/journal/vfs"
	"trine/internal/node/diskmon"
	"trine/internal/node/rawsys"
)

// osFiles returns the machine's file system.
func (n *Node) osFiles() vfs.FS {
	if n.cfg.NoPlaceholder {
		return vfs.OSFS()
	}
	return rawsys.Files(n.done.Load)
}

// monitorDisk puts the disk monitor between the node and its file system.
func (n *Node) monitorDisk() {
	fs, own := n.cfg.FS, n.cfg.FS == nil
	if own {
		fs = n.osFiles()
	}
	n.monitor = diskmon.New(fs, n.cfg.Dir, n.mono)
	if n.cfg.FS = n.monitor.FS(); own {
		n.monitor.UseKernelCounters()
		n.cfg.FS = &roomy{FS: n.cfg.FS}
	}
}

// probeDisk runs the monitor's probes. A disk that fails one stops the node, as after any failed flush.
func (n *Node) probeDisk() {
	if err := n.monitor.Run(n.stop); err != nil {
		n.fail(&core.Error{Op: "write data directory", Name: n.cfg.Dir, Kind: core.Unknown,
			Detail: "check the disk, then restart the node", Err: err})
	}
}

// requestProbes starts the probes of the disk that a turn asks for.
func (n *Node) requestProbes(t *shard.Turn) {
	if t.ProbeUnloadedDisk {
		n.monitor.ProbeUnloaded()
	}
	if t.ProbeDisk {
		n.monitor.Probe()
	}
}

// diskPatience is how long awaitDisk waits.
const diskPatience = 500 * time.Millisecond

// awaitDisk calls write on another goroutine, and waits for it unless the disk is stalled.
func (n *Node) awaitDisk(write func()) {
	done := make(chan struct{})
	n.diskWait.Go(func() {
		defer close(done)
		write()
	})
	select {
	case <-done:
	case <-time.After(diskPatience):
	}
}

// raiseMark makes every later write wait until the disk is marked with the cluster version. It reports
// whether the version is new.
func (n *Node) raiseMark(version int) bool {
	for {
		old := n.mark.Load()
		if int64(version) <= old {
			return false
		}
		if n.mark.CompareAndSwap(old, int64(version)) {
			return true
		}
	}
}

// markVersion marks the disk with the cluster version that a peer has announced. A stalled disk does
// not keep the node from connecting: raiseMark ensures that nothing is written before the mark.
func (n *Node) markVersion(version int) error {
	if version > core.ClusterVersion {
		return n.disk.Mark(version) // refused without a write
	}
	if !n.raiseMark(version) {
		return nil
	}
	result := make(chan error, 1)
	n.awaitDisk(func() { result <- n.disk.Mark(version) })
	select {
	case err := <-result:
		return err
	default:
		return nil
	}
}
