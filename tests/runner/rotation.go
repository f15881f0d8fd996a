package main

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
)

// checkMinutes limits the expected time of a release check.
const checkMinutes = 120

// candidate is a part of the release tier, with its keys for the tree that is being checked.
type candidate struct {
	*part
	key, subjectKey string
	reason          string // why this check requires the part; empty if it does not
	subjectChanged  bool   // since the part last passed
}

// rotate decides which parts a check requires, given all results so far, oldest first. These are the parts that do not
// rotate and those whose last run failed. The remaining time goes to the part that has waited longest, so that none
// waits forever, then to the parts whose subject has changed, and then to the others that have waited longest.
//
// Passes of the same product do not affect the choice, so that a resumed check continues with the same parts.
func rotate(candidates []*candidate, results []result, product string) {
	lastPass, failedBefore, failedLast := map[string]int{}, map[string]bool{}, map[string]bool{}
	for i, r := range results {
		if r.Outcome == interrupted {
			continue
		}
		failedLast[r.Part] = r.Outcome == failed
		if r.Product != product {
			failedBefore[r.Part] = r.Outcome == failed
			if r.Outcome == passed {
				lastPass[r.Part] = i + 1
			}
		}
	}
	minutes := checkMinutes
	var waiting []*candidate
	for _, c := range candidates {
		n := lastPass[c.name]
		c.subjectChanged = n > 0 && results[n-1].Subject != c.subjectKey
		switch {
		case !c.rotates():
			c.reason, minutes = "always", minutes-c.minutes
		case failedBefore[c.name]:
			c.reason, minutes = "failed last time", minutes-c.minutes
		default:
			waiting = append(waiting, c)
		}
	}
	// A new clone has no results. There, each product draws its own order, or the same parts would run every time.
	draw := func(c *candidate) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(product+c.name))) }
	slices.SortFunc(waiting, func(a, b *candidate) int {
		return cmp.Or(cmp.Compare(lastPass[a.name], lastPass[b.name]), cmp.Compare(draw(a), draw(b)))
	})
	take := func(reason string, wanted func(int, *candidate) bool) {
		for i, c := range waiting {
			if c.reason == "" && c.minutes <= minutes && wanted(i, c) {
				c.reason, minutes = reason, minutes-c.minutes
			}
		}
	}
	take("waited longest", func(i int, _ *candidate) bool { return i == 0 })
	take("subject changed", func(_ int, c *candidate) bool { return c.subjectChanged })
	take("waited longest", func(int, *candidate) bool { return true })
	for _, c := range waiting {
		if c.reason == "" && failedLast[c.name] { // it was run by name
			c.reason = "failed last time"
		}
	}
}
