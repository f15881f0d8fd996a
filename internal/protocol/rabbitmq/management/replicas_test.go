package management

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/operations"
)

func (s *stage) declareQuorum(name string, replicas int) {
	s.t.Helper()
	s.want(201, "PUT", "queues/%2F/"+name, object{"durable": true,
		"arguments": object{"x-queue-type": "quorum", "x-quorum-initial-group-size": replicas}})
}

func (s *stage) wantReplicas(queue string, want ...core.NodeID) {
	s.t.Helper()
	s.core.Idle()
	got := operations.ReplicaNodes(s.api.f.View().Queue("/", queue).Stream)
	if !slices.Equal(got, want) {
		s.t.Errorf("queue %s has replicas on %v, want %v", queue, got, want)
	}
}

func TestReplicasOfQuorumQueuesAreAddedAndRemoved(t *testing.T) {
	s := newStage(t, fronttest.Nodes(3))
	for _, name := range []string{"a", "b", "c"} {
		s.declareQuorum(name, 1)
	}
	s.want(201, "PUT", "queues/%2F/classic", object{"durable": true})
	second := object{"node": "trine@node2"}
	for range 2 {
		s.want(204, "POST", "queues/quorum/%2F/b/replicas/add", second)
		s.wantReplicas("b", 1, 2)
	}
	grow := func(status int, vhosts, queues any, strategy string) {
		t.Helper()
		s.want(status, "POST", "queues/quorum/replicas/on/trine@node3/grow",
			object{"vhost_pattern": vhosts, "queue_pattern": queues, "strategy": strategy})
	}
	grow(400, "(", "", "all")
	grow(400, "", "(", "all")
	grow(400, "", 1, "all")
	grow(400, "", "", "odd")
	grow(204, "other", "", "all")
	grow(204, "", "", "even")
	s.wantReplicas("b", 1, 2, 3)
	s.wantReplicas("c", 1)
	grow(204, "/", "^(?!a)", "all")
	s.wantReplicas("a", 1)
	s.wantReplicas("c", 1, 3)
	s.wantReplicas("classic", 1)

	s.want(202, "DELETE", "queues/quorum/%2F/b/replicas/delete", second)
	s.wantReplicas("b", 1, 3)
	s.want(503, "DELETE", "queues/quorum/replicas/on/trine@node1/shrink", nil) // it has the only replica of a
	s.wantReplicas("a", 1)
	s.wantReplicas("b", 3)
	s.want(202, "DELETE", "queues/quorum/replicas/on/trine@node2/shrink", nil)

	s.want(404, "DELETE", "queues/quorum/replicas/on/trine@node9/shrink", nil)
	s.want(404, "POST", "queues/quorum/%2F/missing/replicas/add", second)
	s.want(503, "POST", "queues/quorum/%2F/classic/replicas/add", second)
	s.want(400, "POST", "queues/quorum/%2F/a/replicas/add", object{"node": "trine@node9"})
	s.want(400, "POST", "queues/quorum/%2F/a/replicas/add", object{"node": "trine@node2", "membership": "non_voter"})
}

func TestReplicaChangeContinuesAMoveAndKeepsTheLeader(t *testing.T) {
	moving := &core.Stream{Leader: 2, To: []core.NodeID{3, 2}, Members: []core.Member{{Node: 3}, {Node: 2}, {Node: 1}}}
	got, want := operations.ReplicaNodes(moving), []core.NodeID{2, 3}
	if !slices.Equal(got, want) {
		t.Errorf("got nodes %v, want %v", got, want)
	}
}

func TestQuorumStatusDoesNotCountASilentNodeAsAVoter(t *testing.T) {
	s := newStage(t, fronttest.Nodes(2)) // Node 2 has no address, so requests to it fail.
	s.declareQuorum("q", 1)
	s.want(204, "POST", "queues/quorum/%2F/q/replicas/add", object{"node": "trine@node2"})
	s.core.Idle()
	replicas := s.get("queues/quorum/%2F/q/status").([]any)
	own, silent := replicas[0].(object), replicas[1].(object)
	if own["Raft State"] != "leader" || own["Membership"] != "voter" || own["Term"] == "" {
		t.Errorf("this node's replica is %v, want a voting leader with a term", own)
	}
	if silent["Raft State"] != "unknown" || silent["Membership"] != "" {
		t.Errorf("the silent node's replica is %v, want no state", silent)
	}
}
