package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"io"
	"slices"
	"strings"
	"testing"
)

// generated returns n mutants, of which the first ones are caught.
func generated(n, caught int) []*mutant {
	file := &sourceFile{tokens: token.NewFileSet().AddFile("a.go", 1, 1)}
	var all []*mutant
	for i := range n {
		all = append(all, &mutant{name: fmt.Sprint("mutant ", i), area: &areas[0], file: file, node: ast.NewIdent("a")})
		if i < caught {
			all[i].caughtBy = "a test"
		}
	}
	return all
}

func TestReportFailsIfTheTestsAreTooWeak(t *testing.T) {
	for _, tt := range []struct {
		name   string
		caught int
		change func([]*mutant)
		want   string
	}{
		{"95 of 100", 95, func([]*mutant) {}, "<nil>"},
		{"94 of 100", 94, func([]*mutant) {}, "less than 95%"},
		{"94 of 98", 94, func(m []*mutant) { m[98].equivalent, m[99].equivalent = true, true }, "<nil>"},
		{"one weak area", 99, func(m []*mutant) { m[0].area, m[99].area = &areas[1], &areas[1] }, "less than 90% of the mutants in " + areas[1].name},
		{"caught equivalent mutant", 100, func(m []*mutant) { m[0].equivalent = true }, "remove it from equivalent.txt"},
		{"surviving known bug", 99, func(m []*mutant) { m[99].area = nil }, "miss a known bug"},
	} {
		mutants := generated(100, tt.caught)
		tt.change(mutants)
		if err := report(io.Discard, mutants, false); !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: got %v, want %s", tt.name, err, tt.want)
		}
	}
}

func TestEquivalentMutantsMustExistAndHaveAReason(t *testing.T) {
	m := generated(3, 0)
	err := markEquivalent(fmt.Sprintf("# comment\n%v\n\treason\n%v\n\treason\n%v", m[0], m[2], m[1]), m[:2])
	if got := fmt.Sprint(err); !strings.Contains(got, ":4: the source no longer has") || !strings.Contains(got, ":6: add the reason") {
		t.Errorf("got %v, want a stale entry in line 4 and a missing reason in line 6", err)
	}
	if !m[0].equivalent || m[1].equivalent {
		t.Errorf("marked %v and %v, want only the first", m[0].equivalent, m[1].equivalent)
	}
}

func TestSampleDependsOnTheSeedAndNotOnOtherCode(t *testing.T) {
	all := generated(1000, 0)
	first := sample(all, 1, 10)
	if len(first) != 10 || slices.Equal(first, sample(all, 2, 10)) {
		t.Errorf("seed 1 selects %d mutants, or the same as seed 2", len(first))
	}
	fewer := slices.DeleteFunc(slices.Clone(all), func(m *mutant) bool { return !slices.Contains(first, m) && strings.Contains(m.name, "7") })
	slices.Reverse(fewer)
	if got := sample(fewer, 1, 10); !slices.Equal(got, first) {
		t.Errorf("after removing and reordering other mutants, got %v, want %v", got, first)
	}
}
