package rocketmq

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/rocketmq/wire"
)

func TestAbandonedLocksLeaveTheMetadata(t *testing.T) {
	s := simulate(t, Options{})
	r := s.raw(t)
	storedAfter := func(minutes int) bool {
		for range minutes {
			s.sim.advance(time.Minute)
		}
		_, stored := s.broker.Cluster().Get(lockPrefix + "cg")
		return stored
	}
	for range 2 {
		r.wantLocked("a", "0", "0")
		equal(t, "stored 9 minutes after a renewal", storedAfter(9), true)
	}
	equal(t, "stored after 11 minutes", storedAfter(2), false)
	equal(t, "tracked documents", len(s.lockExpiry.documents), 0)
}

func TestRecallsExpireInBoundedSteps(t *testing.T) {
	s := simulate(t, Options{})
	now := s.broker.Now()
	all := map[string]int64{recallOf("recent", "t"): int64(now.Wall), "recent": int64(now.Wall)}
	for i := range 200 {
		all[itoa(i)], all[recallOf(itoa(i), "t")] = 1, 1
	}
	s.offsets.at[recallGroup] = all
	for range 200 {
		tombstones := s.expiredRecalls(now)
		if len(tombstones) > 2*recallSample {
			t.Fatalf("one recall deletes %d keys", len(tombstones))
		}
		for _, r := range tombstones {
			s.offsets.set(&r)
		}
		for key := range all {
			equal(t, "recalled from another topic", !strings.Contains(key, "\x00") && s.recalled(key, "other"), false)
		}
	}
	equal(t, "remaining keys", len(all), 2)
	equal(t, "the recent message is recalled", s.recalled("recent", "t"), true)
}

func TestDeletedTopicLeavesNoPopState(t *testing.T) {
	s := simulate(t, Options{})
	s.makeTopic(t, "t", 1)
	r := s.raw(t)
	r.fill("t", 1, 2)
	_, messages := r.pop("t", nil)
	wantCode(t, r.settle(wire.AckMessage, "t", messages[0], nil), wire.Success)
	wantCode(t, r.ask(wire.DeleteTopic, fields{"topic": "t"}, ""), wire.Success)
	s.sim.advance(time.Minute)
	equal(t, "topics with offsets", len(s.offsets.topicsOf("cg")), 0)
	states, err := s.pops.States(t.Context())
	equal(t, "error", err, nil)
	equal(t, "queues in the ledger", len(states), 0)
}

func TestTopicsAreRefusedAfterTheLastQueueNumber(t *testing.T) {
	const want = "has used all 16777215 queue numbers"
	s := serve(t, Options{})
	s.putCopied(t, core.Change{Key: "rocket/numbers", Value: []byte(itoa(wire.QueueNumberMax))})
	s.shared(t, "last")
	refusal := s.raw(t).ask(wire.CreateTopic, fields{"topic": "own", "readQueueNums": 1, "writeQueueNums": 1, "perm": 6}, "")
	if !strings.Contains(string(refusal.Remark), want) {
		t.Errorf("creating a topic: code %d, %s", refusal.Code, refusal.Remark)
	}
	s.putCopied(t, core.Change{Define: &core.Definition{Name: "kafka/other/0", Policy: core.Single(core.FlushLazy)}})
	err := front.AwaitDone(t.Context(), func(done func(error)) {
		sharing.Open(s.broker, slog.Default()).Share("kafka", "other", []sharing.Wish{{With: "rocketmq"}}, done)
	})
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("sharing a topic: %v", err)
	}
}
