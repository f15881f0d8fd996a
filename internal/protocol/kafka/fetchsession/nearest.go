package fetchsession

import (
	"slices"

	"trine/internal/core"
)

// Nearest gives another node that a client in a rack shall read a stream from, where
// this node leads it: one there whose copy is in sync. 0 where there is none, or where
// this node is there itself.
func Nearest(nodes []core.NodeInfo, s *core.Stream, rack string) (best core.NodeID) {
	for _, n := range nodes {
		if n.Self && (s.Leader != n.Node || n.Rack == rack) {
			return 0
		}
		if best != 0 || n.Rack != rack || !n.Alive || n.Doubted || n.Leaving || n.Health.Penalty > 0 {
			continue
		}
		for _, m := range s.Members {
			if m.Node == n.Node && m.InSync {
				best = n.Node
			}
		}
	}
	return best
}

// StaleFollower reports whether this node follows a stream but may not be receiving its records. A consumer that
// was sent to it would wait there until its metadata expires, so it has to return to the leader.
func StaleFollower(nodes []core.NodeInfo, s *core.Stream) bool {
	for i := range nodes {
		n := &nodes[i]
		if !n.Self || s.Leader == n.Node || s.Leader == 0 {
			continue
		}
		inSync := slices.ContainsFunc(s.Members, func(m core.Member) bool { return m.Node == n.Node && m.InSync })
		return !inSync || n.Health.Demoted || slices.Contains(n.Health.Unreachable, s.Leader)
	}
	return false
}
