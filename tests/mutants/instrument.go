package main

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/token"
	"path/filepath"
	"slices"
	"strings"

	"trine/tests/mutants/mutation"
)

// switches is added to the overlay, so that the mutated tree need not contain this program.
//
//go:embed mutation/mutation.go
var switches string

// call describes how an expression becomes a call of a function in package mutation.
type call struct {
	function string
	operator string // replaces the operator; if it is empty, the whole expression is one argument
	after    string // follows the expression
}

var (
	negation = call{function: "Negate"}
	omission = call{function: "Keep"} // becomes a condition around a statement
)

// importName refers to package mutation in an instrumented file. No identifier of the product hides it.
const importName = "mutation_"

func binary(function string) call { return call{function, ",", ""} }

func logical(function string) call { return call{function, ", func() bool { return (", ") }"} }

// edit replaces the source between two positions.
type edit struct {
	from, to token.Pos
	text     string
}

// instrument returns a file's source with a switch for each mutant. Line numbers stay the same.
func instrument(f *sourceFile, mutants []*mutant) string {
	// Outer calls come first. A call that keeps the operator must enclose one that replaces it.
	mutants = slices.SortedStableFunc(slices.Values(mutants), func(a, b *mutant) int {
		return cmp.Or(cmp.Compare(a.node.Pos(), b.node.Pos()), cmp.Compare(b.node.End(), a.node.End()),
			cmp.Compare(a.call.operator, b.call.operator))
	})
	var opening, closing []edit
	for _, m := range mutants {
		start := fmt.Sprintf("%s.%s(%d", importName, m.call.function, m.index)
		before, after := start+", ", m.call.after+")"
		if m.call == omission {
			before, after = "if "+start+") { ", " }"
		}
		opening = append(opening, edit{m.node.Pos(), m.node.Pos(), before})
		closing = append(closing, edit{m.node.End(), m.node.End(), after})
		if m.call.operator != "" {
			b := m.node.(*ast.BinaryExpr)
			opening = append(opening, edit{b.OpPos, b.OpPos + token.Pos(len(b.Op.String())), m.call.operator})
		}
	}
	slices.Reverse(closing)
	clause := f.syntax.Name.End()
	edits := slices.Concat([]edit{{clause, clause, "; import " + importName + ` "trine/tests/mutants/mutation"`}}, closing, opening)
	slices.SortStableFunc(edits, func(a, b edit) int { return cmp.Compare(a.from, b.from) })
	var out strings.Builder
	copied := 0
	for _, e := range edits {
		out.WriteString(f.text[copied:f.tokens.Offset(e.from)])
		out.WriteString(e.text)
		copied = f.tokens.Offset(e.to)
	}
	return out.String() + f.text[copied:]
}

// writeOverlay numbers the mutants, writes the instrumented files to dir, and returns the argument for go's -overlay.
func writeOverlay(root, dir string, mutants []*mutant) (string, error) {
	if len(mutants) > mutation.Max {
		return "", fmt.Errorf("%d mutants exceed the limit of %d", len(mutants), mutation.Max)
	}
	byFile := map[*sourceFile][]*mutant{}
	for i, m := range mutants {
		m.index = i
		byFile[m.file] = append(byFile[m.file], m)
	}
	texts := map[string]string{"tests/mutants/mutation/mutation.go": switches}
	for f, in := range byFile {
		texts[f.path] = instrument(f, in)
	}
	replace := map[string]string{}
	for path, text := range texts {
		replace[filepath.Join(root, path)] = filepath.Join(dir, path)
		if err := writeFile(filepath.Join(dir, path), text); err != nil {
			return "", err
		}
	}
	data, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, writeFile(overlay, string(data))
}
