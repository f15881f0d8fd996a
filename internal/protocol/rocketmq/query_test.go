package rocketmq

import (
	"strings"
	"testing"
	"time"

	"trine/internal/protocol/rocketmq/wire"
)

// TestRepliesForAClientThatDoesNotReadAreBounded, whoever sends them.
func TestRepliesForAClientThatDoesNotReadAreBounded(t *testing.T) {
	s := serve(t, Options{})
	deaf, r := s.raw(t), s.raw(t)
	wantCode(t, deaf.ask(wire.HeartBeat, nil, heartbeat("deaf", "cg", "topic")), wire.Success)
	for range 40 {
		wantCode(t, r.ask(wire.SendReplyV2, fields{"b": "topic", "e": 0, "i": wire.PropReplyClient + "\x01deaf\x02"},
			strings.Repeat("x", 1<<20)), wire.Success)
	}
	s.mu.RLock()
	c := newest(s.members.byID["deaf"])
	s.mu.RUnlock()
	time.Sleep(100 * time.Millisecond) // the last are on their way
	c.W.Lock()
	defer c.W.Unlock()
	if n := c.W.Out().Len(); n > 6<<20 {
		t.Errorf("%d MiB wait for it", n>>20)
	}
}
