package kafka

import (
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/topics"
)

func TestNewPartitionsCanHaveReplicasOnNodesThatAreDown(t *testing.T) {
	s := serve(t, Config{})
	peer := func(id core.NodeID) core.Peer { return core.Peer{Node: id, Disk: core.DiskID(id), Incarnation: 1} }
	s.core.SetNodes(append(s.core.Cluster().Nodes(), core.NodeInfo{Peer: peer(2)}, core.NodeInfo{Peer: peer(3)},
		core.NodeInfo{Peer: peer(4), Removed: true}))
	ctx, client := within(t), s.client(t)
	for name, c := range map[string]struct {
		factor int16
		nodes  []int32
		want   int16
	}{
		"all-nodes":      {factor: 3},
		"too-many":       {factor: 4, want: errcode.InvalidReplicationFactor},
		"assigned":       {nodes: []int32{1, 2}},
		"only-down":      {nodes: []int32{2, 3}, want: errcode.InvalidReplicaAssignment},
		"removed-node":   {nodes: []int32{1, 4}, want: errcode.InvalidReplicaAssignment},
		"unknown-node":   {nodes: []int32{1, 5}, want: errcode.InvalidReplicaAssignment},
		"duplicate-node": {nodes: []int32{1, 1}, want: errcode.InvalidReplicaAssignment},
	} {
		topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: c.factor}
		if c.nodes != nil {
			topic.NumPartitions, topic.ReplicationFactor = -1, -1
			topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: c.nodes}}
		}
		request := kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}, TimeoutMillis: 30_000}
		if r, err := request.RequestWith(ctx, client); err != nil || r.Topics[0].ErrorCode != c.want {
			t.Errorf("create topic %s: got %+v, %v; want error code %d", name, r, err, c.want)
		}
	}
	for _, c := range []struct {
		nodes []int32
		want  int16
	}{{[]int32{3, 2}, errcode.InvalidReplicaAssignment}, {[]int32{1, 3}, errcode.None}} {
		request := kmsg.CreatePartitionsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "assigned",
			Count: 2, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: c.nodes}}}}}
		if r, err := request.RequestWith(ctx, client); err != nil || r.Topics[0].ErrorCode != c.want {
			t.Errorf("add a partition on %v: got %+v, %v; want error code %d", c.nodes, r, err, c.want)
		}
	}
}

func TestTopicChangesAreRetriedAfterAConflict(t *testing.T) {
	p := newPeer(t, Config{})
	p.make("t", 1, nil)
	var puts atomic.Int32
	p.b.Fail(func(verb, key string) error {
		if verb == "put" && key == topics.DocumentKey("t") && puts.Add(1)%2 == 1 {
			return &core.Error{Op: verb, Name: key, Kind: core.Conflict}
		}
		return nil
	})
	if message := p.setConfigs("t", "retention.ms=1000"); message != "" {
		t.Errorf("alter: %s", message)
	}
	grow := &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 2}}}
	if code := ask[*kmsg.CreatePartitionsResponse](p, grow, 1).Topics[0].ErrorCode; code != errcode.None {
		t.Errorf("add partitions: error code %d", code)
	}
	deleteOther := func(tx *front.Tx) error { return p.f.topics.PlanDeletion(tx, &topics.Topic{Name: "t"}) }
	if front.AwaitDone(t.Context(), func(done func(error)) { front.UpdateOnLoop(p.b.Cluster(), deleteOther, done) }) == nil {
		t.Error("a retry would delete a topic with another ID")
	}
	remove := &kmsg.DeleteTopicsRequest{TopicNames: []string{"t"}}
	if code := ask[*kmsg.DeleteTopicsResponse](p, remove, 1).Topics[0].ErrorCode; code != errcode.None {
		t.Errorf("delete: error code %d", code)
	}
}
