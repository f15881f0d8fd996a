package rocketmq

import (
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/pop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

func TestOffsetsAreKeptByGroupAndQueue(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic(t, "topic", 2)
	r := s.raw(t)
	q := fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0}
	none := r.ask(wire.QueryConsumerOffset, fields{"consumerGroup": "cg", "topic": "topic",
		"queueId":           0,
		"setZeroIfNotFound": "false"}, "")
	wantCode(t, none, wire.QueryNotFound)
	if c := r.ask(wire.QueryConsumerOffset, q, ""); c.Code != wire.Success || c.Int("offset",
		-1) != 0 {
		t.Fatalf("a new group starts with code %d at %s", c.Code, c.Get("offset"))
	}
	for _, at := range []int{7, -1} { // -1 says nothing
		wantCode(t, r.ask(wire.UpdateConsumerOffset, fields{"consumerGroup": "cg", "topic": "topic",
			"queueId":      0,
			"commitOffset": at}, ""), wire.Success)
	}
	other := s.raw(t)
	if c := other.ask(wire.QueryConsumerOffset, q, ""); c.Int("offset", -1) != 7 {
		t.Fatalf("offset %s", c.Get("offset"))
	}
	q["queueId"] = 1
	if c := other.ask(wire.QueryConsumerOffset, q, ""); c.Int("offset", -1) != 0 {
		t.Fatalf("the other queue's offset is %s", c.Get("offset"))
	}
}

// A consumer commits one-way when it shuts down, and its successor queries the offset at once.
func TestOffsetQuerySeesEarlierOneWayCommit(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic(t, "topic", 1)
	// The first commit creates the stream of offsets. A failed attempt delays it until after the query has arrived.
	var delayed atomic.Bool
	s.broker.Fail(func(verb, name string) error {
		if verb == "define" && name == offsetsName && !delayed.Swap(true) {
			return &core.Error{Kind: core.Unavailable, Op: verb, Name: name}
		}
		return nil
	})
	queue := fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0, "commitOffset": 7}
	first, second := s.raw(t), s.raw(t)
	first.send(wire.UpdateConsumerOffset, wire.FlagOneway, queue, "")
	wantCode(t, first.ask(wire.MaxOffset, queue, ""), wire.Success)
	if got := second.ask(wire.QueryConsumerOffset, queue, ""); got.Int("offset", -1) != 7 {
		t.Fatalf("the query returned code %d and offset %s, want offset 7", got.Code, got.Get("offset"))
	}
}

func TestOffsetQueryIsAnsweredWhileCommitIsStuck(t *testing.T) {
	s := simulate(t, Options{})
	s.makeTopic(t, "topic", 1)
	s.broker.Fail(func(verb, name string) error {
		if verb == "define" && name == offsetsName {
			return &core.Error{Kind: core.Unavailable, Op: verb, Name: name}
		}
		return nil
	})
	queue := fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0, "commitOffset": 7}
	r := s.raw(t)
	r.send(wire.UpdateConsumerOffset, wire.FlagOneway, queue, "")
	wantCode(t, r.ask(wire.MaxOffset, queue, ""), wire.Success)
	if got := r.ask(wire.QueryConsumerOffset, queue, ""); got.Int("offset", -1) != 0 {
		t.Fatalf("the query returned code %d and offset %s, want offset 0", got.Code, got.Get("offset"))
	}
}

// TestAMomentsTroubleIsNoMissingOffset: a client that is told "not found" begins at the queue's end and never gets
// what waits there.
func TestAMomentsTroubleIsNoMissingOffset(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic(t, "topic", 1)
	r := s.raw(t)
	wantCode(t, r.put("topic", 0, "", "waits"), wire.Success)
	s.broker.Fail(func(verb, name string) error {
		if verb == "find" && strings.Contains(name, "topic") {
			return &core.Error{Kind: core.Unavailable, Op: verb, Name: name}
		}
		return nil
	})
	at := fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0}
	wantCode(t, r.ask(wire.QueryConsumerOffset, at, ""), wire.SystemError)
	wantCode(t, r.ask(wire.SearchOffset, fields{"topic": "topic", "queueId": 0, "timestamp": -1}, ""), wire.SystemError)
	s.broker.Fail(nil)
	if c := r.ask(wire.QueryConsumerOffset, at, ""); c.Code != wire.Success || c.Int("offset", -1) != 0 {
		t.Fatalf("then it begins with code %d at %s", c.Code, c.Get("offset"))
	}
}

