package admin

import (
	"testing"

	"trine/internal/core"
)

func TestStreamChangeIsAppliedOrRefused(t *testing.T) {
	unclean := func(p core.Policy) core.Policy {
		p.Election = core.ElectAny
		return p
	}
	mirror := core.Mirror(3, core.FlushLazy)
	for name, c := range map[string]struct {
		from, want core.Policy
		change     Change
		refused    bool
	}{
		"minimum rises from 1":     {from: mirror, change: Change{MinInSync: 2}, want: core.InSync(3, 2, core.FlushLazy)},
		"unclean elections remain": {from: unclean(mirror), change: Change{Copies: 2}, want: unclean(core.Mirror(2, core.FlushLazy))},
		"minimum of a majority":    {from: mirror, change: Change{Mode: "majority", MinInSync: 2}, want: core.Majority(3)},
		"minimum above a majority": {from: core.Majority(3), change: Change{MinInSync: 3}, refused: true},
		"minimum of mode primary":  {from: mirror, change: Change{Mode: "primary", MinInSync: 2}, refused: true},
		"replicas of mode single":  {from: core.Single(core.FlushEach), change: Change{Copies: 3}, refused: true},
	} {
		got, err := c.change.apply(c.from)
		if c.refused && core.KindOf(err) != core.Invalid {
			t.Errorf("%s: got %+v and error %v, want a refusal", name, got, err)
		}
		if !c.refused && (err != nil || got != c.want) {
			t.Errorf("%s: got %+v and error %v, want %+v", name, got, err, c.want)
		}
	}
}
