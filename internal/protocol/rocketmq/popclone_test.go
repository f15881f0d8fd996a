package rocketmq

import (
	"slices"
	"testing"

	"trine/internal/protocol/rocketmq/wire"
)

func TestClonedOffsetsMoveAPopGroup(t *testing.T) {
	for name, test := range map[string]struct {
		consumed int // by the destination group
		topic    string
	}{"forward": {1, "t"}, "backward": {4, "t"}, "all topics": {4, ""}} {
		t.Run(name, func(t *testing.T) {
			s := simulate(t, Options{})
			s.makeTopic(t, "t", 1)
			r := s.raw(t)
			r.fill("t", 1, 4)
			consume := func(group string, n int) {
				_, messages := r.pop("t", fields{"consumerGroup": group, "maxMsgNums": n})
				for _, m := range messages {
					r.settle(wire.AckMessage, "t", m, fields{"consumerGroup": group})
				}
				s.await(t, "the offset of "+group, func() bool {
					c := r.ask(wire.QueryConsumerOffset, fields{"consumerGroup": group, "topic": "t", "queueId": 0}, "")
					return c.Str("offset") == itoa(n)
				})
			}
			consume("source", 2)
			consume("cg", test.consumed)

			c := r.ask(wire.CloneOffsets, fields{"srcGroup": "source", "destGroup": "cg", "topic": test.topic}, "")
			if c.Code != wire.Success {
				t.Fatalf("clone: %d %s", c.Code, c.Remark)
			}
			for _, group := range []string{"cg", "source"} {
				_, got := r.pop("t", fields{"consumerGroup": group, "pollTime": 20_000})
				if want := []string{"m2", "m3"}; !slices.Equal(texts(got), want) {
					t.Errorf("group %s received %v, want %v", group, texts(got), want)
				}
			}
		})
	}
}
