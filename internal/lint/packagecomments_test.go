package lint

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

// packageComments requires every package outside tests/ to have exactly one package comment. It must be in doc.go,
// and start with "Package NAME", or with "Command NAME" for a program.
func packageComments(files []*file) (bad []string) {
	hasDocFile := map[string]bool{} // by directory
	for _, f := range files {
		dir := path.Dir(f.path)
		if within(dir, "tests") {
			continue
		}
		isDocFile := path.Base(f.path) == "doc.go"
		hasDocFile[dir] = hasDocFile[dir] || isDocFile
		want := "Package " + f.ast.Name.Name
		if f.ast.Name.Name == "main" {
			want = "Command " + path.Base(dir)
		}
		switch comment := f.ast.Doc.Text(); {
		case isDocFile && !strings.HasPrefix(comment, want+" "):
			bad = append(bad, fmt.Sprintf("%s: the package comment must start with %q", f.path, want))
		case !isDocFile && comment != "":
			bad = append(bad, f.path+": move the package comment to doc.go")
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(hasDocFile)) {
		if !hasDocFile[dir] {
			bad = append(bad, dir+": add a doc.go with a package comment")
		}
	}
	return bad
}

func TestPackageCommentViolationsAreReported(t *testing.T) {
	const (
		valid      = "// Package a does one thing.\npackage a\n"
		wrongStart = `internal/a/doc.go: the package comment must start with "Package a"`
	)
	type sources = map[string]string
	for name, c := range map[string]struct {
		files sources
		want  string
	}{
		"valid":           {sources{"internal/a/doc.go": valid, "internal/a/b.go": "package a\n"}, ""},
		"detached header": {sources{"internal/a/doc.go": valid, "internal/a/b.go": "// Header.\n\npackage a\n"}, ""},
		"empty doc.go":    {sources{"internal/a/doc.go": "package a\n"}, wrongStart},
		"wrong name":      {sources{"internal/a/doc.go": "// Package ab does one thing.\npackage a\n"}, wrongStart},
		"second comment": {sources{"internal/a/doc.go": valid, "internal/a/b_test.go": valid},
			"internal/a/b_test.go: move the package comment to doc.go"},
		"subpackage without doc.go": {sources{"internal/a/doc.go": valid, "internal/a/b/b.go": "package b\n"},
			"internal/a/b: add a doc.go with a package comment"},
		"command": {sources{"cmd/a/doc.go": "// Command a does one thing.\npackage main\n"}, ""},
		"command described as a package": {sources{"cmd/a/doc.go": "// Package main does one thing.\npackage main\n"},
			`cmd/a/doc.go: the package comment must start with "Command a"`},
	} {
		var files []*file
		for filePath, src := range c.files {
			f, err := parse(filePath, src)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			files = append(files, f)
		}
		if got := strings.Join(packageComments(files), "\n"); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
