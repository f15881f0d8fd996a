package sim

import "trine/internal/core"

// checkStepsMin is the least number of a node's control steps from one call of shard.Check to the next.
const checkStepsMin = 16

// checkInvariants must be called after each control step. A check visits all streams, so its interval grows with their
// number. A violation panics like any assertion of the core, so that it also fails scripted tests.
func (n *Node) checkInvariants() {
	n.uncheckedSteps++
	if auditEvery > 1 && n.uncheckedSteps < checkStepsMin+len(n.Streams) || n.turn.Stop != nil {
		return
	}
	n.uncheckedSteps = 0
	if err := n.sh.Check(); err != nil {
		core.Assert(false, "seed %d, node %d: %v", n.w.Seed, n.ID, err)
	}
}

// checkJournal must be called after each operation that changes streams in the journal. It checks only the streams of the
// writes, or everything if there are none.
func (n *Node) checkJournal(ws []core.Write) {
	streams := make([]core.StreamID, len(ws))
	for i := range ws {
		streams[i] = ws[i].Stream
	}
	if err := n.j.Check(streams...); err != nil {
		core.Assert(false, "seed %d, node %d: %v", n.w.Seed, n.ID, err)
	}
}

// checkModeChange asserts that a new Raft group needs as many replicas for a commit as the previous mode did, or as it will
// need when it is complete. old is the node's previous view of the stream, or nil.
func (n *Node) checkModeChange(old, s *core.Stream) {
	if old == nil || old.ID != s.ID || old.Gen+1 != s.Gen || !s.Policy.Raft() || s.Role != core.RoleOwn {
		return
	}
	for _, m := range old.Members {
		if n.w.Nodes[m.Node-1].self.Disk != m.Disk { // it still votes, but the metadata may no longer list it
			return
		}
	}
	quorum, want := s.InSyncCount()/2+1, min(old.Policy.MinInSync, old.Policy.Copies, s.Policy.Copies/2+1)
	core.Assert(quorum >= want, "seed %d, node %d: %s commits with %d replicas after its mode change, want %d",
		n.w.Seed, n.ID, s.Name, quorum, want)
}
