package rocketmq_test

import (
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func commitOffset(r *Client, group, topic string, queue, offset int) {
	r.T.Helper()
	WantCode(r.T, r.Ask(wire.UpdateConsumerOffset, Fields{"consumerGroup": group, "topic": topic, "queueId": queue, "commitOffset": offset}, ""), wire.Success)
}

func TestDeadLettersLoseTheirDefaultAgeLimitAndAreReportedUntilRead(t *testing.T) {
	const topic, hourMs = topology.DlqPrefix + "billing", int64(3_600_000)
	s := Simulate(t, Options{})
	s.Broker.SetVersion(core.SafeDefaultsVersion - 1)
	s.MakeTopic(t, topic, 1)
	s.MakeTopic(t, "orders", 1)
	ageLimit := func(topic string) int64 { return s.BrokerQueue(topic).Stream.Load().Keep.MsMax }
	Equal(t, "age limit while older nodes may run", ageLimit(topic), 72*hourMs)
	s.Broker.SetVersion(core.SafeDefaultsVersion)
	s.Await(t, "the removal of the age limit", func() bool { return ageLimit(topic) == 0 })
	Equal(t, "age limit of an ordinary topic", ageLimit("orders"), 72*hourMs)

	r := s.Dial(t)
	Equal(t, "warnings without dead letters", len(s.Warnings(t)), 0)
	r.Fill(topic, 1, 3)
	commitOffset(r, "operators", topic, 0, 1)
	if text := s.Warnings(t)["rocketmq_dead_letters"]; !strings.Contains(text, "2 in topic "+topic) || !strings.Contains(text, "trine topic purge") {
		t.Errorf("got the warning %q", text)
	}
	commitOffset(r, "audit", topic, 0, 3)
	Equal(t, "warnings after a group has read them", len(s.Warnings(t)), 0)

	WantCode(t, r.Ask(wire.CreateTopic, Fields{"topic": topic, "readQueueNums": 1, "writeQueueNums": 1, "attributes": "+reserve.time=5"}, ""), wire.Success)
	s.Sleep(time.Second)
	Equal(t, "explicit age limit", ageLimit(topic), 5*hourMs)
}

func TestQueuesWithUnreadMessagesAreNeededAndReportedIfRemoved(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "orders", 4)
	r := s.Dial(t)
	WantCode(t, r.Produce("orders", 2, "", "order"), wire.Success)
	needed := func() int {
		_, n, err := s.Admin.UnreadBeyond(t.Context(), s.Node.View.Topic([]byte("orders")).Parts[0], 1)
		Equal(t, "error", err, nil)
		return n
	}
	Equal(t, "read queues without a group", needed(), 3)
	commitOffset(r, "fast", "orders", 2, 1)
	Equal(t, "read queues once the only group has read all", needed(), 1)
	commitOffset(r, "slow", "orders", 0, 0)
	Equal(t, "read queues while another group has not", needed(), 3)

	WantCode(t, r.Ask(wire.CreateTopic, Fields{"topic": "orders", "readQueueNums": 1, "writeQueueNums": 1}, ""), wire.Success)
	if text := s.Warnings(t)["rocketmq_removed_queues"]; !strings.Contains(text, "trine topic alter 'orders' --read-queues 3") {
		t.Errorf("got the warning %q", text)
	}
	commitOffset(r, "slow", "orders", 2, 1)
	Equal(t, "warnings once they are read", len(s.Warnings(t)), 0)
}

func TestOffsetsSkippedByAPromotionAreNotUnreadMessages(t *testing.T) {
	const topic = topology.DlqPrefix + "billing"
	s := Simulate(t, Options{})
	s.MakeTopic(t, topic, 1)
	r := s.Dial(t)
	r.Fill(topic, 1, 3)
	for _, role := range []core.RoleChange{{Role: core.RoleFenced}, {Role: core.RoleFollowing}, {Role: core.RoleOwn, Skip: 1000}} {
		change := core.Change{Stream: s.BrokerQueue(topic).Stream.Load().Name, Alter: &core.Alteration{Role: &role}, Copied: true}
		Equal(t, "error", front.AwaitUpdate(t.Context(), s.Node.Core.Cluster(), front.Applying(change)), nil)
	}
	s.Sleep(time.Second)
	commitOffset(r, "operators", topic, 0, 2)
	Equal(t, "warnings with an unread message before the gap", len(s.Warnings(t)), 1)
	commitOffset(r, "operators", topic, 0, 3)
	Equal(t, "warnings once it is read", len(s.Warnings(t)), 0)
	r.Fill(topic, 1, 2)
	if text := s.Warnings(t)["rocketmq_dead_letters"]; !strings.Contains(text, ": 2 in topic") {
		t.Errorf("got the warning %q, want one about the 2 messages after the gap", text)
	}
}
