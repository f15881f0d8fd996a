package rocketmq_test

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func TestDeletedTopicLeavesNoPopState(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	r.Fill("t", 1, 2)
	_, messages := popFrom(r, "t", nil)
	WantCode(t, settleMessage(r, wire.AckMessage, "t", messages[0], nil), wire.Success)
	WantCode(t, r.Ask(wire.DeleteTopic, Fields{"topic": "t"}, ""), wire.Success)
	s.Sim.Advance(time.Minute)
	Equal(t, "topics with offsets", len(s.Offsets.Consumed()["cg"]), 0)
	states, err := s.Pop.States(t.Context())
	Equal(t, "error", err, nil)
	Equal(t, "queues in the ledger", len(states), 0)
}

func TestTopicsAreRefusedAfterTheLastQueueNumber(t *testing.T) {
	const want = "has used all 16777215 queue numbers"
	s := Serve(t, Options{})
	s.PutCopied(t, core.Change{Key: "rocket/numbers", Value: []byte(strconv.Itoa(wire.QueueNumberMax))})
	shareTopic(t, s, "last")
	refusal := s.Dial(t).Ask(wire.CreateTopic, Fields{"topic": "own", "readQueueNums": 1, "writeQueueNums": 1, "perm": 6}, "")
	if !strings.Contains(string(refusal.Remark), want) {
		t.Errorf("creating a topic: code %d, %s", refusal.Code, refusal.Remark)
	}
	s.PutCopied(t, core.Change{Define: &core.Definition{Name: "kafka/other/0", Policy: core.Single(core.FlushLazy)}})
	err := front.AwaitDone(t.Context(), func(done func(error)) {
		sharing.Open(s.Broker, slog.Default()).Share("kafka", "other", []sharing.Wish{{With: "rocketmq"}}, done)
	})
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("sharing a topic: %v", err)
	}
}
