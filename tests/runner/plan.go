package main

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// choice is a test that a step runs.
type choice struct {
	*test
	only []string // if there are any, the step runs only these subtests
	skip []string // the subtests that it omits
}

// plan is the result of applying a table to a tree.
type plan map[*step][]choice

// newPlan returns the tests of each step. It reports every word of the table that matches nothing, every test with two
// owners, and every test that would not run.
func newPlan(table []part, t *tree) (plan, error) {
	b := planner{tree: t, plan: plan{}, owner: map[*test]string{}, ownedSubtests: map[*test][]string{}}
	b.each(table, func(s *step) []string { return s.owns }, b.own)
	b.each(table, func(s *step) []string { return s.rest }, b.takeRest)
	b.each(table, func(s *step) []string { return s.repeats }, b.repeat)
	for _, test := range t.tests {
		if b.owner[test] == "" {
			b.errs = append(b.errs, fmt.Errorf("%s runs in no tier", test))
		}
	}
	if err := errors.Join(b.errs...); err != nil {
		return nil, fmt.Errorf("tests/runner/table.go does not match the tests:\n%w", err)
	}
	return b.plan, nil
}

type planner struct {
	tree          *tree
	plan          plan
	owner         map[*test]string
	ownedSubtests map[*test][]string
	errs          []error
}

// each calls add for the tests that one field of each step selects.
func (b *planner) each(table []part, field func(*step) []string, add func(*part, *step, choice) error) {
	for i := range table {
		p := &table[i]
		report := func(err error) {
			if err != nil {
				b.errs = append(b.errs, fmt.Errorf("%s: %w", p.name, err))
			}
		}
		for j := range p.steps {
			s := &p.steps[j]
			visible := slices.DeleteFunc(slices.Clone(b.tree.tests), func(t *test) bool {
				return t.full && p.tier == quick || t.noRace && s.race
			})
			for _, selection := range field(s) {
				chosen, err := choose(visible, selection)
				report(err)
				for _, c := range chosen {
					report(add(p, s, c))
				}
			}
		}
	}
}

func (b *planner) own(p *part, s *step, c choice) error {
	switch {
	case b.owner[c.test] != "":
		return fmt.Errorf("%s already belongs to %s", c.test, b.owner[c.test])
	case len(c.skip) > 0:
		return fmt.Errorf("only repeats can exclude subtests of %s", c.test)
	case len(c.only) > 0:
		b.ownedSubtests[c.test] = append(b.ownedSubtests[c.test], c.only...)
	default:
		b.owner[c.test] = p.name
	}
	b.plan[s] = append(b.plan[s], c)
	return nil
}

func (b *planner) takeRest(p *part, s *step, c choice) error {
	if len(c.only)+len(c.skip) > 0 {
		return fmt.Errorf("rest cannot name subtests of %s", c.test)
	}
	if b.owner[c.test] == "" {
		b.owner[c.test], c.skip = p.name, b.ownedSubtests[c.test]
		b.plan[s] = append(b.plan[s], c)
	}
	return nil
}

func (b *planner) repeat(_ *part, s *step, c choice) error {
	if !slices.ContainsFunc(b.plan[s], func(other choice) bool { return other.test == c.test }) {
		b.plan[s] = append(b.plan[s], c)
	}
	return nil
}

// choose returns the tests that a selection matches. The comment on step describes the syntax.
func choose(tests []*test, selection string) ([]choice, error) {
	var packages, names []string
	for word := range strings.FieldsSeq(selection) {
		if strings.HasPrefix(strings.TrimPrefix(word, "-"), "./") {
			packages = append(packages, word)
		} else {
			names = append(names, word)
		}
	}
	if !slices.ContainsFunc(names, func(word string) bool { return word[0] != '-' }) {
		names = append(names, "*")
	}
	var chosen []choice
	used, seen := map[string]bool{}, map[*test]bool{}
	for _, pattern := range packages {
		for _, t := range tests {
			if seen[t] || !inPackages(t, pattern) {
				continue
			}
			c, ok := matchNames(t, names, used)
			excluded := slices.IndexFunc(packages, func(word string) bool { return word[0] == '-' && inPackages(t, word[1:]) })
			if ok && excluded >= 0 {
				used[packages[excluded]] = true
			} else if ok {
				chosen, used[pattern], seen[t] = append(chosen, c), true, true
			}
		}
	}
	if unused := slices.DeleteFunc(slices.Concat(packages, names), func(word string) bool { return used[word] }); len(unused) > 0 {
		return chosen, fmt.Errorf("no test matches %s", strings.Join(unused, " "))
	}
	return chosen, nil
}

