package rocketmq_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func TestOffsetQueryWaitsForRestoredOffsets(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	setPending := func(value []byte) {
		s.Broker.Cluster().Put([]core.Change{{Key: front.PendingOffsetsKey("rocketmq", ""), Value: value}}, func(core.Revision, error) {})
		s.Broker.Idle()
	}
	setPending([]byte("{}"))
	consumer, queue := s.Dial(t), Fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0}
	consumer.Send(wire.QueryConsumerOffset, 0, queue, "")
	restorer := s.Dial(t)
	restorer.Ask(wire.MaxOffset, queue, "") // gives the query time to arrive
	queue["commitOffset"] = 7
	WantCode(t, restorer.Ask(wire.UpdateConsumerOffset, queue, ""), wire.Success)
	setPending(nil)
	if c := consumer.Next(); c.Int("offset", -1) != 7 {
		t.Errorf("the group starts at %q, want 7", c.Get("offset"))
	}
}
