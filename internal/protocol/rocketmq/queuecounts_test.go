package rocketmq_test

import (
	"log/slog"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

const readWrite = wire.PermRead | wire.PermWrite

// setQueues sets the queue counts and the permission of topic t on a broker.
func setQueues(r *Client, broker string, read, write, perm int) {
	r.T.Helper()
	WantCode(r.T, r.Ask(wire.CreateTopic, Fields{"topic": "t", "bname": broker, "readQueueNums": read, "writeQueueNums": write, "perm": perm}, ""), wire.Success)
}

func TestPendingMessagesOfARemovedQueueReachARemainingOne(t *testing.T) {
	for _, c := range []struct {
		name, broker string
		remove       func(r *Client)
	}{
		{"write queue", "broker-1", func(r *Client) { setQueues(r, "broker-1", 2, 1, readWrite) }},
		{"queue", "broker-1", func(r *Client) { setQueues(r, "broker-1", 1, 1, readWrite) }},
		{"broker", "broker-3", func(r *Client) {
			setQueues(r, "broker-2", 1, 1, 0)
			setQueues(r, "broker-3", 1, 1, readWrite)
			WantCode(r.T, r.Ask(wire.DeleteTopic, Fields{"topic": "t"}, ""), wire.Success)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := threeNodes(t, topology.ModeSingle)
			s.MakeTopic(t, "t", 2)
			r := s.Dial(t)
			WantCode(t, r.Produce("t", 1, wire.PropDelay+"\x012\x02", "level"), wire.Success)
			WantCode(t, r.Produce("t", 1, wire.PropDelayMs+"\x015000\x02", "timer"), wire.Success)
			half := r.Prepare("transaction", "")
			c.remove(r)
			r.Decide(half, nil, wire.Success)
			s.Sleep(10 * time.Second)
			_, got := popFrom(r, "t", Fields{"bname": c.broker, "queueId": 0})
			Equal(t, "messages in the remaining queue", texts(got), []string{"level", "timer", "transaction"})
		})
	}
}

func TestRemovedQueuesStayReadableWhileTheirTopicIsShared(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 4)
	s.MakeTopic(t, "t", 2)
	route := func() wire.RouteQueues { return s.Gateway.Route("t", "127.0.0.1:0").Queues[0] }
	Equal(t, "read queues before sharing", route().Read, 2)
	err := front.AwaitDone(t.Context(), func(done func(error)) {
		sharing.Open(s.Broker, slog.Default()).Share("rocketmq", "t", []sharing.Wish{{With: "kafka"}}, done)
	})
	Equal(t, "error", err, nil)
	s.Broker.Idle()
	Equal(t, "read queues", route().Read, 4)
	Equal(t, "write queues", route().Write, 2)
}

func TestOrderedPopWaitsUntilAnAddedQueueIsReadable(t *testing.T) {
	r := Simulate(t, Options{}).Dial(t)
	setQueues(r, "broker-1", 1, 2, readWrite)
	r.Fill("t", 2, 2)
	_, got := popFrom(r, "t", Fields{"order": true})
	Equal(t, "messages with one read queue", texts(got), []string{"m0"})
	setQueues(r, "broker-1", 2, 2, readWrite)
	_, got = popFrom(r, "t", Fields{"order": true})
	Equal(t, "messages with two read queues", texts(got), []string{"m1"})
}

func TestWaitingPopEndsWhenItsQueuesChange(t *testing.T) {
	for name, c := range map[string]struct {
		queues, perm int
		ends         bool
	}{"unchanged": {1, readWrite, false}, "added queue": {2, readWrite, true}, "unreadable": {1, wire.PermWrite, true}} {
		t.Run(name, func(t *testing.T) {
			s := Simulate(t, Options{})
			s.MakeTopic(t, "t", 1)
			s.MakeTopic(t, "other", 1)
			consumer := s.Dial(t)
			consumer.Send(wire.PopMessage, 0, Fields{"consumerGroup": "cg", "topic": "t", "pollTime": 60000}, "")
			s.Sleep(time.Second)
			s.MakeTopic(t, "other", 2)
			setQueues(s.Dial(t), "broker-1", c.queues, c.queues, c.perm)
			s.Sleep(time.Second)
			Equal(t, "the request has ended", consumer.Pipe().Readable(), c.ends)
		})
	}
}

func TestDueMessageAvoidsAQueueWithoutAMaster(t *testing.T) {
	s := threeNodes(t, topology.ModeSingle)
	s.MakeTopic(t, "t", 2)
	setQueues(s.Dial(t), "broker-2", 1, 1, readWrite)
	topic := s.Node.View.Topic([]byte("t"))
	own, other := topic.Part("broker-1").Queues, topic.Part("broker-2").Queues
	for _, want := range []*topology.Queue{own[1], own[0], other[0]} {
		if got := s.Available.DeliveryQueue(topic, "broker-1", 1); got != want {
			t.Fatalf("got %+v, want queue %d of %s", got, want.ID, want.Group)
		}
		want.Stream.Store(&core.Stream{Definition: want.Stream.Load().Definition})
	}
}
