package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
)

// describeEligible adds the eligible leader replicas (ELR) of a partition, whose stream may be nil.
//
// Trine keeps the last in-sync replica in its set, whereas Kafka empties the ISR of a partition without a leader. That
// replica is then in the ELR until it returns from an unclean shutdown, and LastKnownELR contains only the last leader.
func describeEligible(d *kmsg.DescribeTopicPartitionsResponseTopicPartition, s *core.Stream, ns []node) {
	d.EligibleLeaderReplicas, d.LastKnownELR = []int32{}, []int32{}
	if s == nil || s.Policy.Raft() {
		return
	}
	if s.Leader == 0 {
		d.ISR, d.LastKnownELR = []int32{}, []int32{int32(s.Home)}
	}
	for _, m := range s.Members {
		if s.IsEligible(m.Disk) || s.Leader == 0 && m.InSync && !alive(ns, m.Node) {
			d.EligibleLeaderReplicas = append(d.EligibleLeaderReplicas, int32(m.Node))
		}
	}
}
