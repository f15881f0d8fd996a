package clustertime

import (
	"slices"
	"testing"

	"trine/internal/core"
)

type periods = []core.Interval

func span(from, to core.Stamp) core.Interval { return core.Interval{From: from, To: to} }

func equalPeriods(t *testing.T, what string, got periods, want ...core.Interval) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func TestIncludeJoinsPeriodsThatTouch(t *testing.T) {
	list := slices.Grow(periods{span(10, 20), span(30, 40)}, 1)
	equalPeriods(t, "separate", include(list, span(21, 29)), span(10, 20), span(21, 29), span(30, 40))
	equalPeriods(t, "adjacent", include(list, span(20, 30)), span(10, 40))
	equalPeriods(t, "overlapping", include(list, span(5, 15)), span(5, 20), span(30, 40))
	equalPeriods(t, "contained", include(list, span(12, 15)), span(10, 20), span(30, 40))
	equalPeriods(t, "original list", list, span(10, 20), span(30, 40))
}

func TestFullListClosesOnlyTheEarliestOfItsSmallestGaps(t *testing.T) {
	for narrow := range intervalsMax {
		var all periods
		for i := range core.Stamp(intervalsMax + 1) {
			all = append(all, span(100*i, 100*i+10))
			if int(i) >= narrow {
				all[i].To++
			}
		}
		got := include(all[1:], all[0])
		want := slices.Replace(all, narrow, narrow+2, span(all[narrow].From, all[narrow+1].To))
		equalPeriods(t, "periods", got, want...)
	}
}

func TestPeriodIsCoveredOnlyAsAWhole(t *testing.T) {
	list := periods{span(10, 20), span(30, 40)}
	equal(t, "same period", covers(list, span(30, 40)), true)
	equal(t, "earlier start", covers(list, span(29, 40)), false)
	equal(t, "later end", covers(list, span(30, 41)), false)
	equal(t, "across a gap", covers(list, span(10, 40)), false)
}

func TestTruncateRemovesTheFuture(t *testing.T) {
	list := periods{span(10, 20), span(30, 40)}
	equalPeriods(t, "within a period", truncate(list, 35), span(10, 20), span(30, 35))
	equalPeriods(t, "at the start of a period", truncate(list, 30), span(10, 20))
	equalPeriods(t, "original list", list, span(10, 20), span(30, 40))
}
