package main

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
)

// lockedRange is a range of source lines that runs with a mutex held, or with it temporarily released.
// Later ranges of a file override earlier ones.
type lockedRange struct {
	mutex       string
	held        bool
	first, last int
}

// mutexIndex finds the mutexes that a sample holds by reading the broker's source code. It caches the ranges by file.
type mutexIndex struct {
	root   string // of the checkout
	ranges map[string][]lockedRange
}

// count returns the number of samples that hold each mutex. All instances of a mutex are counted together.
func (x *mutexIndex) count(samples []cpuSample) (map[string]int, error) {
	counts := map[string]int{}
	for _, s := range samples {
		held := map[string]bool{}
		for _, f := range slices.Backward(s.stack) {
			_, name, ok := strings.Cut(f.File, "/internal/")
			if !ok || !strings.HasPrefix(f.Func, "trine/") {
				continue
			}
			ranges, err := x.file(filepath.Join(x.root, "internal", name))
			if err != nil {
				return nil, err
			}
			for _, r := range ranges {
				if r.first <= int(f.Line) && int(f.Line) <= r.last {
					held[r.mutex] = r.held
				}
			}
		}
		for mutex := range held {
			if held[mutex] {
				counts[mutex]++
			}
		}
	}
	return counts, nil
}

func (x *mutexIndex) file(path string) ([]lockedRange, error) {
	if ranges, ok := x.ranges[path]; ok {
		return ranges, nil
	}
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, path, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	var ranges []lockedRange
	receiver := ""
	ast.Inspect(file, func(n ast.Node) bool {
		var list []ast.Stmt
		switch n := n.(type) {
		case *ast.FuncDecl:
			if receiver = n.Name.Name; n.Recv != nil {
				receiver = strings.TrimPrefix(types.ExprString(n.Recv.List[0].Type), "*")
			}
		case *ast.BlockStmt:
			list = n.List
		case *ast.CaseClause:
			list = n.Body
		case *ast.CommClause:
			list = n.Body
		}
		add := func(mutex string, held bool, from, to token.Pos) {
			name := file.Name.Name + " " + mutexName(mutex, receiver)
			ranges = append(ranges, lockedRange{name, held, fset.Position(from).Line + 1, fset.Position(to).Line})
		}
		for i, stmt := range list {
			if mutex := methodTarget(stmt, "Lock"); mutex != "" {
				add(mutex, true, stmt.End(), cmp.Or(findCall(list[i:], mutex, "Unlock"), list[len(list)-1].End()))
			} else if mutex := methodTarget(stmt, "Unlock"); mutex != "" {
				if relock := findCall(list[i:], mutex, "Lock"); relock.IsValid() {
					add(mutex, false, stmt.End(), relock)
				}
			}
		}
		return true
	})
	x.ranges[path] = ranges
	return ranges, nil
}

// findCall returns the position of the first statement that is mutex.method(), or token.NoPos.
func findCall(list []ast.Stmt, mutex, method string) token.Pos {
	for _, stmt := range list {
		if methodTarget(stmt, method) == mutex {
			return stmt.Pos()
		}
	}
	return token.NoPos
}

// methodTarget returns x if stmt is the call x.method(), and "" otherwise.
func methodTarget(stmt ast.Stmt, method string) string {
	if e, ok := stmt.(*ast.ExprStmt); ok {
		if target, ok := strings.CutSuffix(types.ExprString(e.X), "."+method+"()"); ok {
			return target
		}
	}
	return ""
}

// mutexName returns the same name for j.mu and r.j.mu. An embedded mutex is named after the method's receiver type.
func mutexName(expr, receiver string) string {
	parts := strings.Split(expr, ".")
	if len(parts) == 1 {
		return receiver
	}
	return strings.Join(parts[len(parts)-2:], ".")
}
