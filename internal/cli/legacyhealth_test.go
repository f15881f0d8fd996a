package cli

import (
	"testing"

	"trine/internal/admin/health"
	"trine/internal/core"
)

func TestHealthOfTheFirstReleaseIsInferredFromTwoAnswers(t *testing.T) {
	answer := func(leader, follower core.Offset) *clusterStatus {
		s := &clusterStatus{}
		s.Nodes = []health.NodeHealth{{Node: health.Node{Node: 1, Disk: "a", Alive: true}}, {Node: health.Node{Node: 2, Disk: "b", Alive: true}}}
		s.Report.Streams = []health.Stream{{ID: 9, Leader: 1, Members: []health.Member{
			{Node: 1, Disk: "a", InSync: true, Committed: &leader}, {Node: 2, Disk: "b", InSync: true, Committed: &follower}}}}
		return s
	}
	previous := answer(100, 95)
	if s := answer(200, 195); !s.inSyncSince(previous) || s.inSyncSince(nil) {
		t.Error("a busy cluster must be healthy after two answers, and not after one")
	}
	for name, spoil := range map[string]func(*clusterStatus, *health.Member){
		"dead node":     func(s *clusterStatus, _ *health.Member) { s.Nodes[1].Alive = false },
		"no leader":     func(s *clusterStatus, _ *health.Member) { s.Report.Streams[0].Leader = 0 },
		"not in sync":   func(_ *clusterStatus, m *health.Member) { m.InSync = false },
		"replaced disk": func(_ *clusterStatus, m *health.Member) { m.Disk = "old" },
		"no answer":     func(_ *clusterStatus, m *health.Member) { m.Committed = nil },
		"lag":           func(_ *clusterStatus, m *health.Member) { *m.Committed = 99 },
	} {
		s := answer(200, 195)
		if spoil(s, &s.Report.Streams[0].Members[1]); s.inSyncSince(previous) {
			t.Errorf("%s: the cluster counts as healthy", name)
		}
	}
}
