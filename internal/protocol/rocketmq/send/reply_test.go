package send_test

import (
	"strings"
	"testing"
	"time"

	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

// TestRepliesForAClientThatDoesNotReadAreBounded, whoever sends them.
func TestRepliesForAClientThatDoesNotReadAreBounded(t *testing.T) {
	s := Serve(t, Options{})
	DeafWire, r := s.Dial(t), s.Dial(t)
	WantCode(t, DeafWire.Ask(wire.HeartBeat, nil, Heartbeat("deaf", "cg", "topic")), wire.Success)
	for range 40 {
		WantCode(t, r.Ask(wire.SendReplyV2, Fields{"b": "topic", "e": 0, "i": wire.PropReplyClient + "\x01deaf\x02"},
			strings.Repeat("x", 1<<20)), wire.Success)
	}
	c := s.Members.Conn("deaf")
	time.Sleep(100 * time.Millisecond) // the last are on their way
	c.W.Lock()
	defer c.W.Unlock()
	if n := c.W.Out().Len(); n > 6<<20 {
		t.Errorf("%d MiB wait for it", n>>20)
	}
}
