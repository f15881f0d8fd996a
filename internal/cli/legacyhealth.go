package cli

import (
	"slices"

	"trine/internal/admin/health"
	"trine/internal/core"
)

// inSyncSince reports whether a cluster is healthy, from two consecutive answers of a node of the first release,
// which has no health route. Every replica must have reached what was committed at the time of the previous
// answer: within one answer, the offsets of a busy stream always differ.
func (s *clusterStatus) inSyncSince(previous *clusterStatus) bool {
	if previous == nil {
		return false
	}
	disks := map[core.NodeID]string{}
	for _, n := range s.Nodes {
		if !n.Alive {
			return false
		}
		disks[n.Node.Node] = n.Disk
	}
	targets := map[core.StreamID]core.Offset{}
	for _, st := range previous.Report.Streams {
		for _, m := range st.Members {
			if m.Committed != nil {
				targets[st.ID] = max(targets[st.ID], *m.Committed)
			}
		}
	}
	return !slices.ContainsFunc(s.Report.Streams, func(st health.Stream) bool {
		return st.Leader == 0 || slices.ContainsFunc(st.Members, func(m health.Member) bool {
			return !m.InSync || m.Disk != disks[m.Node] || m.Committed == nil || *m.Committed < targets[st.ID]
		})
	})
}

// markHealthy gives the answer of a node of the first release the verdict that inSyncSince found.
func (s *clusterStatus) markHealthy() {
	s.Verdict, s.Next, s.inferred = health.OK, []string{}, true
}
