package reconcile

import (
	"strings"

	"trine/internal/core"
)

// A change that adds replicas can make a stream less available until they have caught up. A higher minimum of in-sync
// replicas blocks writes. A new Raft group gains its voters one at a time, and with two of them, the failure of either
// one stops it. A gradual change therefore first adds the replicas in an interim mode, in which the leader commits
// without those that lag or fail.

// interimSuffix ends an interim Mode. No node has the ID 0.
const interimSuffix = ",0"

// InInterimMode reports whether s is waiting for its new replicas before it gets its target's mode.
func InInterimMode(s *core.Stream) bool {
	applied, _ := appliedMode(s)
	return strings.HasSuffix(string(applied), interimSuffix)
}

// StorageNodes returns how many of the nodes can store messages, and how many of those currently accept new replicas.
func StorageNodes(nodes []core.NodeInfo) (all, usable int) {
	for i := range nodes {
		n := &nodes[i]
		if n.Witness {
			continue
		}
		all++
		if n.Alive && !n.Draining {
			usable++
		}
	}
	return all, usable
}

// useInterimMode replaces the target's mode with the interim one if s is not ready for it.
func (t *Target) useInterimMode(c Cluster, s *core.Stream, nodes func() []core.NodeInfo) {
	if !t.Gradual || t.Mode == "" || s.Policy.Raft() || !t.replacesMode(s, recordOf(c, s)) {
		return
	}
	interim := t.Policy
	if interim.Raft() {
		interim = core.Mirror(interim.Copies, core.FlushEach).WithMinZones(interim.MinZones)
	}
	interim.MinInSync = min(interim.MinInSync, max(s.Policy.MinInSync, 1))
	_, usable := StorageNodes(nodes())
	if interim != t.Policy && s.InSyncCount() < max(t.Policy.MinInSync, min(t.Policy.Copies, usable)) {
		t.Mode, t.Policy = ModeOf(interim)+interimSuffix, interim
	}
}
