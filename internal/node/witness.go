package node

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

// witnessName is a file that stands in the data directory of a witness. What a directory is it stays:
// one that was a witness's lacks all messages, and one that was not is counted on for what it has.
const witnessName = "witness"

const witnessText = "This data directory belongs to a witness, which votes but stores no messages (trine serve --roles witness).\n"

// markWitness says in a new data directory what it is.
func (n *Node) markWitness() error {
	name := path.Join(n.cfg.Dir, witnessName)
	if !n.cfg.Witness {
		if err := n.cfg.FS.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove %q: %w", name, err)
		}
		return nil
	}
	if err := vfs.WriteFile(n.cfg.FS, n.cfg.Dir, name, []byte(witnessText)); err != nil {
		return fmt.Errorf("write %q: %w", name, err)
	}
	return nil
}

// checkRole refuses a data directory that belongs to a node of the other kind.
func (n *Node) checkRole(report *core.DiskReport) error {
	if report.Cluster == 0 {
		return nil
	}
	_, err := vfs.ReadFile(n.cfg.FS, path.Join(n.cfg.Dir, witnessName), 1<<10)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read the role of data directory %q: %w", n.cfg.Dir, err)
	}
	switch was := err == nil; {
	case n.cfg.Witness && !was:
		return &core.Error{Op: "start as a witness", Name: n.cfg.Dir, Kind: core.Denied, Detail: "this data directory " +
			"belongs to a node that stores messages; start without --roles witness, or specify an empty directory " +
			"with --data and a new node ID with --node"}
	case !n.cfg.Witness && was:
		return &core.Error{Op: "start", Name: n.cfg.Dir, Kind: core.Denied, Detail: "this data directory belongs to " +
			"a witness; start with --roles witness, or specify an empty directory with --data"}
	}
	return nil
}
