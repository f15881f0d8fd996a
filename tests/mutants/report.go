package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
)

// The shares of the generated mutants that the tests must catch, in percent and without the equivalent ones.
const (
	requiredPerArea = 90
	requiredOverall = 95
)

// markEquivalent marks the candidates that list names. It returns an error for each entry that is stale or has no
// reason. An entry is a mutant as the report prints it, followed by an indented line with the reason.
func markEquivalent(list string, candidates []*mutant) error {
	byName := map[string]*mutant{}
	for _, m := range candidates {
		byName[m.String()] = m
	}
	var errs []error
	lines := strings.Split(list+"\n", "\n")
	for i, line := range lines {
		switch {
		case line == "" || line[0] == '#' || line[0] == '\t':
		case byName[line] == nil:
			errs = append(errs, fmt.Errorf("equivalent.txt:%d: the source no longer has this mutant; remove or update the entry", i+1))
		case !strings.HasPrefix(lines[i+1], "\t") || strings.TrimSpace(lines[i+1]) == "":
			errs = append(errs, fmt.Errorf("equivalent.txt:%d: add the reason on the next line, after a tab", i+1))
		default:
			byName[line].equivalent = true
		}
	}
	return errors.Join(errs...)
}

// score counts the outcomes of some mutants.
type score struct{ caught, survived, equivalent int }

func (s score) String() string {
	total := s.caught + s.survived
	return fmt.Sprintf("caught %d of %d (%.1f%%), and %d more are equivalent", s.caught, total, 100*float64(s.caught)/float64(max(total, 1)), s.equivalent)
}

func (s score) below(percent int) bool { return 100*s.caught < percent*(s.caught+s.survived) }

func scoreOf(mutants []*mutant, include func(*mutant) bool) (s score) {
	for _, m := range mutants {
		switch {
		case !include(m):
		case m.caughtBy != "":
			s.caught++
		case m.equivalent:
			s.equivalent++
		default:
			s.survived++
		}
	}
	return s
}

// report prints the survivors, or with all set the outcome of each mutant, and the totals.
// It returns an error if the tests are too weak.
func report(w io.Writer, mutants []*mutant, all bool) error {
	var errs []error
	for _, m := range mutants {
		outcome := "SURVIVED"
		switch {
		case m.caughtBy != "":
			outcome = "caught by " + m.caughtBy + ": " + m.failure
		case m.equivalent:
			outcome = "equivalent"
		case !m.reached:
			outcome += ": no test reaches it"
		}
		if all || m.caughtBy == "" && !m.equivalent {
			fmt.Fprintf(w, "%v\n\tline %d: %s\n", m, m.file.tokens.Line(m.node.Pos()), outcome)
		}
		if m.equivalent && m.caughtBy != "" {
			errs = append(errs, fmt.Errorf("mutant %s was caught; remove it from equivalent.txt", m.id()))
		}
	}
	fmt.Fprintln(w)
	for _, a := range areas {
		if s := scoreOf(mutants, func(m *mutant) bool { return !m.known() && m.area.name == a.name }); s != (score{}) {
			fmt.Fprintf(w, "%-18s %v\n", a.name, s)
			if s.below(requiredPerArea) {
				errs = append(errs, fmt.Errorf("the tests catch less than %d%% of the mutants in %s", requiredPerArea, a.name))
			}
		}
	}
	if s := scoreOf(mutants, func(m *mutant) bool { return !m.known() }); s != (score{}) {
		fmt.Fprintf(w, "%-18s %v\n", "generated", s)
		if s.below(requiredOverall) {
			errs = append(errs, fmt.Errorf("the tests catch less than %d%% of the generated mutants", requiredOverall))
		}
	}
	if s := scoreOf(mutants, (*mutant).known); s != (score{}) {
		fmt.Fprintf(w, "%-18s caught %d of %d\n", "known bugs", s.caught, s.caught+s.survived)
		if s.survived > 0 {
			errs = append(errs, errors.New("the simulator's seeds miss a known bug"))
		}
	}
	return errors.Join(errs...)
}
