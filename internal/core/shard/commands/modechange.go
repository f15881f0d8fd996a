package commands

import (
	"slices"

	"trine/internal/core"
)

// safeModeChangeVersion is the lowest cluster version that only releases with safe mode changes support. In release
// 0.1.0, a leader crashes if a change to or from Raft coincides with a transfer of its leadership.
const safeModeChangeVersion = 2

// checkModeChanges refuses to change a stream to or from Raft while that can crash a running node.
func (x *Executor) checkModeChanges(changes []core.Change) error {
	meta := x.Meta.Catalog
	if meta.Version() >= safeModeChangeVersion {
		return nil
	}
	nodes := meta.Nodes()
	old := slices.IndexFunc(nodes, func(n core.NodeInfo) bool {
		return n.Alive && n.Node != x.Self.Node && n.Newest < safeModeChangeVersion
	})
	if old < 0 {
		return nil
	}
	for _, c := range changes {
		s := meta.ByName(c.Stream)
		if s != nil && c.Alter != nil && c.Alter.Policy != nil && c.Alter.Policy.Raft() != s.Policy.Raft() {
			err := core.Fail("change replication mode", core.Invalid, "node %d runs release 0.1.0, which can crash during a "+
				"change to or from the mode majority; upgrade that node first", nodes[old].Node)
			err.Name = s.Name
			return err
		}
	}
	return nil
}
