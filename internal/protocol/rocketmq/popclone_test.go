package rocketmq_test

import (
	"slices"
	"strconv"
	"testing"

	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func TestClonedOffsetsMoveAPopGroup(t *testing.T) {
	for name, test := range map[string]struct {
		consumed int // by the destination group
		topic    string
	}{"forward": {1, "t"}, "backward": {4, "t"}, "all topics": {4, ""}} {
		t.Run(name, func(t *testing.T) {
			s := Simulate(t, Options{})
			s.MakeTopic(t, "t", 1)
			r := s.Dial(t)
			r.Fill("t", 1, 4)
			consume := func(group string, n int) {
				_, messages := popFrom(r, "t", Fields{"consumerGroup": group, "maxMsgNums": n})
				for _, m := range messages {
					settleMessage(r, wire.AckMessage, "t", m, Fields{"consumerGroup": group})
				}
				s.Await(t, "the offset of "+group, func() bool {
					c := r.Ask(wire.QueryConsumerOffset, Fields{"consumerGroup": group, "topic": "t", "queueId": 0}, "")
					return c.Str("offset") == strconv.Itoa(n)
				})
			}
			consume("source", 2)
			consume("cg", test.consumed)

			c := r.Ask(wire.CloneOffsets, Fields{"srcGroup": "source", "destGroup": "cg", "topic": test.topic}, "")
			if c.Code != wire.Success {
				t.Fatalf("clone: %d %s", c.Code, c.Remark)
			}
			for _, group := range []string{"cg", "source"} {
				_, got := popFrom(r, "t", Fields{"consumerGroup": group, "pollTime": 20_000})
				if want := []string{"m2", "m3"}; !slices.Equal(texts(got), want) {
					t.Errorf("group %s received %v, want %v", group, texts(got), want)
				}
			}
		})
	}
}
