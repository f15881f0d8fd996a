//go:build full

package web

import (
	"go/ast"
	"go/parser"
	gotoken "go/token"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	routePattern = regexp.MustCompile(`^(?:(?:GET|POST|PUT|PATCH|DELETE) )?(/api/[\w/{}*-]*[\w}*])$`)
	shortPattern = regexp.MustCompile(`^(?:GET|POST|PUT|PATCH|DELETE) ([a-z][\w/-]*)$`) // below /api/trine/v1/
	wildcard     = regexp.MustCompile(`\{\w+\}|\*`)
)

// apiPaths returns the paths of the HTTP API, with * for a parameter. It finds them in the source code, so that new
// routes are tested without being listed here.
func apiPaths(t *testing.T) []string {
	paths := map[string]bool{}
	for _, files := range serverPackages(t) {
		constants := stringConstants(files)
		for _, file := range files {
			ast.Inspect(file, func(n ast.Node) bool {
				if m := routePattern.FindStringSubmatch(evaluate(n, constants)); m != nil {
					paths[wildcard.ReplaceAllString(m[1], "*")] = true
				} else if m := shortPattern.FindStringSubmatch(evaluate(n, constants)); m != nil {
					paths["/api/trine/v1/"+m[1]] = true
				} else if row, ok := n.(*ast.CompositeLit); ok && file.Name.Name == "management" && len(row.Elts) == 5 {
					if slices.Contains(methods, evaluate(row.Elts[0], constants)) {
						paths["/api/"+evaluate(row.Elts[1], constants)] = true
					}
				}
				return true
			})
		}
	}
	for _, want := range []string{"/api/queues/*/*/get", "/api/trine/v1/purge", "/api/trine/v1/backup", "/api/trine/v1/drills/*",
		"/api/trine/v1/topics", "/api/trine/v1/rocketmq/topics"} {
		if !paths[want] {
			t.Fatalf("%s was not found in the source code; adapt apiPaths to the way in which it is registered", want)
		}
	}
	return slices.Sorted(maps.Keys(paths))
}

// serverPackages parses the packages that can register routes.
func serverPackages(t *testing.T) map[string][]*ast.File {
	packages := map[string][]*ast.File{}
	for _, root := range []string{"admin", "backup", "front", "protocol", "server", "service", "standby"} {
		err := filepath.WalkDir("../../../../internal/"+root, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(gotoken.NewFileSet(), path, nil, parser.SkipObjectResolution)
			packages[filepath.Dir(path)] = append(packages[filepath.Dir(path)], file)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return packages
}

func stringConstants(files []*ast.File) map[string]string {
	constants := map[string]string{}
	for _, file := range slices.Repeat(files, 2) { // a constant may refer to a later one
		ast.Inspect(file, func(n ast.Node) bool {
			if spec, ok := n.(*ast.ValueSpec); ok && len(spec.Values) == 1 {
				constants[spec.Names[0].Name] = evaluate(spec.Values[0], constants)
			}
			return true
		})
	}
	return constants
}

// evaluate returns the value of a constant string expression, or "?".
func evaluate(n ast.Node, constants map[string]string) string {
	switch n := n.(type) {
	case *ast.BasicLit:
		if s, err := strconv.Unquote(n.Value); err == nil {
			return s
		}
	case *ast.Ident:
		if s, ok := constants[n.Name]; ok {
			return s
		}
	case *ast.BinaryExpr:
		return evaluate(n.X, constants) + evaluate(n.Y, constants)
	}
	return "?"
}
