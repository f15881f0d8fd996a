//go:build full

package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// TestTheProgramFitsEachSystem checks the types of the program and all that it needs as each system
// has them, in a small part of the time that building it takes.
func TestTheProgramFitsEachSystem(t *testing.T) {
	top, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	for _, system := range []string{"linux/arm64", "darwin/arm64"} { // this one's is built anyway
		name, processor, _ := strings.Cut(system, "/")
		t.Run(system, func(t *testing.T) {
			for _, e := range misfits(t, top, name, processor) {
				t.Error(e)
			}
		})
	}
}

// misfits gives what a compiler for that system would refuse.
func misfits(t *testing.T, top, system, processor string) []string {
	loaded, err := packages.Load(&packages.Config{
		Mode: packages.NeedName | packages.NeedFiles | packages.NeedCompiledGoFiles | packages.NeedImports |
			packages.NeedDeps | packages.NeedTypes | packages.NeedSyntax | packages.NeedTypesSizes,
		Dir: top,
		Env: append(os.Environ(), "GOOS="+system, "GOARCH="+processor, "CGO_ENABLED=0"),
		ParseFile: func(set *token.FileSet, name string, src []byte) (*ast.File, error) {
			f, err := parser.ParseFile(set, name, src, parser.SkipObjectResolution)
			if err == nil && !strings.HasPrefix(name, top) { // others see to theirs
				for _, d := range f.Decls {
					if d, ok := d.(*ast.FuncDecl); ok {
						d.Body = nil
					}
				}
			}
			return f, err
		},
	}, "./cmd/trine")
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	own := 0
	packages.Visit(loaded, nil, func(p *packages.Package) {
		if !strings.HasPrefix(p.PkgPath, "trine/") {
			return // without their bodies they have imports that nothing needs
		}
		own++
		for _, e := range p.Errors {
			found = append(found, e.Error())
		}
	})
	if own < 10 {
		t.Fatalf("only %d packages of this module were found", own)
	}
	return found
}
