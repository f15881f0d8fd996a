package main

import (
	"cmp"
	"fmt"
	"slices"
)

// series holds the comparisons of one row.
type series []*outcome

// series returns all comparisons of a row, including those that have failed or were interrupted.
func (r *report) series(name string) (s series) {
	for i := range r.Rows {
		if r.Rows[i].Row == name {
			s = append(s, &r.Rows[i])
		}
	}
	return s
}

func (s series) complete() series {
	return slices.DeleteFunc(slices.Clone(s), func(o *outcome) bool { return !o.complete() })
}

// compare returns the cells of the comparison that has the median ratio, so that the ratio matches the figures beside it.
func (s series) compare(m metric) []string { return s.median(m).compare(m) }

// median returns the comparison that has the median ratio. Of two in the middle, it selects the one that is worse for
// Trine. If none is complete, it selects the first.
func (s series) median(m metric) *outcome {
	sorted := s.complete()
	if len(sorted) == 0 {
		return s[0]
	}
	ratio := func(o *outcome) float64 { // with -only, the comparisons are ordered by the side that has run
		return cmp.Or(mean(o.Trine, m.of), 1) / cmp.Or(m.of(o.bestPeerRun(m)), 1)
	}
	slices.SortFunc(sorted, func(a, b *outcome) int { return cmp.Compare(ratio(a), ratio(b)) })
	if m.higherIsBetter {
		slices.Reverse(sorted)
	}
	return sorted[len(sorted)/2]
}

// describeComparisons returns sentences that state Trine's flush settings, and how many comparisons the rows are based on.
func (r *report) describeComparisons() string {
	if r.Flush == "" { // the file is from a release that did not flush by default
		return r.describeRounds()
	}
	return r.describeRounds() + " " + r.Flush.describe()
}

func (r *report) describeRounds() string {
	fewest, most := len(r.Rows), 0
	for _, o := range r.Rows {
		n := len(r.series(o.Row).complete())
		fewest, most = min(fewest, n), max(most, n)
	}
	switch {
	case most <= 1:
		return "Each row is from one comparison."
	case fewest == most:
		return fmt.Sprintf("Each row is the median of %d comparisons.", most)
	}
	return fmt.Sprintf("Each row is the median of %d to %d comparisons.", fewest, most)
}
