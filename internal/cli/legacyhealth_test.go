package cli

import (
	"testing"

	"trine/internal/admin"
	"trine/internal/core"
)

func TestHealthOfTheFirstReleaseIsInferredFromTwoAnswers(t *testing.T) {
	answer := func(leader, follower core.Offset) *clusterStatus {
		s := &clusterStatus{}
		s.Nodes = []admin.NodeHealth{{Node: admin.Node{Node: 1, Disk: "a", Alive: true}}, {Node: admin.Node{Node: 2, Disk: "b", Alive: true}}}
		s.Health.Streams = []admin.Stream{{ID: 9, Leader: 1, Members: []admin.Member{
			{Node: 1, Disk: "a", InSync: true, Committed: &leader}, {Node: 2, Disk: "b", InSync: true, Committed: &follower}}}}
		return s
	}
	previous := answer(100, 95)
	if s := answer(200, 195); !s.inSyncSince(previous) || s.inSyncSince(nil) {
		t.Error("a busy cluster must be healthy after two answers, and not after one")
	}
	for name, spoil := range map[string]func(*clusterStatus, *admin.Member){
		"dead node":     func(s *clusterStatus, _ *admin.Member) { s.Nodes[1].Alive = false },
		"no leader":     func(s *clusterStatus, _ *admin.Member) { s.Health.Streams[0].Leader = 0 },
		"not in sync":   func(_ *clusterStatus, m *admin.Member) { m.InSync = false },
		"replaced disk": func(_ *clusterStatus, m *admin.Member) { m.Disk = "old" },
		"no answer":     func(_ *clusterStatus, m *admin.Member) { m.Committed = nil },
		"lag":           func(_ *clusterStatus, m *admin.Member) { *m.Committed = 99 },
	} {
		s := answer(200, 195)
		if spoil(s, &s.Health.Streams[0].Members[1]); s.inSyncSince(previous) {
			t.Errorf("%s: the cluster counts as healthy", name)
		}
	}
}
