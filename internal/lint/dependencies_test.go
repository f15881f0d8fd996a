package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

const dependencyRecord = "docs/internals/decisions/015-dependencies.md"

var (
	// requirement matches a required module in go.mod, and its comment.
	requirement = regexp.MustCompile(`(?m)^(?:\t|require )(\S+) v\S+(?: // (.*))?$`)
	// moduleRow matches the beginning of a table row about a module.
	moduleRow = regexp.MustCompile("(?m)^\\| `([^`]+)` \\|")
)

// dependencyMismatches compares the direct requirements in goMod with the modules in the tables of record.
func dependencyMismatches(goMod, record string) (bad []string) {
	var required, listed []string
	for _, m := range moduleRow.FindAllStringSubmatch(record, -1) {
		listed = append(listed, m[1])
	}
	for _, m := range requirement.FindAllStringSubmatch(goMod, -1) {
		if m[2] != "indirect" {
			required = append(required, m[1])
		}
	}
	for _, module := range required {
		if !slices.Contains(listed, module) {
			bad = append(bad, "add a row for "+module)
		}
	}
	for _, module := range listed {
		if !slices.Contains(required, module) {
			bad = append(bad, module+" is not a direct dependency")
		}
	}
	return bad
}

func TestDecisionListsTheDirectDependencies(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(root(t), name))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	for _, b := range dependencyMismatches(read("go.mod"), read(dependencyRecord)) {
		t.Errorf("%s: %s", dependencyRecord, b)
	}
}

func TestDependencyMismatchesAreReported(t *testing.T) {
	const (
		goMod  = "require a.org/single v1.0.0\nrequire (\n\ta.org/listed v1.0.0\n\ta.org/new v0.1.0 // pinned\n\ta.org/old v1.0.0 // indirect\n)\n"
		record = "| Module | Purpose |\n|---|---|\n| `a.org/listed` | instead of `a.org/new` |\n| `a.org/old` | tests |\n"
	)
	want := []string{"add a row for a.org/single", "add a row for a.org/new", "a.org/old is not a direct dependency"}
	if got := dependencyMismatches(goMod, record); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
