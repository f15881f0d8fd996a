package admin

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
)

// quorumTopic is Kafka's name for the log of the cluster metadata. It has one partition.
const quorumTopic = "__cluster_metadata"

// DescribeQuorum handles DescribeQuorum, which returns the leader, the voters and the observers of the cluster metadata.
// Version 1 adds when each was last caught up, and version 2 their disks and addresses.
func (s *Service) DescribeQuorum(r *conn.Request, req *kmsg.DescribeQuorumRequest) {
	resp := conn.ResponseTo[*kmsg.DescribeQuorumResponse](req)
	if t := req.Topics; len(t) != 1 || t[0].Topic != quorumTopic || len(t[0].Partitions) != 1 || t[0].Partitions[0].Partition != 0 {
		for _, t := range req.Topics {
			out := kmsg.DescribeQuorumResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions,
					kmsg.DescribeQuorumResponseTopicPartition{Partition: p.Partition, ErrorCode: errcode.UnknownTopicOrPartition})
			}
			resp.Topics = append(resp.Topics, out)
		}
		r.Reply(resp)
		return
	}
	s.Node.Core.Log().Survey(core.SurveyAsk{Stream: core.CatalogStream}, func(state core.Survey, err error) {
		r.Resume(func() {
			if err != nil {
				resp.ErrorCode = errcode.RequestTimedOut
				r.Reply(resp)
				return
			}
			partition := describeQuorum(&state, s.Node.Cluster().Nodes(), r.Now().Wall)
			resp.Topics = []kmsg.DescribeQuorumResponseTopic{{Topic: quorumTopic, Partitions: []kmsg.DescribeQuorumResponseTopicPartition{partition}}}
			for _, b := range r.Client().Brokers() {
				listeners := []kmsg.DescribeQuorumResponseNodeListener{{Name: "CONTROLLER", Host: b.Host, Port: uint16(b.Port)}}
				resp.Nodes = append(resp.Nodes, kmsg.DescribeQuorumResponseNode{NodeID: int32(b.ID), Listeners: listeners})
			}
			r.Reply(resp)
		})
	})
}

type replicaState = kmsg.DescribeQuorumResponseTopicPartitionReplicaState

func describeQuorum(state *core.Survey, nodes []core.NodeInfo, now core.Stamp) kmsg.DescribeQuorumResponseTopicPartition {
	p := kmsg.DescribeQuorumResponseTopicPartition{LeaderID: -1, LeaderEpoch: int32(state.Epoch), HighWatermark: int64(state.Held) + 1}
	for _, replica := range state.Copies {
		i := slices.IndexFunc(nodes, func(n core.NodeInfo) bool { return n.Disk == replica.Disk })
		if i < 0 {
			continue
		}
		caughtUp := int64(now) - int64(replica.Lag/core.Millisecond)
		out := replicaState{ReplicaID: int32(nodes[i].Node), LogEndOffset: int64(replica.Last) + 1,
			LastCaughtUpTimestamp: caughtUp, LastFetchTimestamp: caughtUp}
		binary.BigEndian.PutUint64(out.ReplicaDirectoryID[8:], uint64(replica.Disk))
		if nodes[i].Alive {
			out.LastFetchTimestamp = int64(now)
		}
		if replica.Disk == state.Leader {
			p.LeaderID = out.ReplicaID
		}
		if replica.InSync {
			p.CurrentVoters = append(p.CurrentVoters, out)
		} else {
			p.Observers = append(p.Observers, out)
		}
	}
	slices.SortFunc(p.CurrentVoters, func(a, b replicaState) int { return cmp.Compare(a.ReplicaID, b.ReplicaID) })
	return p
}