func inPackages(t *test, pattern string) bool {
	if parent, ok := strings.CutSuffix(pattern, "/..."); ok {
		return within("./"+t.dir, parent)
	}
	return "./"+t.dir == pattern
}

// matchNames reports whether names select a test, and marks those that had an effect as used.
func matchNames(t *test, names []string, used map[string]bool) (c choice, ok bool) {
	c.test = t
	var including, excluding []string
	whole, excluded := false, false
	for _, word := range names {
		pattern, exclude := strings.CutPrefix(word, "-")
		pattern, subtest, _ := strings.Cut(pattern, "/")
		switch match, _ := path.Match(pattern, t.name); { // an invalid pattern is reported as unused
		case !match:
		case exclude && subtest != "":
			excluding, c.skip = append(excluding, word), append(c.skip, subtest)
		case exclude:
			excluding, excluded = append(excluding, word), true
		case subtest != "":
			including, c.only = append(including, word), append(c.only, subtest)
		default:
			including, whole = append(including, word), true
		}
	}
	if len(including) == 0 {
		return c, false
	}
	if whole {
		c.only = nil
	}
	if excluded {
		including = nil
	}
	for _, word := range slices.Concat(including, excluding) {
		used[word] = true
	}
	return c, !excluded
}

// keep removes the tests for which wanted returns false.
func (p plan) keep(wanted func(*test) bool) {
	for s, chosen := range p {
		p[s] = slices.DeleteFunc(chosen, func(c choice) bool { return !wanted(c.test) })
	}
}

// tests returns the tests of some parts.
func (p plan) tests(parts []*part) (tests []*test) {
	for _, part := range parts {
		for i := range part.steps {
			for _, c := range p[&part.steps[i]] {
				tests = append(tests, c.test)
			}
		}
	}
	return tests
}

// restrict keeps only the tests of a selection, each word of which must match a test of the parts.
func (p plan) restrict(parts []*part, selection string) error {
	chosen, err := choose(p.tests(parts), selection)
	wanted := map[*test]bool{}
	for _, c := range chosen {
		if len(c.only)+len(c.skip) > 0 {
			return errors.New("use go test -run to select subtests")
		}
		wanted[c.test] = true
	}
	p.keep(func(t *test) bool { return wanted[t] })
	return err
}

// dropRepetitions keeps each test only in the first step of the parts that has it.
func (p plan) dropRepetitions(parts []*part) {
	seen := map[*test]bool{}
	for _, part := range parts {
		for i := range part.steps {
			s := &part.steps[i]
			p[s] = slices.DeleteFunc(p[s], func(c choice) bool { return seen[c.test] })
			for _, c := range p[s] {
				seen[c.test] = true
			}
		}
	}
}

// directories returns the packages of some tests, in the order of their first appearance.
func directories(chosen []choice) (dirs []string) {
	for _, c := range chosen {
		if !slices.Contains(dirs, c.dir) {
			dirs = append(dirs, c.dir)
		}
	}
	return dirs
}

// names returns the names under which go test must report the chosen test or subtests.
func (c choice) names() []string {
	if len(c.only) == 0 {
		return []string{c.name}
	}
	var names []string
	for _, subtest := range c.only {
		names = append(names, c.name+"/"+subtest)
	}
	return names
}

// testFlags returns the flags with which the test binary of a package runs exactly the chosen tests.
func testFlags(chosen []choice, dir string) []string {
	exactly := func(name, subtest string) string {
		return "^" + strings.ReplaceAll(regexp.QuoteMeta(name+"/"+subtest), "/", "$/^") + "$"
	}
	var whole, subtests, skipped []string
	for _, c := range chosen {
		if c.dir != dir {
			continue
		}
		if len(c.only) == 0 {
			whole = append(whole, c.name)
		}
		for _, subtest := range c.only {
			subtests = append(subtests, exactly(c.name, subtest))
		}
		for _, subtest := range c.skip {
			skipped = append(skipped, exactly(c.name, subtest))
		}
	}
	run := append([]string{"^(" + strings.Join(whole, "|") + ")$"}, subtests...)
	return []string{"-test.run=" + strings.Join(run, "|"), "-test.skip=" + strings.Join(skipped, "|")}
}
