package rocketmq_test

import (
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/pop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func TestOffsetsAreKeptByGroupAndQueue(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 2)
	r := s.Dial(t)
	q := Fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0}
	none := r.Ask(wire.QueryConsumerOffset, Fields{"consumerGroup": "cg", "topic": "topic",
		"queueId":           0,
		"setZeroIfNotFound": "false"}, "")
	WantCode(t, none, wire.QueryNotFound)
	if c := r.Ask(wire.QueryConsumerOffset, q, ""); c.Code != wire.Success || c.Int("offset",
		-1) != 0 {
		t.Fatalf("a new group starts with code %d at %s", c.Code, c.Get("offset"))
	}
	for _, at := range []int{7, -1} { // -1 says nothing
		WantCode(t, r.Ask(wire.UpdateConsumerOffset, Fields{"consumerGroup": "cg", "topic": "topic",
			"queueId":      0,
			"commitOffset": at}, ""), wire.Success)
	}
	other := s.Dial(t)
	if c := other.Ask(wire.QueryConsumerOffset, q, ""); c.Int("offset", -1) != 7 {
		t.Fatalf("offset %s", c.Get("offset"))
	}
	q["queueId"] = 1
	if c := other.Ask(wire.QueryConsumerOffset, q, ""); c.Int("offset", -1) != 0 {
		t.Fatalf("the other queue's offset is %s", c.Get("offset"))
	}
}

// A consumer commits one-way when it shuts down, and its successor queries the offset at once.
func TestOffsetQuerySeesEarlierOneWayCommit(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	// The first commit creates the stream of offsets. A failed attempt delays it until after the query has arrived.
	var delayed atomic.Bool
	s.Broker.Fail(func(verb, name string) error {
		if verb == "define" && name == offsets.StreamName && !delayed.Swap(true) {
			return &core.Error{Kind: core.Unavailable, Op: verb, Name: name}
		}
		return nil
	})
	queue := Fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0, "commitOffset": 7}
	first, second := s.Dial(t), s.Dial(t)
	first.Send(wire.UpdateConsumerOffset, wire.FlagOneway, queue, "")
	WantCode(t, first.Ask(wire.MaxOffset, queue, ""), wire.Success)
	if got := second.Ask(wire.QueryConsumerOffset, queue, ""); got.Int("offset", -1) != 7 {
		t.Fatalf("the query returned code %d and offset %s, want offset 7", got.Code, got.Get("offset"))
	}
}

func TestOffsetQueryIsAnsweredWhileCommitIsStuck(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "topic", 1)
	s.Broker.Fail(func(verb, name string) error {
		if verb == "define" && name == offsets.StreamName {
			return &core.Error{Kind: core.Unavailable, Op: verb, Name: name}
		}
		return nil
	})
	queue := Fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0, "commitOffset": 7}
	r := s.Dial(t)
	r.Send(wire.UpdateConsumerOffset, wire.FlagOneway, queue, "")
	WantCode(t, r.Ask(wire.MaxOffset, queue, ""), wire.Success)
	if got := r.Ask(wire.QueryConsumerOffset, queue, ""); got.Int("offset", -1) != 0 {
		t.Fatalf("the query returned code %d and offset %s, want offset 0", got.Code, got.Get("offset"))
	}
}

// TestAMomentsTroubleIsNoMissingOffset: a client that is told "not found" begins at the queue's end and never gets
// what waits there.
func TestAMomentsTroubleIsNoMissingOffset(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	WantCode(t, r.Produce("topic", 0, "", "waits"), wire.Success)
	s.Broker.Fail(func(verb, name string) error {
		if verb == "find" && strings.Contains(name, "topic") {
			return &core.Error{Kind: core.Unavailable, Op: verb, Name: name}
		}
		return nil
	})
	at := Fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0}
	WantCode(t, r.Ask(wire.QueryConsumerOffset, at, ""), wire.SystemError)
	WantCode(t, r.Ask(wire.SearchOffset, Fields{"topic": "topic", "queueId": 0, "timestamp": -1}, ""), wire.SystemError)
	s.Broker.Fail(nil)
	if c := r.Ask(wire.QueryConsumerOffset, at, ""); c.Code != wire.Success || c.Int("offset", -1) != 0 {
		t.Fatalf("then it begins with code %d at %s", c.Code, c.Get("offset"))
	}
}

