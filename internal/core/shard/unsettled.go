package shard

import (
	"slices"
	"sort"

	"trine/internal/core"
)

// Hand is the offsets of one consumer's unacknowledged deliveries, in ascending order, as known to the
// consumer's own node.
type Hand []core.Offset

// Add takes one in; false where it is there already.
func (h *Hand) Add(o core.Offset) bool {
	if n := len(*h); n == 0 || (*h)[n-1] < o {
		*h = append(*h, o)
		return true
	}
	i, found := slices.BinarySearch(*h, o)
	if !found {
		*h = slices.Insert(*h, i, o)
	}
	return !found
}

// Release takes out what v covers, and appends to vs the verdicts on exactly that.
func (h *Hand) Release(vs []core.Verdict, v core.Verdict) []core.Verdict {
	all := *h
	from := sort.Search(len(all), func(i int) bool { return all[i] >= v.From })
	to := from
	for ; to < len(all) && all[to] <= v.To; to++ {
		o := all[to]
		if n := len(vs); n > 0 && vs[n-1].To == o-1 && vs[n-1].Outcome == v.Outcome && vs[n-1].Modify == v.Modify {
			vs[n-1].To = o
		} else {
			vs = append(vs, core.Verdict{From: o, To: o, Outcome: v.Outcome, Modify: v.Modify})
		}
	}
	*h = append(all[:from], all[to:]...)
	return vs
}

// Ranges gives them with what follows upon each other as one.
func (h Hand) Ranges() (rs []core.OffsetRange) {
	for _, o := range h {
		if n := len(rs); n > 0 && rs[n-1].To == o-1 {
			rs[n-1].To = o
		} else {
			rs = append(rs, core.OffsetRange{From: o, To: o})
		}
	}
	return rs
}
