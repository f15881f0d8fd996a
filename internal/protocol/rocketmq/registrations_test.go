package rocketmq

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq/wire"
)

func (s *served) member(t *testing.T, client string) *raw {
	t.Helper()
	r := s.raw(t)
	wantCode(t, r.ask(wire.HeartBeat, nil, heartbeat(client, "cg", "t")), wire.Success)
	return r
}

func (s *served) awaitMembers(t *testing.T, want ...string) {
	t.Helper()
	s.broker.Idle()
	await(t, fmt.Sprint("the members ", want), func() bool { return slices.Equal(s.clients("cg"), want) })
}

func (s *served) change(c core.Change) {
	s.broker.Cluster().Put([]core.Change{c}, func(core.Revision, error) {})
	s.broker.Idle()
}

// memberOn stores the member document that another node writes for a client.
func (s *served) memberOn(node core.NodeID, client string) {
	s.change(core.Change{Key: memberKey("cg", client, node), Value: wire.Encode(&consumer{})})
}

func (r *raw) lock(client string) bool {
	r.t.Helper()
	c := r.ask(wire.LockQueues, nil, `{"consumerGroup":"cg","clientId":"`+client+`","mqSet":[{"topic":"t","brokerName":"broker-1","queueId":0}]}`)
	wantCode(r.t, c, wire.Success)
	return strings.Contains(string(c.Body), "broker-1")
}

func TestRejoinRestoresLostMembersAndRemovesDepartedOnes(t *testing.T) {
	s := serve(t, Options{})
	s.member(t, "a")
	s.broker.Rejoin(true)
	s.awaitMembers(t, "a")
	s.memberOn(1, "departed") // the node could not delete it while it was isolated
	s.broker.Rejoin(false)
	s.awaitMembers(t, "a")
}

func TestRepeatedHeartbeatRestoresALostMember(t *testing.T) {
	s := serve(t, Options{})
	r := s.member(t, "a")
	for _, body := range []string{heartbeat("a", "cg", "t"), `{"clientID":"a","isWithoutSub":true,"consumerDataSet":[{"groupName":"cg"}]}`} {
		s.change(core.Change{Key: memberKey("cg", "a", 1)})
		wantCode(t, r.ask(wire.HeartBeat, nil, body), wire.Success)
		if _, known, _ := s.subscription("cg", "t"); !known {
			t.Errorf("no subscription after the heartbeat %s", body)
		}
	}
}

func TestClientKeepsItsMembershipAndRepliesWhenItsNewerConnectionCloses(t *testing.T) {
	s := serve(t, Options{})
	older := s.member(t, "a")
	s.member(t, "a").c.Close()
	await(t, "the end of the connection", func() bool { return len(s.consumersOf("cg")) == 1 })
	s.awaitMembers(t, "a")
	wantCode(t, s.raw(t).ask(wire.SendReply, fields{"topic": "reply", "queueId": 0,
		"properties": wire.PropReplyClient + "\x01a\x02"}, "reply"), wire.Success)
	for older.next().Code != wire.PushReply {
	}
	older.c.Close()
	s.awaitMembers(t)
}

func TestGroupRebalancesWithoutMembersOfASuspendedNode(t *testing.T) {
	s := serveOn(t, fronttest.New(fronttest.RealTime(), fronttest.Nodes(3)), Options{})
	s.memberOn(2, "ordered")
	s.memberOn(2, "stranded")
	s.memberOn(2, "twice")
	s.memberOn(3, "twice")
	s.raw(t).lock("ordered")
	r := s.member(t, "local")
	r.ask(wire.ConsumerList, fields{"consumerGroup": "cg"}, "") // reads the notifications so far
	s.broker.Suspend(2)
	for r.next().Code != wire.IdsChanged {
	}
	s.awaitMembers(t, "local", "ordered", "twice")
}

func TestLockCanBeClaimedOnlyFromAHolderWithoutALiveNode(t *testing.T) {
	s := serveOn(t, fronttest.New(fronttest.RealTime(), fronttest.Nodes(3)), Options{})
	r := s.raw(t)
	s.memberOn(2, "holder")
	s.memberOn(3, "holder")
	r.lock("holder")
	for _, node := range []core.NodeID{2, 3} {
		if r.lock("other") {
			t.Fatalf("the lock was taken while its holder was connected to node %d", node)
		}
		s.broker.Suspend(node)
		s.broker.Idle()
	}
	if !r.lock("other") || r.lock("holder") {
		t.Error("the lock has not moved to the client that claimed it")
	}
}

func TestHolderPullsAfterAPauseUnlessItsLockWasClaimed(t *testing.T) {
	s := serve(t, Options{HoldMax: 1})
	s.makeTopic(t, "t", 1)
	r := s.member(t, "a")
	r.fill("t", 1, 1)
	r.lock("a")
	s.broker.Rejoin(false)
	s.broker.Idle()
	r.wantPulled(0, 1)
	claimed := lockDoc{map[string]lock{string(appendQueueKey(nil, "t", "broker-1", 0)): {"b", s.broker.Now().Wall}}}
	s.change(core.Change{Key: lockPrefix + "cg", Value: wire.Encode(&claimed)})
	r.wantPulled(0, 0)
}
