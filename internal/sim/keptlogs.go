package sim

import (
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/journal/format"
)

// keptLogs names a run of the cleaner after which a node has kept log files.
const keptLogs = "kept log files"

// runCleaner calls Journal.Clean. If the world keeps log files, it first raises the format of the directory to allow that.
func (n *Node) runCleaner() error {
	if n.w.keepsLogs {
		if err := n.j.Mark(core.SafeDefaultsVersion); err != nil {
			return nil // the disk is full, or the journal has reported its failure
		}
	}
	err := n.j.Clean(n.now().Wall, 1<<20)
	if n.w.keepsLogs && slices.ContainsFunc(n.fs.Names(), func(name string) bool { return strings.HasSuffix(name, format.KeptSuffix) }) {
		n.w.fired(keptLogs)
	}
	return err
}
