package forecast

import (
	"fmt"
	"slices"
	"testing"
	"trine/internal/core"
)

func TestForecastNamesTheNodesThatAStreamWaitsFor(t *testing.T) {
	for _, tt := range []struct {
		name         string
		policy       core.Policy
		failed, want []core.NodeID
	}{
		{"still serving", core.Majority(3), []core.NodeID{4}, nil},
		{"no quorum", core.Majority(3), []core.NodeID{4, 5}, []core.NodeID{4, 5}},
		{"no metadata quorum", core.Majority(3), []core.NodeID{1, 2}, []core.NodeID{1, 2}},
		{"too few in-sync replicas", core.InSync(3, 3, core.FlushEach), []core.NodeID{5}, []core.NodeID{5}},
		{"no automatic failover", core.Primary(3, core.FlushEach), []core.NodeID{3, 5}, []core.NodeID{3}},
	} {
		nodes := cluster(5, 1)
		if f := NewOutlook(nodes).Forecast(kept(tt.policy, nodes, 2), quiesced, tt.failed); !slices.Equal(f.WaitsFor, tt.want) {
			t.Errorf("%s: waits for %v, want %v", tt.name, f.WaitsFor, tt.want)
		}
	}
}

func TestAsynchronousLossDependsOnTheCurrentLeader(t *testing.T) {
	nodes := cluster(3, 1)
	s := kept(core.Primary(3, core.FlushEach), nodes, 0)
	for leader, losesWith := range map[core.NodeID]core.NodeID{1: 1, 2: 2, 0: 1} { // without a leader, the preferred one counts
		s.Leader = leader
		for failed := core.NodeID(1); failed <= 3; failed++ {
			if got := NewOutlook(nodes).Forecast(s, quiesced, []core.NodeID{failed}).Loses; (got == LosesLatest) != (failed == losesWith) {
				t.Errorf("leader %d, failure of node %d: got the loss %d", leader, failed, got)
			}
		}
	}
}

func TestStreamServesWhileItSpansItsMinimumOfZones(t *testing.T) {
	w := world{nodes: cluster(3, 1)}
	racks("aab")(&w)
	policy := core.Majority(3)
	policy.MinZones = 2
	for failed, want := range map[core.NodeID]Service{1: Serving, 2: Serving, 3: ReadOnly} {
		if got := NewOutlook(w.nodes).Forecast(kept(policy, w.nodes, 0), quiesced, []core.NodeID{failed}).Service; got != want {
			t.Errorf("failure of node %d: got the service %d, want %d", failed, got, want)
		}
	}
}

func TestComparisonOfLogsWaitsForAllInSyncReplicas(t *testing.T) {
	for want, inSync := range map[string]bool{"2 of [4 5]": true, "1 of [4]": false} {
		w := newWorld(5, core.Pair(3, 1, core.FlushLazy), allVote, elsewhere, comparingLogs, homeOn(3), dead(4), dead(5))
		w.s.Members[2].InSync = inSync
		if p := NewOutlook(w.nodes).Promise(w.s, nil); fmt.Sprint(p.Needs, " of ", p.WaitsFor) != want {
			t.Errorf("waits for %d of %v, want %s", p.Needs, p.WaitsFor, want)
		}
	}
}

// A promotion does not reorder the members, so the first one need not be the one that the stream waits for.
func TestLeaderlessStreamIsJudgedByTheReplicaThatItWaitsFor(t *testing.T) {
	pair, primary := core.Pair(2, 1, core.FlushLazy), core.Primary(2, core.FlushEach)
	for _, roles := range [][2]core.NodeID{{3, 4}, {4, 3}} {
		master, slave := roles[0], roles[1]
		for _, tt := range []struct {
			name   string
			policy core.Policy
			down   core.NodeID
			now    Service
			loses  Loss // if the node that is down never returns
		}{
			{"a synchronous master waits for its slave's log", pair, slave, ReadOnly, LosesUnknown},
			{"a synchronous slave waits for its master", pair, master, ReadOnly, LosesNothing},
			{"an asynchronous master needs no slave", primary, slave, Electing, LosesUnknown},
			{"an asynchronous slave waits for its master", primary, master, ReadOnly, LosesLatest},
		} {
			w, down := newWorld(5, tt.policy, allVote, elsewhere, leaderOn(0), homeOn(master), dead(tt.down)), []core.NodeID{tt.down}
			w.s.ComparingLogs = tt.down == slave // otherwise the master would lead
			o := NewOutlook(w.nodes)
			if p := o.Promise(w.s, nil); p.Now != tt.now || p.Now == ReadOnly && !slices.Equal(p.WaitsFor, down) {
				t.Errorf("%s, master %d: got the service %d, waiting for %v; want %d and %v", tt.name, master, p.Now, p.WaitsFor, tt.now, down)
			}
			if got := o.Forecast(w.s, nil, down).Loses; got != tt.loses {
				t.Errorf("%s, master %d: got the loss %d, want %d", tt.name, master, got, tt.loses)
			}
		}
	}
}
