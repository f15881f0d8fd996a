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
