package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/auth"
)

// pagePartitionsMax limits the partitions in a response to DescribeTopicPartitions.
const pagePartitionsMax = 2000

// DescribeTopicPartitions handles DescribeTopicPartitions, which is like Metadata with pages, and also returns the eligible
// leader replicas. Topics are in the order of their names. As in Kafka, an invalid cursor closes the connection.
func (s *Service) DescribeTopicPartitions(r *conn.Request, req *kmsg.DescribeTopicPartitionsRequest) {
	var names []string
	for i := range req.Topics {
		names = append(names, req.Topics[i].Topic)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	cursor, all := req.Cursor, names == nil
	if cursor != nil && (cursor.Partition < 0 || !all && !slices.Contains(names, cursor.Topic)) {
		r.CloseInvalid("DescribeTopicPartitions: invalid cursor (topic %q, partition %d)", cursor.Topic, cursor.Partition)
		return
	}
	known := !slices.ContainsFunc(names, func(name string) bool { return !s.topics.Exists(name) })
	r.SyncMetadata(known, func(syncErr error) {
		if all {
			for _, t := range s.topics.All() {
				if !r.Client().DeniedTopic(auth.Describe, t.Name) { // the cursor would reveal its name
					names = append(names, t.Name)
				}
			}
		}
		if cursor != nil {
			first, _ := slices.BinarySearch(names, cursor.Topic)
			names = names[first:]
		}
		r.Reply(s.page(req, names, r.Client().Brokers(), syncErr))
	})
}

func (s *Service) page(req *kmsg.DescribeTopicPartitionsRequest, names []string, brokers conn.Brokers,
	syncErr error) *kmsg.DescribeTopicPartitionsResponse {
	resp := conn.ResponseTo[*kmsg.DescribeTopicPartitionsResponse](req)
	room := max(1, min(pagePartitionsMax, int(req.ResponsePartitionLimit)))
	for _, name := range names {
		t := s.topics.Get(name)
		if t == nil && len(req.Topics) == 0 {
			continue // it has just been deleted
		}
		if room == 0 {
			resp.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: name}
			return resp
		}
		topic := kmsg.NewDescribeTopicPartitionsResponseTopic()
		topic.Topic = &name
		if t == nil {
			topic.ErrorCode = missingTopicCode(name, syncErr)
			resp.Topics = append(resp.Topics, topic)
			continue
		}
		topic.TopicID, topic.IsInternal, topic.AuthorizedOperations = t.ID, t.Internal(), acl.AllTopicOperations
		first := 0
		if req.Cursor != nil && req.Cursor.Topic == name {
			first = int(req.Cursor.Partition)
		}
		end := min(len(t.Partitions), first+room)
		for i := first; i < end; i++ {
			topic.Partitions = append(topic.Partitions, describeWithEligible(t.Partitions[i], brokers))
		}
		resp.Topics = append(resp.Topics, topic)
		room -= len(topic.Partitions)
		if end < len(t.Partitions) {
			resp.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: name, Partition: int32(end)}
			return resp
		}
	}
	return resp
}

// describeWithEligible is like DescribePartition, and adds the eligible leader replicas (ELR).
//
// Trine keeps the last in-sync replica in its set, whereas Kafka empties the ISR of a partition without a leader. That
// replica is then in the ELR until it returns from an unclean shutdown, and LastKnownELR contains only the last leader.
func describeWithEligible(p *topics.Partition, brokers conn.Brokers) kmsg.DescribeTopicPartitionsResponseTopicPartition {
	basic := DescribePartition(p, brokers)
	d := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
	d.Partition, d.LeaderID, d.LeaderEpoch = basic.Partition, basic.Leader, basic.LeaderEpoch
	d.Replicas, d.ISR, d.OfflineReplicas = basic.Replicas, basic.ISR, basic.OfflineReplicas
	d.EligibleLeaderReplicas, d.LastKnownELR = []int32{}, []int32{}
	s := p.Stream.Load()
	if s == nil || s.Policy.Raft() {
		return d
	}
	if s.Leader == 0 {
		d.ISR, d.LastKnownELR = []int32{}, []int32{int32(s.Home)}
	}
	for _, m := range s.Members {
		if s.IsEligible(m.Disk) || s.Leader == 0 && m.InSync && !brokers.Online(m.Node) {
			d.EligibleLeaderReplicas = append(d.EligibleLeaderReplicas, int32(m.Node))
		}
	}
	return d
}
