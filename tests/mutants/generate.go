package main

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"strings"
)

// site is a mutation that Gremlins has found.
type site struct {
	Type         string
	Line, Column int
}

// operator describes what a type of mutation does to a token.
type operator struct {
	to   token.Token
	call call
}

// operators has the types of mutation that are used. Gremlins reports only the type and the position.
var operators = map[string]map[token.Token]operator{
	"CONDITIONALS_NEGATION": {
		token.EQL: {token.NEQ, negation}, token.NEQ: {token.EQL, negation},
		token.LSS: {token.GEQ, negation}, token.GEQ: {token.LSS, negation},
		token.GTR: {token.LEQ, negation}, token.LEQ: {token.GTR, negation},
	},
	"CONDITIONALS_BOUNDARY": {
		token.LSS: {token.LEQ, binary("Less")}, token.LEQ: {token.LSS, binary("LessOrEqual")},
		token.GTR: {token.GEQ, binary("Greater")}, token.GEQ: {token.GTR, binary("GreaterOrEqual")},
	},
	"INVERT_LOGICAL": {
		token.LAND: {token.LOR, logical("And")}, token.LOR: {token.LAND, logical("Or")},
	},
	"ARITHMETIC_BASE": {
		token.ADD: {token.SUB, binary("Add")}, token.SUB: {token.ADD, binary("Subtract")},
		token.MUL: {token.QUO, binary("Multiply")}, token.QUO: {token.MUL, binary("Divide")},
		token.REM: {token.MUL, binary("Remainder")},
	},
}

// generate returns all mutants of the areas.
func generate(t *tree, areas []area, scratch string) ([]*mutant, error) {
	var paths []string
	areaOf := map[string]string{}
	for _, a := range areas {
		files, err := a.sourceFiles(t.root)
		if err != nil {
			return nil, err
		}
		for _, path := range files {
			paths, areaOf[path] = append(paths, path), a.name
		}
	}
	info, err := t.typeCheck(paths)
	if err != nil {
		return nil, err
	}
	sites, err := runGremlins(t, paths, filepath.Join(scratch, "gremlins"))
	if err != nil {
		return nil, err
	}
	var all []*mutant
	for _, path := range paths {
		all = append(all, mutantsAt(t.files[path], sites[path], info, areaOf[path])...)
	}
	return all, nil
}

// runGremlins returns the sites in each file. Even a dry run of Gremlins first runs all tests of its module, so it
// gets a module without tests, in which the files are test data.
func runGremlins(t *tree, paths []string, dir string) (map[string][]site, error) {
	files := map[string]string{"go.mod": "module sample\n\ngo 1.26\n", "sample.go": "package sample\n"}
	for _, path := range paths {
		files["testdata/"+path] = t.files[path].text
	}
	for path, text := range files {
		if err := writeFile(filepath.Join(dir, path), text); err != nil {
			return nil, err
		}
	}
	output := filepath.Join(dir, "sites.json")
	_, err := goCommand("tests/mutants/gremlins", "tool", "gremlins", "unleash", "--dry-run", "--invert-logical", "--output", output, dir)
	if err != nil {
		return nil, err
	}
	data, err := os.ReadFile(output)
	if err != nil {
		return nil, err
	}
	var result struct {
		Files []struct {
			Name      string `json:"file_name"`
			Mutations []site
		}
	}
	if err := json.Unmarshal(data, &result); err != nil {
		return nil, fmt.Errorf("invalid output of Gremlins: %w", err)
	}
	sites := map[string][]site{}
	for _, f := range result.Files {
		sites[strings.TrimPrefix(f.Name, "testdata/")] = f.Mutations
	}
	return sites, nil
}

// mutantsAt returns the mutants for a file's sites. It omits constant expressions, which cannot contain a switch,
// and the concatenation of strings, whose mutant does not compile.
func mutantsAt(f *sourceFile, sites []site, info *types.Info, area string) []*mutant {
	byPosition := map[token.Pos][]string{}
	for _, s := range sites {
		at := f.tokens.LineStart(s.Line) + token.Pos(s.Column-1)
		byPosition[at] = append(byPosition[at], s.Type)
	}
	var mutants []*mutant
	seen := map[string]int{}
	f.expressions(func(function string, e ast.Expr) {
		b, ok := e.(*ast.BinaryExpr)
		if !ok || info.Types[e].Value != nil || info.Types[e].Type.Underlying() == types.Typ[types.String] {
			return
		}
		for _, kind := range byPosition[b.OpPos] {
			op, ok := operators[kind][b.Op]
			if !ok {
				continue
			}
			name := fmt.Sprintf("%s %s: %s {%s to %s} %s", strings.TrimPrefix(f.path, "internal/"), function,
				f.between(b.X.Pos(), b.X.End()), b.Op, op.to, f.between(b.Y.Pos(), b.Y.End()))
			if seen[name]++; seen[name] > 1 {
				name += fmt.Sprintf(" (occurrence %d)", seen[name])
			}
			mutants = append(mutants, &mutant{name: name, area: area, file: f, expr: e, call: op.call})
		}
	})
	return mutants
}
