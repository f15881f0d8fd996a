package lint

import (
	"go/ast"
	"testing"
)

// TestCommandsPrintThroughTerm keeps every command behind the writers that escape terminal control characters.
func TestCommandsPrintThroughTerm(t *testing.T) {
	replacements := map[string]string{"os.Stdout": "term.Stdout", "os.Stderr": "term.Stderr",
		"fmt.Print": "term.Printf", "fmt.Printf": "term.Printf", "fmt.Println": "term.Println"}
	for _, f := range source(t) {
		if !matches(f.pkg(), "cmd/trine cli/... server/...") || f.pkg() == "cli/term" || f.test() {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			if s, ok := n.(*ast.SelectorExpr); ok {
				if pkg, ok := s.X.(*ast.Ident); ok {
					if name := pkg.Name + "." + s.Sel.Name; replacements[name] != "" {
						t.Errorf("%s: %s does not escape control characters; use %s", f.set.Position(s.Pos()), name,
							replacements[name])
					}
				}
			}
			return true
		})
	}
}
