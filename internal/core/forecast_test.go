package core

import (
	"slices"
	"testing"
)

func TestForecastNamesTheNodesThatAStreamWaitsFor(t *testing.T) {
	for _, tt := range []struct {
		name         string
		policy       Policy
		failed, want []NodeID
	}{
		{"still serving", Majority(3), []NodeID{4}, nil},
		{"no quorum", Majority(3), []NodeID{4, 5}, []NodeID{4, 5}},
		{"no metadata quorum", Majority(3), []NodeID{1, 2}, []NodeID{1, 2}},
		{"too few in-sync replicas", InSync(3, 3, FlushEach), []NodeID{5}, []NodeID{5}},
		{"no automatic failover", Primary(3, FlushEach), []NodeID{3, 5}, []NodeID{3}},
	} {
		nodes := cluster(5, 1)
		if f := NewOutlook(nodes).Forecast(kept(tt.policy, nodes, 2), quiesced, tt.failed); !slices.Equal(f.WaitsFor, tt.want) {
			t.Errorf("%s: waits for %v, want %v", tt.name, f.WaitsFor, tt.want)
		}
	}
}

func TestAsynchronousLossDependsOnTheCurrentLeader(t *testing.T) {
	nodes := cluster(3, 1)
	s := kept(Primary(3, FlushEach), nodes, 0)
	for leader, losesWith := range map[NodeID]NodeID{1: 1, 2: 2, 0: 1} { // without a leader, the preferred one counts
		s.Leader = leader
		for failed := NodeID(1); failed <= 3; failed++ {
			if got := NewOutlook(nodes).Forecast(s, quiesced, []NodeID{failed}).Loses; (got == LosesLatest) != (failed == losesWith) {
				t.Errorf("leader %d, failure of node %d: got the loss %d", leader, failed, got)
			}
		}
	}
}

func TestStreamServesWhileItSpansItsMinimumOfZones(t *testing.T) {
	w := world{nodes: cluster(3, 1)}
	racks("aab")(&w)
	policy := Majority(3)
	policy.MinZones = 2
	for failed, want := range map[NodeID]Service{1: Serving, 2: Serving, 3: ReadOnly} {
		if got := NewOutlook(w.nodes).Forecast(kept(policy, w.nodes, 0), quiesced, []NodeID{failed}).Service; got != want {
			t.Errorf("failure of node %d: got the service %d, want %d", failed, got, want)
		}
	}
}
