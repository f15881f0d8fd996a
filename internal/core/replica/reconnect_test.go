package replica

import (
	"testing"

	"trine/internal/core"
)

// An answer that was delayed by a cut can arrive before the leader has sent its probe.
func TestIdleLeaderProbesAgainAfterAStaleAnswer(t *testing.T) {
	members := []core.Member{{Node: 1, Disk: 1, InSync: true}, {Node: 2, Disk: 2}}
	policy, now := core.Mirror(2, core.FlushLazy), core.Second
	c := NewFollowing(Config{Stream: 7, Self: 1, Gen: 1, Policy: policy, Members: members}, nil)
	c.Assign(now, Assignment{Gen: 1, Epoch: 3, Leader: 1, Members: members, Policy: policy})
	sends := func() (n int) {
		for rd := new(Ready); c.Ready(rd); {
			n += len(rd.Sends)
			for _, w := range rd.Writes {
				c.Persisted(w.ID)
			}
		}
		return n
	}
	sends()
	if err := c.Propose(now, []core.Entry{newWorld(t, 1, policy, 2, func(*Config) {}).batch(1)}); err != nil {
		t.Fatal(err)
	}
	sends()
	c.Tick(now + retryMost) // the leader sends its committed index, and gets no answer
	sends()

	now += retryMost
	c.Reconnected(now, 2)
	c.Step(now, &core.Replicate{Stream: 7, Gen: 1, Type: core.RepAppendAnswer, From: 2, To: 1, Epoch: 3})
	if c.Tick(now + retryMost); sends() == 0 {
		t.Errorf("the leader sends nothing to a follower that lacks an entry: %+v", c.Progress(now))
	}
}
