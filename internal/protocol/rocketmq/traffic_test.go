package rocketmq_test

import (
	"testing"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/counters"
	. "trine/tests/support/rocketmqtest"
)

func TestTrafficCountsWhatQueuesTakeAndGive(t *testing.T) {
	n := counters.New()
	s := Serve(t, Options{Traffic: n.For("rocketmq")})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	for range 3 {
		WantCode(t, r.Produce("topic", 0, "", "body"), wire.Success)
	}
	WantCode(t, r.Produce("topic", 9, "", "body"), wire.TopicNotExist)
	if _, ms := r.Pull("topic", 0, 1, nil); len(ms) != 2 {
		t.Fatalf("%d messages came, should be 2", len(ms))
	}
	got := n.Streams()[s.Node.View.Topic([]byte("topic")).Parts[0].Queues[0].Stream.Load().ID]
	if got.In.Messages != 3 || got.Out.Messages != 2 {
		t.Fatalf("%+v, should be 3 messages in and 2 out", got)
	}
	if got.In.Bytes < 12 || got.Out.Bytes < 8 {
		t.Fatalf("%+v, should have the bytes of the bodies at least", got)
	}
}
