package membership_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq/membership"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func joinGroup(t *testing.T, s *Server, client string) *Client {
	t.Helper()
	r := s.Dial(t)
	WantCode(t, r.Ask(wire.HeartBeat, nil, Heartbeat(client, "cg", "t")), wire.Success)
	return r
}

func awaitMembers(t *testing.T, s *Server, want ...string) {
	t.Helper()
	s.Broker.Idle()
	Await(t, fmt.Sprint("the members ", want), func() bool { return slices.Equal(s.Members.ClientIDs("cg"), want) })
}

// memberOn stores the member document that another node writes for a client.
func memberOn(s *Server, node core.NodeID, client string) {
	s.Change(core.Change{Key: membership.MemberKey("cg", client, node), Value: wire.Encode(&membership.MemberDocument{})})
}

func tryLock(r *Client, client string) bool {
	r.T.Helper()
	c := r.Ask(wire.LockQueues, nil, `{"consumerGroup":"cg","clientId":"`+client+`","mqSet":[{"topic":"t","brokerName":"broker-1","queueId":0}]}`)
	WantCode(r.T, c, wire.Success)
	return strings.Contains(string(c.Body), "broker-1")
}

func TestRejoinRestoresLostMembersAndRemovesDepartedOnes(t *testing.T) {
	s := Serve(t, Options{})
	joinGroup(t, s, "a")
	s.Broker.Rejoin(true)
	awaitMembers(t, s, "a")
	memberOn(s, 1, "departed") // the node could not delete it while it was isolated
	s.Broker.Rejoin(false)
	awaitMembers(t, s, "a")
}

func TestRepeatedHeartbeatRestoresALostMember(t *testing.T) {
	s := Serve(t, Options{})
	r := joinGroup(t, s, "a")
	for _, body := range []string{Heartbeat("a", "cg", "t"), `{"clientID":"a","isWithoutSub":true,"consumerDataSet":[{"groupName":"cg"}]}`} {
		s.Change(core.Change{Key: membership.MemberKey("cg", "a", 1)})
		WantCode(t, r.Ask(wire.HeartBeat, nil, body), wire.Success)
		if s.Members.Filter("cg", "t") == nil {
			t.Errorf("no subscription after the heartbeat %s", body)
		}
	}
}

func TestClientKeepsItsMembershipAndRepliesWhenItsNewerConnectionCloses(t *testing.T) {
	s := Serve(t, Options{})
	older := joinGroup(t, s, "a")
	joinGroup(t, s, "a").Conn.Close()
	Await(t, "the end of the connection", func() bool { return s.Members.ConsumerSessions("cg") == 1 })
	awaitMembers(t, s, "a")
	WantCode(t, s.Dial(t).Ask(wire.SendReply, Fields{"topic": "reply", "queueId": 0,
		"properties": wire.PropReplyClient + "\x01a\x02"}, "reply"), wire.Success)
	for older.Next().Code != wire.PushReply {
	}
	older.Conn.Close()
	awaitMembers(t, s)
}

func TestGroupRebalancesWithoutMembersOfASuspendedNode(t *testing.T) {
	s := ServeOn(t, fronttest.New(fronttest.RealTime(), fronttest.Nodes(3)), Options{})
	memberOn(s, 2, "ordered")
	memberOn(s, 2, "stranded")
	memberOn(s, 2, "twice")
	memberOn(s, 3, "twice")
	tryLock(s.Dial(t), "ordered")
	r := joinGroup(t, s, "local")
	r.Ask(wire.ConsumerList, Fields{"consumerGroup": "cg"}, "") // reads the notifications so far
	s.Broker.Suspend(2)
	for r.Next().Code != wire.IdsChanged {
	}
	awaitMembers(t, s, "local", "ordered", "twice")
}

func TestLockCanBeClaimedOnlyFromAHolderWithoutALiveNode(t *testing.T) {
	s := ServeOn(t, fronttest.New(fronttest.RealTime(), fronttest.Nodes(3)), Options{})
	r := s.Dial(t)
	memberOn(s, 2, "holder")
	memberOn(s, 3, "holder")
	tryLock(r, "holder")
	for _, node := range []core.NodeID{2, 3} {
		if tryLock(r, "other") {
			t.Fatalf("the lock was taken while its holder was connected to node %d", node)
		}
		s.Broker.Suspend(node)
		s.Broker.Idle()
	}
	if !tryLock(r, "other") || tryLock(r, "holder") {
		t.Error("the lock has not moved to the client that claimed it")
	}
}

func TestHolderPullsAfterAPauseUnlessItsLockWasClaimed(t *testing.T) {
	s := Serve(t, Options{HoldMax: 1})
	s.MakeTopic(t, "t", 1)
	r := joinGroup(t, s, "a")
	r.Fill("t", 1, 1)
	tryLock(r, "a")
	s.Broker.Rejoin(false)
	s.Broker.Idle()
	r.WantPulled(0, 1)
	storeLock(s, "b", s.Broker.Now().Wall)
	r.WantPulled(0, 0)
}

// TestConsumersDivideTheirQueuesAgainOnceANodeIsBack: by themselves they would do so after 20 s.
func TestConsumersDivideTheirQueuesAgainOnceANodeIsBack(t *testing.T) {
	s := Simulate(t, Options{})
	r := s.Dial(t)
	WantCode(t, r.Ask(wire.HeartBeat, nil, Heartbeat("a", "cg", "topic")), wire.Success)
	nodes := append(s.Broker.Cluster().Nodes(), core.NodeInfo{Peer: core.Peer{Node: 2}, Alive: true, Doubted: true})
	s.Broker.SetNodes(nodes)
	s.Await(t, "the other node to be missed", func() bool {
		return !s.Available.Alive(2)
	})
	r.Ask(wire.ConsumerList, Fields{"consumerGroup": "cg"}, "") // that it came itself is read by now
	nodes = slices.Clone(nodes)
	nodes[1].Doubted = false
	s.Broker.SetNodes(nodes)
	for c := r.Next(); c.Code != wire.IdsChanged || c.Str("consumerGroup") != "cg"; c = r.Next() {
	}
}
