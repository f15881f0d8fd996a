package clustertime

import (
	"cmp"
	"slices"

	"trine/internal/core"
)

// intervalsMax limits the skipped periods, because every heartbeat contains them.
const intervalsMax = 8

func covers(list []core.Interval, i core.Interval) bool {
	return slices.ContainsFunc(list, func(x core.Interval) bool { return x.From <= i.From && i.To <= x.To })
}

// include returns a new list that also covers an interval. If that is too long, it joins the closest two intervals,
// which can only postpone deletions.
func include(list []core.Interval, added core.Interval) []core.Interval {
	sorted := append(slices.Clone(list), added)
	slices.SortFunc(sorted, func(a, b core.Interval) int { return cmp.Compare(a.From, b.From) })
	out := sorted[:1]
	for _, next := range sorted[1:] {
		if last := &out[len(out)-1]; next.From <= last.To {
			last.To = max(last.To, next.To)
		} else {
			out = append(out, next)
		}
	}
	if len(out) <= intervalsMax {
		return out
	}
	closest := 1
	for i := 2; i < len(out); i++ {
		if out[i].From-out[i-1].To < out[closest].From-out[closest-1].To {
			closest = i
		}
	}
	out[closest-1].To = out[closest].To
	return slices.Delete(out, closest, closest+1)
}

// truncate returns a new list without the time after end.
func truncate(list []core.Interval, end core.Stamp) (out []core.Interval) {
	for _, i := range list {
		if i.From < end {
			out = append(out, core.Interval{From: i.From, To: min(i.To, end)})
		}
	}
	return out
}
