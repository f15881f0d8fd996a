package rocketmq

import (
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/wire"
)

func TestOffsetQueryWaitsForRestoredOffsets(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic(t, "topic", 1)
	setPending := func(value []byte) {
		s.broker.Cluster().Put([]core.Change{{Key: front.PendingOffsetsKey("rocketmq", ""), Value: value}}, func(core.Revision, error) {})
		s.broker.Idle()
	}
	setPending([]byte("{}"))
	consumer, queue := s.raw(t), fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0}
	consumer.send(wire.QueryConsumerOffset, 0, queue, "")
	restorer := s.raw(t)
	restorer.ask(wire.MaxOffset, queue, "") // gives the query time to arrive
	queue["commitOffset"] = 7
	wantCode(t, restorer.ask(wire.UpdateConsumerOffset, queue, ""), wire.Success)
	setPending(nil)
	if c := consumer.next(); c.Int("offset", -1) != 7 {
		t.Errorf("the group starts at %q, want 7", c.Get("offset"))
	}
}
