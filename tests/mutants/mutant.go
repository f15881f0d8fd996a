package main

import (
	"crypto/sha256"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"strings"
)

// mutant is a change to one expression or statement.
type mutant struct {
	name  string // identifies it without a line number: file, function and changed expression
	area  *area  // nil for a known bug
	file  *sourceFile
	node  ast.Node
	call  call
	index int // its number in the test binaries

	expectedTest string // for a known bug
	equivalent   bool   // listed in equivalent.txt
	caughtBy     string // the test that failed, if any
	failure      string // the beginning of that test's output
	reached      bool   // it made a difference in some test

	passedInGroup []*test // the tests that have passed with it, but only together with other mutants
}

func (m *mutant) known() bool { return m.area == nil }

// pkg returns the mutated package as an argument for the go command.
func (m *mutant) pkg() string { return "./" + filepath.Dir(m.file.path) }

// id returns a short form of the name, for the command line and equivalent.txt.
func (m *mutant) id() string { return fmt.Sprintf("%.4x", sha256.Sum256([]byte(m.name))) }

func (m *mutant) String() string { return m.id() + " " + m.name }

// sourceFile is a parsed file of the product.
type sourceFile struct {
	path   string // relative to the root of the module
	text   string
	syntax *ast.File
	tokens *token.File
}

// tree parses the files of a module, each only once.
type tree struct {
	root  string
	set   *token.FileSet
	files map[string]*sourceFile

	packages map[string]*types.Package // by directory; typeCheck adds them
}

func newTree(root string) *tree {
	return &tree{root, token.NewFileSet(), map[string]*sourceFile{}, map[string]*types.Package{}}
}

func (t *tree) file(path string) (*sourceFile, error) {
	if f := t.files[path]; f != nil {
		return f, nil
	}
	text, err := os.ReadFile(filepath.Join(t.root, path))
	if err != nil {
		return nil, err
	}
	syntax, err := parser.ParseFile(t.set, path, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	t.files[path] = &sourceFile{path, string(text), syntax, t.set.File(syntax.Pos())}
	return t.files[path], nil
}

// source returns the source of a node, on one line.
func (f *sourceFile) source(n ast.Node) string {
	return strings.Join(strings.Fields(f.text[f.tokens.Offset(n.Pos()):f.tokens.Offset(n.End())]), " ")
}

// functions yields the name and the body of each function.
func (f *sourceFile) functions(yield func(name string, body *ast.BlockStmt) bool) {
	for _, decl := range f.syntax.Decls {
		fn, ok := decl.(*ast.FuncDecl)
		if !ok || fn.Body == nil {
			continue
		}
		name := fn.Name.Name
		if fn.Recv != nil {
			name = strings.TrimPrefix(types.ExprString(fn.Recv.List[0].Type), "*") + "." + name
		}
		if !yield(name, fn.Body) {
			return
		}
	}
}
