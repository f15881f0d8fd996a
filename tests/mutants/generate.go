package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

// operator describes a replacement for an operator.
type operator struct {
	to   token.Token
	call call
}

var operators = map[token.Token][]operator{
	token.EQL:  {{token.NEQ, negation}},
	token.NEQ:  {{token.EQL, negation}},
	token.LSS:  {{token.GEQ, negation}, {token.LEQ, binary("Less")}},
	token.LEQ:  {{token.GTR, negation}, {token.LSS, binary("LessOrEqual")}},
	token.GTR:  {{token.LEQ, negation}, {token.GEQ, binary("Greater")}},
	token.GEQ:  {{token.LSS, negation}, {token.GTR, binary("GreaterOrEqual")}},
	token.LAND: {{token.LOR, logical("And")}},
	token.LOR:  {{token.LAND, logical("Or")}},
	token.ADD:  {{token.SUB, binary("Add")}},
	token.SUB:  {{token.ADD, binary("Subtract")}},
	token.MUL:  {{token.QUO, binary("Multiply")}},
	token.QUO:  {{token.MUL, binary("Divide")}},
	token.REM:  {{token.MUL, binary("Remainder")}},
}

// generate returns all mutants of the areas. A file belongs to the first area that matches it.
func generate(t *tree, selected func(area) bool) ([]*mutant, error) {
	var paths []string
	areaOf := map[string]*area{}
	for i, a := range areas {
		files, err := a.sourceFiles(t.root)
		if err != nil {
			return nil, err
		}
		for _, path := range files {
			if areaOf[path] != nil {
				continue
			}
			if areaOf[path] = &areas[i]; selected(a) {
				paths = append(paths, path)
			}
		}
	}
	if len(paths) == 0 {
		return nil, nil
	}
	info, err := t.typeCheck(paths)
	if err != nil {
		return nil, err
	}
	var all []*mutant
	for _, path := range paths {
		if f := t.files[path]; f != nil { // the others are for another operating system
			all = append(all, mutantsOf(f, info, areaOf[path])...)
		}
	}
	return all, nil
}

// generator collects the mutants of one file.
type generator struct {
	file     *sourceFile
	info     *types.Info
	area     *area
	function string
	seen     map[string]int
	mutants  []*mutant
}

// mutantsOf returns the mutants of a file.
func mutantsOf(f *sourceFile, info *types.Info, a *area) []*mutant {
	g := generator{file: f, info: info, area: a, seen: map[string]int{}}
	for name, body := range f.functions {
		g.function = name
		ast.Inspect(body, g.visit)
	}
	return g.mutants
}

func (g *generator) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.CallExpr:
		return !g.exempt(n)
	case *ast.IfStmt:
		return n.Else != nil || !g.onlyExempt(n.Body)
	case *ast.BinaryExpr:
		g.changeOperator(n)
		g.ignoreError(n)
	case *ast.BlockStmt:
		g.dropStatements(n.List)
	case *ast.CaseClause:
		g.dropStatements(n.Body)
	case *ast.CommClause:
		g.dropStatements(n.Body)
	}
	return true
}

func (g *generator) add(n ast.Node, c call, change string) {
	name := fmt.Sprintf("%s %s: %s", strings.TrimPrefix(g.file.path, "internal/"), g.function, change)
	if g.seen[name]++; g.seen[name] > 1 {
		name += fmt.Sprintf(" (occurrence %d)", g.seen[name])
	}
	g.mutants = append(g.mutants, &mutant{name: name, area: g.area, file: g.file, node: n, call: c})
}

// changeOperator omits the concatenation of strings, whose mutant does not compile, and expressions that take their
// type from the context, which a call cannot replace.
func (g *generator) changeOperator(b *ast.BinaryExpr) {
	if g.untyped(b) || g.info.TypeOf(b).Underlying() == types.Typ[types.String] {
		return
	}
	for _, op := range operators[b.Op] {
		g.add(b, op.call, fmt.Sprintf("%s {%s to %s} %s", g.file.source(b.X), b.Op, op.to, g.file.source(b.Y)))
	}
}

// untyped reports whether an expression is constant, or consists of constants and their shifts.
func (g *generator) untyped(e ast.Expr) bool {
	if g.info.Types[e].Value != nil {
		return true
	}
	b, ok := ast.Unparen(e).(*ast.BinaryExpr)
	return ok && g.untyped(b.X) && (b.Op == token.SHL || b.Op == token.SHR || g.untyped(b.Y))
}

// ignoreError makes a comparison of an error with nil behave as if there were no error.
func (g *generator) ignoreError(b *ast.BinaryExpr) {
	if g.info.Types[b.Y].IsNil() && types.Identical(g.info.TypeOf(b.X), types.Universe.Lookup("error").Type()) {
		g.add(b, call{function: "Replace", after: fmt.Sprint(", ", b.Op == token.EQL)}, "{ignore error} "+g.file.source(b))
	}
}

// dropStatements drops each call and each assignment in a list. Declarations stay, because later code needs them.
func (g *generator) dropStatements(list []ast.Stmt) {
	for _, s := range list {
		assignment, ok := s.(*ast.AssignStmt)
		_, counts := s.(*ast.IncDecStmt)
		if c := callOf(s); c != nil && !g.exempt(c) || ok && assignment.Tok != token.DEFINE || counts {
			g.add(s, omission, fmt.Sprintf("{drop} %.80s", g.file.source(s)))
		}
	}
}

// callOf returns the call of which a statement consists, or nil.
func callOf(s ast.Stmt) *ast.CallExpr {
	switch s := s.(type) {
	case *ast.DeferStmt:
		return s.Call
	case *ast.GoStmt:
		return s.Call
	case *ast.ExprStmt:
		c, _ := s.X.(*ast.CallExpr)
		return c
	}
	return nil
}

// exempt reports whether a call and its arguments are left unchanged. Assertions and log entries do not affect a
// correct run, and the race detector checks the locks.
func (g *generator) exempt(c *ast.CallExpr) bool {
	name, _ := c.Fun.(*ast.Ident)
	if selector, ok := c.Fun.(*ast.SelectorExpr); ok {
		name = selector.Sel
	}
	if name == nil {
		return false
	}
	if pkg := g.info.ObjectOf(name).Pkg(); pkg != nil && pkg.Path() == "log/slog" {
		return true
	}
	return strings.HasPrefix(name.Name, "Assert") ||
		slices.Contains([]string{"panic", "Logf", "logf", "Lock", "Unlock", "RLock", "RUnlock"}, name.Name)
}

// onlyExempt reports whether a block consists of one exempt call, as in a check that panics.
func (g *generator) onlyExempt(b *ast.BlockStmt) bool {
	return len(b.List) == 1 && callOf(b.List[0]) != nil && g.exempt(callOf(b.List[0]))
}
