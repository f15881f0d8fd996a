package main

import (
	"cmp"
	"log"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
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
	full     bool           // whether to use all seeds of CI for generated mutants
	retry    time.Duration  // the CPU time for retrying each survivor
	verbose  bool

	slots chan struct{} // limits the number of running tests
}

// stage is a part of one package's tests.
type stage struct {
	pkg      string
	large    bool // whether the tests run with their large size
	seeds    bool // whether these are the simulator's random seeds, or all other tests
	expected bool // whether to try only the known bugs, each with its expected test
}

// run tries the tests of the mutated packages, those that the areas list, and the simulator's seeds in both sizes.
func (s *search) run() error {
	s.slots = make(chan struct{}, 2*runtime.GOMAXPROCS(0)) // many tests wait
	var own, listed []string
	for _, m := range s.mutants {
		if !m.known() {
			own, listed = append(own, m.pkg()), append(listed, m.area.testPackages()...)
		}
	}
	var stages []stage
	for _, pkg := range slices.Concat(own, listed) {
		if pkg != simulator && !slices.Contains(stages, stage{pkg: pkg}) {
			stages = append(stages, stage{pkg: pkg})
		}
	}
	stages = append(stages, stage{pkg: simulator})
	for _, expected := range []bool{true, false} {
		for _, large := range []bool{false, true} {
			stages = append(stages, stage{pkg: simulator, large: large, seeds: true, expected: expected})
		}
	}
	for _, st := range stages {
		if err := s.runStage(st); err != nil {
			return err
		}
	}
	return s.retrySurvivors()
}

// candidates returns the known bugs and the generated mutants that a stage has to try.
func (s *search) candidates(st stage) (known, generated []*mutant) {
	for _, m := range s.mutants {
		switch {
		case m.caughtBy != "":
		case m.known():
			if st.seeds {
				known = append(known, m)
			}
		case st.expected:
		case st.large && (m.equivalent || !s.full):
		case st.pkg == m.pkg() || slices.Contains(m.area.testPackages(), st.pkg):
			generated = append(generated, m)
		}
	}
	return known, generated
}

// runStage tries the tests of a stage. Seeds are expensive, so each of those tests is measured only when it is needed.
// The others are measured first and tried in the order of their cost.
func (s *search) runStage(st stage) error {
	remaining := func() int {
		known, generated := s.candidates(st)
		return len(known) + len(generated)
	}
	label, before, began := packageLabel(st.pkg, st.large), remaining(), time.Now()
	if before == 0 || !s.packages.MatchString(label) {
		return nil
	}
	tests, err := s.tests(st.pkg, st.large)
	if err != nil {
		return err
	}
	tests = slices.DeleteFunc(tests, func(t *test) bool {
		return !s.names.MatchString(t.name) || st.seeds != (st.pkg == simulator && strings.HasPrefix(t.name, "TestSeeds"))
	})
	if !st.seeds {
		if err := each(tests, (*test).measure); err != nil {
			return err
		}
		slices.SortStableFunc(tests, byCost)
	}
	for _, t := range tests {
		known, generated := s.candidates(st)
		known = slices.DeleteFunc(known, func(m *mutant) bool { return st.expected != (m.expectedTest == t.name) })
		if len(known)+len(generated) == 0 {
			continue
		}
		if st.seeds {
			if err := t.measure(); err != nil {
				return err
			}
		}
		groups := append(slices.Collect(slices.Chunk(known, 1)), generated)
		if err := each(groups, func(group []*mutant) error { return s.try(t, group) }); err != nil {
			return err
		}
	}
	log.Printf("%s caught %d of %d mutants in %v", label, before-remaining(), before, time.Since(began).Round(time.Second))
	return nil
}

func byCost(a, b *test) int { return cmp.Compare(a.cost.cpu+a.cost.idle, b.cost.cpu+b.cost.idle) }

// each calls f for several items at a time, and returns the first error.
func each[T any](items []T, f func(T) error) error {
	var g errgroup.Group
	g.SetLimit(2 * runtime.GOMAXPROCS(0))
	for _, item := range items {
		g.Go(func() error { return f(item) })
	}
	return g.Wait()
}

// try finds the mutants in a group that a test catches.
func (s *search) try(t *test, group []*mutant) error {
	group = slices.DeleteFunc(slices.Clone(group), func(m *mutant) bool { return !t.reaches[m.index] })
	if len(group) == 0 {
		return nil
	}
	s.slots <- struct{}{}
	r, err := t.run(group, t.limit())
	if err == nil && r.failure != "" && len(group) == 1 && r.idle > 0 {
		r, err = t.run(group, t.limit()) // a test that waits can also fail because the machine stalled
	}
	<-s.slots
	if err != nil {
		return err
	}
	if s.verbose {
		log.Printf("%s with %d mutants: %.2fs: %s", t.label, len(group), r.cpu.Seconds(), cmp.Or(r.failure, "passed"))
	}
	for _, m := range group {
		m.reached = true
		if r.failure == "" && len(group) > 1 {
			m.passedInGroup = append(m.passedInGroup, t)
		}
	}
	switch half := len(group) / 2; {
	case r.failure == "":
	case half == 0:
		group[0].caughtBy, group[0].failure = t.label, r.failure
	default:
		return each([][]*mutant{group[:half], group[half:]}, func(part []*mutant) error { return s.try(t, part) })
	}
	return nil
}

// retrySurvivors runs each unexplained survivor alone, with the cheapest tests first.
func (s *search) retrySurvivors() error {
	return each(s.mutants, func(m *mutant) error {
		budget := s.retry
		for _, t := range slices.SortedStableFunc(slices.Values(m.passedInGroup), byCost) {
			if budget -= t.cost.cpu + t.cost.idle; budget < 0 || m.equivalent || m.caughtBy != "" {
				break
			}
			if err := s.try(t, []*mutant{m}); err != nil {
				return err
			}
		}
		return nil
	})
}
