package main

import (
	"cmp"
	"log"
	"regexp"
	"slices"
	"strings"
	"time"
)

const simulator = "./internal/sim"

// search looks for a test that catches each mutant.
//
// Most runs pass, so a test first runs with all remaining generated mutants at once, and the group is halved only if
// it fails. A mutant counts as caught only if the test fails with that mutant alone. Because one mutant can hide
// another, the survivors are finally retried alone.
type search struct {
	builder
	mutants  []*mutant
	packages *regexp.Regexp // selects the tests by the result of packageLabel
	names    *regexp.Regexp // selects the tests by name
	full     bool           // whether to use the seeds of the full tier for generated mutants
	retry    time.Duration  // the CPU time for retrying each survivor
	verbose  bool

	passed map[*mutant][]*test // the tests that have passed with a mutant only in a group
}

// run tries the tests of the mutated packages, the simulator's scripted tests, and its seeds in both tiers.
func (s *search) run() error {
	s.passed = map[*mutant][]*test{}
	var paths []string
	for _, m := range s.remaining(false) {
		paths = append(paths, m.file.path)
	}
	for _, pkg := range packagesOf(paths) {
		if err := s.stage(pkg, "", false); err != nil {
			return err
		}
	}
	if err := s.stage(simulator, "", false); err != nil {
		return err
	}
	for _, tags := range []string{"", "full"} {
		if err := s.stage(simulator, tags, true); err != nil {
			return err
		}
	}
	return s.retrySurvivors()
}

// remaining returns the known bugs or the generated mutants that no test has caught yet.
func (s *search) remaining(known bool) []*mutant {
	return slices.DeleteFunc(slices.Clone(s.mutants), func(m *mutant) bool { return m.caughtBy != "" || m.known() != known })
}

// candidates returns the known bugs and the generated mutants that a stage has to try.
func (s *search) candidates(tags string, seeds bool) (known, generated []*mutant) {
	if seeds {
		known = s.remaining(true)
	}
	if tags == "" {
		return known, s.remaining(false)
	}
	return known, slices.DeleteFunc(s.remaining(false), func(m *mutant) bool { return m.equivalent || !s.full })
}

// stage tries either the random seeds of a package or its other tests. Seeds are expensive, so each of those tests
// is measured only when it is needed. The others are measured first and tried in the order of their cost.
func (s *search) stage(pkg, tags string, seeds bool) error {
	finished := func() bool {
		known, generated := s.candidates(tags, seeds)
		return len(known)+len(generated) == 0
	}
	if finished() || !s.packages.MatchString(packageLabel(pkg, tags)) {
		return nil
	}
	tests, err := s.tests(pkg, tags)
	if err != nil {
		return err
	}
	tests = slices.DeleteFunc(tests, func(t *test) bool {
		return !s.names.MatchString(t.name) || seeds != (pkg == simulator && strings.HasPrefix(t.name, "TestSeeds"))
	})
	if !seeds {
		for _, t := range tests {
			if err := t.measure(); err != nil {
				return err
			}
		}
		slices.SortStableFunc(tests, func(a, b *test) int { return cmp.Compare(a.cost, b.cost) })
	}
	for _, t := range tests {
		if finished() {
			break
		}
		if seeds {
			if err := t.measure(); err != nil {
				return err
			}
		}
		known, generated := s.candidates(tags, seeds)
		for _, group := range append(slices.Collect(slices.Chunk(known, 1)), generated) {
			if err := s.try(t, group); err != nil {
				return err
			}
		}
	}
	return nil
}

// try finds the mutants in a group that a test catches.
func (s *search) try(t *test, group []*mutant) error {
	group = slices.DeleteFunc(slices.Clone(group), func(m *mutant) bool { return !t.reaches[m.index] })
	if len(group) == 0 {
		return nil
	}
	r, err := t.run(group, t.limit())
	if err != nil {
		return err
	}
	if s.verbose {
		log.Printf("%s with %d mutants: %.2fs: %s", t.label, len(group), r.cpu.Seconds(), cmp.Or(r.failure, "passed"))
	}
	for _, m := range group {
		m.reached = true
		if r.failure == "" && len(group) > 1 {
			s.passed[m] = append(s.passed[m], t)
		}
	}
	switch {
	case r.failure == "":
	case len(group) == 1:
		group[0].caughtBy, group[0].failure = t.label, r.failure
		log.Printf("caught %v", group[0])
	default:
		if err := s.try(t, group[:len(group)/2]); err != nil {
			return err
		}
		return s.try(t, group[len(group)/2:])
	}
	return nil
}

// retrySurvivors runs each unexplained survivor alone, with the cheapest tests first.
func (s *search) retrySurvivors() error {
	for _, m := range s.remaining(false) {
		budget := s.retry
		for _, t := range slices.SortedStableFunc(slices.Values(s.passed[m]), func(a, b *test) int { return cmp.Compare(a.cost, b.cost) }) {
			if budget -= t.cost; budget < 0 || m.equivalent || m.caughtBy != "" {
				break
			}
			if err := s.try(t, []*mutant{m}); err != nil {
				return err
			}
		}
	}
	return nil
}
