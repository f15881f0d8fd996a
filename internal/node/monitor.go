package node

import (
	"trine/internal/core"
	"trine/internal/node/diskmon"
	"trine/internal/node/quick"
)

// monitorDisk puts the disk monitor between the node and its file system.
func (n *Node) monitorDisk() {
	fs, own := n.cfg.FS, n.cfg.FS == nil
	if own {
		fs = quick.Files(n.done.Load)
	}
	n.monitor = diskmon.New(fs, n.cfg.Dir, n.mono)
	if n.cfg.FS = n.monitor.FS(); own {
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
