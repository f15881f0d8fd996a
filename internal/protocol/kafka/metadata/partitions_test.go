package metadata

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/topics"
)

func TestEligibleLeaderReplicasAreDescribedAsInKafka(t *testing.T) {
	for name, tt := range map[string]struct {
		leader              core.NodeID
		running             conn.Brokers
		isr, elr, lastKnown []int32
	}{
		"below the minimum":      {1, conn.Brokers{{ID: 1}}, []int32{1}, []int32{2}, nil},
		"last replica is down":   {0, conn.Brokers{{ID: 3}}, nil, []int32{1, 2}, []int32{1}},
		"it returned incomplete": {0, conn.Brokers{{ID: 1}, {ID: 3}}, nil, []int32{2}, []int32{1}},
	} {
		var p topics.Partition
		p.Stream.Store(&core.Stream{Definition: core.Definition{Policy: core.InSync(3, 2, core.FlushLazy)}, Leader: tt.leader, Home: 1,
			Members: []core.Member{{Node: 1, Disk: 10, InSync: true}, {Node: 2, Disk: 20}, {Node: 3, Disk: 30}}, Eligible: []core.DiskID{20}})
		got := describeWithEligible(&p, tt.running)
		if !slices.Equal(got.ISR, tt.isr) || !slices.Equal(got.EligibleLeaderReplicas, tt.elr) || !slices.Equal(got.LastKnownELR, tt.lastKnown) {
			t.Errorf("%s: got ISR %v, ELR %v and last known %v, want %v, %v and %v", name, got.ISR, got.EligibleLeaderReplicas,
				got.LastKnownELR, tt.isr, tt.elr, tt.lastKnown)
		}
	}
}