// TestWhatWaitsForAStreamThatCannotBeMadeIsBounded: beyond that clients hear an error at once, and may try again.
func TestWhatWaitsForAStreamThatCannotBeMadeIsBounded(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	WantCode(t, s.Dial(t).Produce("topic", 0, "", "taken"), wire.Success)
	for _, one := range []struct {
		what, stream string
		code         int
		fields       Fields
	}{
		{"offsets", offsets.StreamName, wire.UpdateConsumerOffset, Fields{"commitOffset": 1}},
		{"acknowledgements", pop.Name, wire.AckMessage, Fields{"offset": 0,
			"extraInfo": "0 1700000000000 60000 0 0 broker-1 0 0"}},
	} {
		t.Run(one.what, func(t *testing.T) {
			s.Broker.Fail(func(verb, name string) error {
				if verb == "define" && name == one.stream {
					return &core.Error{Kind: core.Unavailable, Op: verb, Name: name}
				}
				return nil
			})
			ask := Fields{"topic": "topic", "queueId": 0}
			maps.Copy(ask, one.fields)
			const clients, each = 60, 100
			codes, left := map[int]int{}, map[*Client]int{}
			for i := range clients { // 1.5 MB of names in all
				r := s.Dial(t)
				for k := range each {
					ask["consumerGroup"] = fmt.Sprintf("%s-%d-%d", strings.Repeat("g", 240), i, k)
					r.Send(one.code, 0, ask, "")
				}
				r.Send(wire.MaxOffset, 0, ask, "")
				left[r] = each
				for c := r.Next(); c.Opaque != r.Opaque; c = r.Next() { // by then, all that exceed the limit have failed
					codes[c.Code]++
					left[r]--
				}
			}
			s.Broker.Fail(nil)
			for r, n := range left {
				for range n {
					codes[r.Next().Code]++
				}
			}
			if taken := codes[wire.Success]; taken < 500 || taken > 1<<20/240 || codes[wire.SystemError] != clients*each-taken {
				t.Errorf("the answers' codes are %v", codes)
			}
		})
	}
}

// TestNobodyCommitsUnderANameThatIsNoGroups: brokers keep their own positions under such names, by which delayed
// messages and transactions go on after a master's death.
func TestNobodyCommitsUnderANameThatIsNoGroups(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	WantCode(t, r.Produce("topic", 0, "DELAY\x0118\x02", "later"), wire.Success)
	own := s.Store.Queue(topology.ScheduleTopic, topology.HomeGroup(1), topology.DefaultSettings(0).Level(18))
	for _, group := range []string{"", topology.ScheduleReader, "\x00topic", strings.Repeat("g", 300)} {
		for _, topic := range []string{"topic", topology.ScheduleTopic} {
			q := Fields{"consumerGroup": group, "topic": topic, "queueId": own.ID, "commitOffset": 9,
				"sysFlag": wire.PullSubscription | wire.PullCommit}
			if topic == "topic" {
				q["queueId"] = 0
			}
			r.Ask(wire.PullMessage, q, "")
			r.Ask(wire.UpdateConsumerOffset, q, "")
			r.Ask(wire.PopMessage, q, "")
		}
		r.Ask(wire.CloneOffsets, Fields{"srcGroup": "cg", "destGroup": group, "topic": "topic"}, "")
	}
	WantCode(t, r.Ask(wire.UpdateConsumerOffset, Fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0,
		"commitOffset": 1}, ""), wire.Success)
	r.Ask(wire.DeleteGroup, Fields{"groupName": "", "cleanOffset": true}, "")
	if c := r.Ask(wire.TopicConsumeByWho, Fields{"topic": "topic"}, ""); string(c.Body) != `{"groupList":["cg"]}` {
		t.Errorf("%d %s: %s", c.Code, c.Remark, c.Body)
	}
	if at, known := s.Offsets.Committed(topology.ScheduleReader, own); known {
		t.Errorf("delayed messages go on at %d", at)
	}
}
