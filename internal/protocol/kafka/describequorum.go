package kafka

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
)

// quorumTopic is by which name clients ask about what the nodes agree on.
const quorumTopic = "__cluster_metadata"

// quorumAnswer puts together what is known of the copies of the catalog.
func quorumAnswer(a *kmsg.DescribeQuorumResponse, about *core.Survey, nodes []core.NodeInfo, now core.Stamp) {
	p := kmsg.NewDescribeQuorumResponseTopicPartition()
	p.LeaderEpoch, p.HighWatermark, p.LeaderID = int32(about.Epoch), int64(about.Held)+1, -1
	for _, copy := range about.Copies {
		for i := range nodes {
			n := &nodes[i]
			if n.Disk != copy.Disk {
				continue
			}
			state := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
			state.ReplicaID, state.ReplicaDirectoryID = int32(n.Node), directoryID(n.Disk)
			state.LogEndOffset = int64(copy.Last) + 1
			state.LastCaughtUpTimestamp = int64(now) - int64(copy.Lag/core.Millisecond)
			if state.LastFetchTimestamp = state.LastCaughtUpTimestamp; n.Alive {
				state.LastFetchTimestamp = int64(now)
			}
			if copy.Disk == about.Leader {
				p.LeaderID = int32(n.Node)
			}
			if copy.InSync {
				p.CurrentVoters = append(p.CurrentVoters, state)
			} else {
				p.Observers = append(p.Observers, state)
			}
		}
	}
	slices.SortFunc(p.CurrentVoters, func(a, b kmsg.DescribeQuorumResponseTopicPartitionReplicaState) int {
		return int(a.ReplicaID - b.ReplicaID)
	})
	t := kmsg.NewDescribeQuorumResponseTopic()
	t.Topic, t.Partitions = quorumTopic, []kmsg.DescribeQuorumResponseTopicPartition{p}
	a.Topics = append(a.Topics, t)
}

// AddNode says where a node is.
func AddNode(a *kmsg.DescribeQuorumResponse, id int32, host string, port uint16) {
	l := kmsg.NewDescribeQuorumResponseNodeListener()
	l.Name, l.Host, l.Port = "CONTROLLER", host, port
	n := kmsg.NewDescribeQuorumResponseNode()
	n.NodeID, n.Listeners = id, []kmsg.DescribeQuorumResponseNodeListener{l}
	a.Nodes = append(a.Nodes, n)
}

// directoryID gives a disk's id in the form of the protocol.
func directoryID(d core.DiskID) (id [16]byte) {
	binary.BigEndian.PutUint64(id[8:], uint64(d))
	return id
}
