package shard

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

func TestQuestionToASilentLeaderFailsAtOnce(t *testing.T) {
	c := newTestCluster(t, 3)
	id := c.define("state", core.Majority(3), 3, 1, 2)
	c.drop = func(from core.NodeID, s Send) bool { return from == 3 && s.To == 1 }
	asker := c.nodes[0]
	for end := c.now + core.Minute; !asker.peers.Get(3).Silent(); c.run(10 * core.Millisecond) {
		if c.now > end {
			t.Fatal("node 3 is not considered silent")
		}
	}
	var err error
	asker.inbox = append(asker.inbox, Event{Kind: Asked, Ask: &request.Question{Args: &core.Question{Stream: id},
		Done: func(_ []byte, e error) { err = e }}})
	if c.run(10 * core.Millisecond); core.KindOf(err) != core.Unavailable {
		t.Errorf("got %v, want an immediate refusal", err)
	}
}
