//go:build full

package sim

import (
	"testing"

	"trine/internal/core"
)

func TestFollowerThatABurstHasFilledRecovers(t *testing.T) {
	eachModeOnSmallDisks(t, func(s smallDisks) {
		s.bucket.latency, s.capacity = 3*core.Second, 16<<20
		s.alter(core.Keep{Tier: core.Tiering{Upload: true, LocalBytes: 2 * s.capacity}}) // a lower limit would throttle the burst
		if err := s.fill(1050, 5*core.Millisecond); err != nil || !s.smallest.j.NearlyFull() {
			s.Fatalf("the follower is not full after %d writes: %v", s.next, err)
		}
		s.bucket.latency = core.Millisecond
		s.alter(core.Keep{Tier: releaseAtOnce})
		if err := s.fill(2000, 50*core.Millisecond); err != nil { // until the leader sends it a checkpoint
			s.Fatal(err)
		}
		s.awaitRecovery()
		s.requireAll(s.smallest, 0)
	})
}
