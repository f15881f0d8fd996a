package lint

import (
	"go/ast"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// unknownTests returns the lines of list that name a test that no file declares. It does not check subtests.
func unknownTests(list string, files []*file) (unknown []string) {
	declared := map[string]bool{}
	for _, f := range files {
		for _, decl := range f.ast.Decls {
			if function, ok := decl.(*ast.FuncDecl); ok && f.test() {
				declared[function.Name.Name] = true
			}
		}
	}
	for line := range strings.SplitSeq(list, "\n") {
		name, _, _ := strings.Cut(line, "/")
		if line != "" && !strings.HasPrefix(line, "#") && !declared[name] {
			unknown = append(unknown, line)
		}
	}
	return unknown
}

// A renamed test would otherwise return to .ci/run and make it too slow.
func TestExpensiveTestsExist(t *testing.T) {
	list, err := os.ReadFile(filepath.Join(root(t), "tests/expensive.txt"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range unknownTests(string(list), source(t)) {
		t.Errorf("tests/expensive.txt: test %s not found; update or remove the line", name)
	}
}

func TestUnknownTestIsReported(t *testing.T) {
	got := unknownTests("# comment\n\nTestExpensiveTestsExist/subtest\nTestRenamed/subtest\n", source(t))
	if want := []string{"TestRenamed/subtest"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
