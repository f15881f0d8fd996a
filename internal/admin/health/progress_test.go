package health

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/forecast"
)

func TestLagReportedByAnEarlierReleaseIsNoProofOfSafety(t *testing.T) {
	var nodes []core.NodeInfo
	for id := core.NodeID(1); id <= 3; id++ {
		nodes = append(nodes, core.NodeInfo{Peer: core.Peer{Node: id, Disk: core.DiskID(id), Incarnation: 1},
			Alive: true, Voter: true, Self: id == 2, Witness: id == 3})
	}
	st := &core.Stream{Definition: core.Definition{Name: "q", Policy: core.Majority(3)}, Leader: 1,
		Members: []core.Member{{Node: 1, Disk: 1, InSync: true}, {Node: 2, Disk: 2, InSync: true}},
		Witness: core.Member{Node: 3, Disk: 3, InSync: true}}
	for lagMs, safe := range map[int64]bool{0: true, 1500: false, 5000: false} {
		survey := surveyFromLags(st, []behind{{Disk: hex(core.DiskID(2)), Ms: lagMs}})
		if f := forecast.NewOutlook(nodes).Forecast(st, survey, []core.NodeID{1}); (f.Loses == forecast.LosesNothing) != safe {
			t.Errorf("lag of %d ms: the loss of the leader is forecast as %+v", lagMs, f)
		}
	}
}

func TestLagOfAReplicaThatNeverAnsweredIsUnknown(t *testing.T) {
	if got := lacking(305, core.CopyState{Last: 300}); got != 5 {
		t.Errorf("replica at 300 of 305 lacks %d", got)
	}
	if got := lacking(305, core.CopyState{}); got != 0 {
		t.Errorf("replica at an unknown position lacks %d", got)
	}
}
