package matrix

import (
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"trine/tests/support/nodes"
)

// Results maps the name of a row's result to the value that a cell has instead. A "|" separates alternatives.
type Results map[string]string

// Exception is a documented difference between some cells and the column "control", which does nothing.
type Exception struct {
	Rows, Columns string  // patterns for path.Match, separated by spaces
	Instead       Results // if nil, the cells do not run
	Reason        string
	Page, Line    string // where the manual says so
}

// Exceptions are all exceptions of a matrix.
type Exceptions []Exception

func matchesAny(patterns, name string) bool {
	return slices.ContainsFunc(strings.Fields(patterns), func(pattern string) bool {
		matched, _ := path.Match(pattern, name) // an invalid pattern matches nothing, which Check reports
		return matched
	})
}

func (e Exception) covers(row, column string) bool {
	return matchesAny(e.Rows, row) && matchesAny(e.Columns, column)
}

// Omit reports whether a cell does not run.
func (all Exceptions) Omit(row, column string) bool {
	return slices.ContainsFunc(all, func(e Exception) bool { return e.Instead == nil && e.covers(row, column) })
}

// Results returns the results in which a cell differs.
func (all Exceptions) Results(row, column string) Results {
	results := Results{}
	for _, e := range all {
		if e.covers(row, column) {
			maps.Copy(results, e.Instead)
		}
	}
	return results
}

// Check fails the test unless each exception has a reason and a sentence in the manual, and names existing cells.
func (all Exceptions) Check(t *testing.T, rows, columns []string) {
	for _, e := range all {
		name := e.Rows + " in " + e.Columns
		if page := nodes.Must(os.ReadFile("../../../docs/" + e.Page))(t); e.Line == "" || !strings.Contains(string(page), e.Line) {
			t.Errorf("%s: docs/%s does not contain %q", name, e.Page, e.Line)
		}
		if e.Reason == "" {
			t.Errorf("%s: the exception has no reason", name)
		}
		if matchesAny(e.Columns, "control") {
			t.Errorf("%s: the control run cannot have exceptions", name)
		}
		for patterns, names := range map[string][]string{e.Rows: rows, e.Columns: columns} {
			for pattern := range strings.FieldsSeq(patterns) {
				if !slices.ContainsFunc(names, func(name string) bool { return matchesAny(pattern, name) }) {
					t.Errorf("%s: no row or column matches %q", name, pattern)
				}
			}
		}
	}
}