// TestWhatWaitsForAStreamThatCannotBeMadeIsBounded: beyond that clients hear an error at once, and may try again.
func TestWhatWaitsForAStreamThatCannotBeMadeIsBounded(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic(t, "topic", 1)
	wantCode(t, s.raw(t).put("topic", 0, "", "taken"), wire.Success)
	for _, one := range []struct {
		what, stream string
		code         int
		fields       fields
	}{
		{"offsets", offsetsName, wire.UpdateConsumerOffset, fields{"commitOffset": 1}},
		{"acknowledgements", pop.Name, wire.AckMessage, fields{"offset": 0,
			"extraInfo": "0 1700000000000 60000 0 0 broker-1 0 0"}},
	} {
		t.Run(one.what, func(t *testing.T) {
			s.broker.Fail(func(verb, name string) error {
				if verb == "define" && name == one.stream {
					return &core.Error{Kind: core.Unavailable, Op: verb, Name: name}
				}
				return nil
			})
			ask := fields{"topic": "topic", "queueId": 0}
			maps.Copy(ask, one.fields)
			const clients, each = 60, 100
			codes, left := map[int]int{}, map[*raw]int{}
			for i := range clients { // 1.5 MB of names in all
				r := s.raw(t)
				for k := range each {
					ask["consumerGroup"] = fmt.Sprintf("%s-%d-%d", strings.Repeat("g", 240), i, k)
					r.send(one.code, 0, ask, "")
				}
				r.send(wire.MaxOffset, 0, ask, "")
				left[r] = each
				for c := r.next(); c.Opaque != r.opaque; c = r.next() { // by then it is known for which there is room
					codes[c.Code]++
					left[r]--
				}
			}
			s.broker.Fail(nil)
			for r, n := range left {
				for range n {
					codes[r.next().Code]++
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
	s := serve(t, Options{})
	s.makeTopic(t, "topic", 1)
	r := s.raw(t)
	wantCode(t, r.put("topic", 0, "DELAY\x0118\x02", "later"), wire.Success)
	own := s.queueAt(topology.ScheduleTopic, topology.HomeGroup(1), topology.DefaultSettings(0).Level(18))
	for _, group := range []string{"", topology.ScheduleReader, "\x00topic", strings.Repeat("g", 300)} {
		for _, topic := range []string{"topic", topology.ScheduleTopic} {
			q := fields{"consumerGroup": group, "topic": topic, "queueId": own.ID, "commitOffset": 9,
				"sysFlag": wire.PullSubscription | wire.PullCommit}
			if topic == "topic" {
				q["queueId"] = 0
			}
			r.ask(wire.PullMessage, q, "")
			r.ask(wire.UpdateConsumerOffset, q, "")
			r.ask(wire.PopMessage, q, "")
		}
		r.ask(wire.CloneOffsets, fields{"srcGroup": "cg", "destGroup": group, "topic": "topic"}, "")
	}
	wantCode(t, r.ask(wire.UpdateConsumerOffset, fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0,
		"commitOffset": 1}, ""), wire.Success)
	r.ask(wire.DeleteGroup, fields{"groupName": "", "cleanOffset": true}, "")
	if c := r.ask(wire.TopicConsumeByWho, fields{"topic": "topic"}, ""); string(c.Body) != `{"groupList":["cg"]}` {
		t.Errorf("%d %s: %s", c.Code, c.Remark, c.Body)
	}
	if at, known := s.offsets.get(topology.ScheduleReader, own); known {
		t.Errorf("delayed messages go on at %d", at)
	}
}
