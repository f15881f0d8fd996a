//go:build full

package sim

import (
	"slices"
	"testing"

	"trine/internal/core"
)

// promoteAndRejoin promotes the standby while the primary is cut off and keeps accepting writes.
func promoteAndRejoin(x *sites) {
	if !x.settle() {
		return
	}
	_, follower := x.roles()
	x.wan.cut(forever)
	x.Run(core.Second)
	follower.takeOver()
	x.Run(core.Second)
	x.wan.cut(0)
	x.settle()
}

func switchTwice(x *sites) {
	for range 2 {
		if x.settle() {
			x.Run(500 * core.Millisecond)
			x.switchOver()
		}
	}
}

func justCopy(x *sites) {
	if x.settle() {
		x.Run(6 * core.Second)
	}
}

// pauseUntilTrimmed lets the primary trim records that the standby has not copied.
func pauseUntilTrimmed(x *sites) {
	if x.settle() {
		x.pause()
		x.Run(8 * core.Second)
	}
}

func TestPlantedStandbyBugsAreCaught(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		plant string
		sizes int
		story func(*sites)
		harm  []Class
	}{
		{StateBeforeData, oneAndOne, justCopy, []Class{Ahead}},
		{StateBeforeData, oneAndOne, justCopy, []Class{Vanished}},
		{FenceNotAwaited, oneAndOne, switchTwice, []Class{Lost}},
		{StalePositions, oneAndOne, switchTwice, []Class{Lost}},
		{UnrecordedCancel, oneAndOne, switchTwice, []Class{TwoWritable}},
		{RejoinKeepsTail, oneAndOne, promoteAndRejoin, []Class{Lost, Differs}},
		{RejoinDiscardsTail, oneAndOne, promoteAndRejoin, []Class{Lost}},
		{GapIgnored, oneAndOne, pauseUntilTrimmed, []Class{Differs}},
		{StaleProgress, oneAndOne, justCopy, []Class{Misled}},
		{SessionsKept, threeAndOne, func(x *sites) { promoteAndRejoin(x); switchTwice(x) }, []Class{Lost}},
	} {
		const attempts = 20
		caught := false
		for i := 0; i < attempts && !caught; i++ {
			seed := storySeed(c.sizes, i)
			r := newSites(seed, c.plant, siteTrace()).run(c.story)
			if k := slices.IndexFunc(r.Broken, func(f Finding) bool { return slices.Contains(c.harm, f.Class) }); k >= 0 {
				caught = true
				t.Logf("%s: attempt %d: %.150s", c.plant, i+1, r.Broken[k])
				expectClean(t, newSites(seed, "", nil).run(c.story))
			}
		}
		if !caught {
			t.Errorf("%s was not detected as %q in %d seeds", c.plant, c.harm, attempts)
		}
	}
}
