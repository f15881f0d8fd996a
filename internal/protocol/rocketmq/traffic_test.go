package rocketmq

import (
	"testing"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/counters"
)

func TestTrafficCountsWhatQueuesTakeAndGive(t *testing.T) {
	n := counters.New()
	s := serve(t, Options{Traffic: n.For("rocketmq")})
	s.makeTopic(t, "topic", 1)
	r := s.raw(t)
	for range 3 {
		wantCode(t, r.put("topic", 0, "", "body"), wire.Success)
	}
	wantCode(t, r.put("topic", 9, "", "body"), wire.TopicNotExist)
	if _, ms := r.get("topic", 0, 1, nil); len(ms) != 2 {
		t.Fatalf("%d messages came, should be 2", len(ms))
	}
	got := n.Streams()[s.view.Topic([]byte("topic")).Parts[0].Queues[0].Stream.Load().ID]
	if got.In.Messages != 3 || got.Out.Messages != 2 {
		t.Fatalf("%+v, should be 3 messages in and 2 out", got)
	}
	if got.In.Bytes < 12 || got.Out.Bytes < 8 {
		t.Fatalf("%+v, should have the bytes of the bodies at least", got)
	}
}
