package sim

import (
	"testing"

	"trine/internal/core"
)

// A vote is flushed before it is sent, so a campaign must wait for the slowest voter that it needs.
func TestLeaderIsElectedWithTheVoteOfASlowDisk(t *testing.T) {
	t.Parallel()
	for _, flush := range []core.Time{300, 650, 900} {
		for seed := uint64(1); seed <= 4; seed++ {
			w := start(t, seed, 3)
			st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Majority(3), At: []core.NodeID{1, 2, 3}})
			ledEverywhere(w, "s")
			w.Nodes[1+seed%2].SlowDisk(flush * core.Millisecond)
			w.Run(100 * core.Millisecond)
			w.Nodes[0].Kill("test")
			if err := serves(w, w.Nodes[1], st, 3*core.Second+6*flush*core.Millisecond); err != nil {
				t.Errorf("flushes of %d ms, seed %d: %v", flush, seed, err)
			}
		}
	}
}
