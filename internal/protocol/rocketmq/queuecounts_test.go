package rocketmq

import (
	"log/slog"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

const readWrite = wire.PermRead | wire.PermWrite

// setQueues sets the queue counts and the permission of topic t on a broker.
func (r *raw) setQueues(broker string, read, write, perm int) {
	r.t.Helper()
	wantCode(r.t, r.ask(wire.CreateTopic, fields{"topic": "t", "bname": broker, "readQueueNums": read, "writeQueueNums": write, "perm": perm}, ""), wire.Success)
}

func TestPendingMessagesOfARemovedQueueReachARemainingOne(t *testing.T) {
	for _, c := range []struct {
		name, broker string
		remove       func(r *raw)
	}{
		{"write queue", "broker-1", func(r *raw) { r.setQueues("broker-1", 2, 1, readWrite) }},
		{"queue", "broker-1", func(r *raw) { r.setQueues("broker-1", 1, 1, readWrite) }},
		{"broker", "broker-3", func(r *raw) {
			r.setQueues("broker-2", 1, 1, 0)
			r.setQueues("broker-3", 1, 1, readWrite)
			wantCode(r.t, r.ask(wire.DeleteTopic, fields{"topic": "t"}, ""), wire.Success)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := threeNodes(t, topology.ModeSingle)
			s.makeTopic(t, "t", 2)
			r := s.raw(t)
			wantCode(t, r.put("t", 1, wire.PropDelay+"\x012\x02", "level"), wire.Success)
			wantCode(t, r.put("t", 1, wire.PropDelayMs+"\x015000\x02", "timer"), wire.Success)
			half := r.prepare("transaction", "")
			c.remove(r)
			r.decide(half, nil, wire.Success)
			s.sleep(10 * time.Second)
			_, got := r.pop("t", fields{"bname": c.broker, "queueId": 0})
			equal(t, "messages in the remaining queue", texts(got), []string{"level", "timer", "transaction"})
		})
	}
}

func TestRemovedQueuesStayReadableWhileTheirTopicIsShared(t *testing.T) {
	s := simulate(t, Options{})
	s.makeTopic(t, "t", 4)
	s.makeTopic(t, "t", 2)
	route := func() wire.RouteQueues { return s.Route("t", "127.0.0.1:0").Queues[0] }
	equal(t, "read queues before sharing", route().Read, 2)
	err := front.AwaitDone(t.Context(), func(done func(error)) {
		sharing.Open(s.broker, slog.Default()).Share("rocketmq", "t", []sharing.Wish{{With: "kafka"}}, done)
	})
	equal(t, "error", err, nil)
	s.broker.Idle()
	equal(t, "read queues", route().Read, 4)
	equal(t, "write queues", route().Write, 2)
}

func TestOrderedPopWaitsUntilAnAddedQueueIsReadable(t *testing.T) {
	r := simulate(t, Options{}).raw(t)
	r.setQueues("broker-1", 1, 2, readWrite)
	r.fill("t", 2, 2)
	_, got := r.pop("t", fields{"order": true})
	equal(t, "messages with one read queue", texts(got), []string{"m0"})
	r.setQueues("broker-1", 2, 2, readWrite)
	_, got = r.pop("t", fields{"order": true})
	equal(t, "messages with two read queues", texts(got), []string{"m1"})
}

func TestWaitingPopEndsWhenItsQueuesChange(t *testing.T) {
	for name, c := range map[string]struct {
		queues, perm int
		ends         bool
	}{"unchanged": {1, readWrite, false}, "added queue": {2, readWrite, true}, "unreadable": {1, wire.PermWrite, true}} {
		t.Run(name, func(t *testing.T) {
			s := simulate(t, Options{})
			s.makeTopic(t, "t", 1)
			s.makeTopic(t, "other", 1)
			consumer := s.raw(t)
			consumer.send(wire.PopMessage, 0, fields{"consumerGroup": "cg", "topic": "t", "pollTime": 60000}, "")
			s.sleep(time.Second)
			s.makeTopic(t, "other", 2)
			s.raw(t).setQueues("broker-1", c.queues, c.queues, c.perm)
			s.sleep(time.Second)
			equal(t, "the request has ended", consumer.pipe().readable(), c.ends)
		})
	}
}

func TestDueMessageAvoidsAQueueWithoutAMaster(t *testing.T) {
	s := threeNodes(t, topology.ModeSingle)
	s.makeTopic(t, "t", 2)
	s.raw(t).setQueues("broker-2", 1, 1, readWrite)
	topic := s.view.Topic([]byte("t"))
	own, other := topic.Part("broker-1").Queues, topic.Part("broker-2").Queues
	for _, want := range []*topology.Queue{own[1], own[0], other[0]} {
		if got := s.reachable(topic, "broker-1", 1); got != want {
			t.Fatalf("got %+v, want queue %d of %s", got, want.ID, want.Group)
		}
		want.Stream.Store(&core.Stream{Definition: want.Stream.Load().Definition})
	}
}
