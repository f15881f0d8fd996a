package lint

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// shardPackage contains the components, each of which is a package. It counts as a component itself.
const shardPackage = module + "/internal/core/shard"

// plainValues lists the structs of components that any component may fill in, because they are not state.
var plainValues = []string{"rpc.LeaderCall", "step.Freshness", "step.Lent", "step.Turn", "step.View"}

// changingFunctions matches the functions that change the elements of their first argument.
var changingFunctions = regexp.MustCompile(`^(append|clear|copy|delete|core\.Emptied|maps\.(Copy|DeleteFunc|Insert)|` +
	`slices\.(Compact|Delete|Insert|Replace|Reverse|Sort|SortStable)(Func)?|sort\.Slice(Stable)?)$`)

// typeChecker loads this module's packages from their source. It skips other modules, which no component imports.
type typeChecker struct {
	set      *token.FileSet
	files    map[string][]*file // by import path
	packages map[string]*types.Package
	standard types.Importer
	info     *types.Info // only for the components
	syntax   map[*types.Package][]*ast.File
	problems []string
}

func isComponent(path string) bool {
	return strings.HasPrefix(path+"/", shardPackage+"/") && !strings.HasSuffix(path, "/shardtest")
}

// Import implements types.Importer.
func (c *typeChecker) Import(path string) (*types.Package, error) {
	switch host, _, _ := strings.Cut(path, "/"); {
	case c.packages[path] != nil:
		return c.packages[path], nil
	case strings.Contains(host, "."):
		return nil, fmt.Errorf("%s belongs to another module", path)
	case host != module:
		return c.standard.Import(path)
	}
	var syntax []*ast.File
	for _, f := range c.files[path] {
		parsed, err := parser.ParseFile(c.set, f.path, f.src, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		syntax = append(syntax, parsed)
	}
	config := types.Config{Importer: c, IgnoreFuncBodies: true, Error: func(error) {}}
	if !isComponent(path) {
		c.packages[path], _ = config.Check(path, c.set, syntax, nil)
		return c.packages[path], nil
	}
	config.IgnoreFuncBodies, config.Error = false, func(err error) { c.problems = append(c.problems, err.Error()) }
	pkg, _ := config.Check(path, c.set, syntax, c.info)
	c.packages[path], c.syntax[pkg] = pkg, syntax
	return pkg, nil
}

// changed returns the expressions that a statement or expression changes, or allows others to change.
func changed(n ast.Node) []ast.Expr {
	switch n := n.(type) {
	case *ast.AssignStmt:
		return n.Lhs
	case *ast.IncDecStmt:
		return []ast.Expr{n.X}
	case *ast.RangeStmt:
		return []ast.Expr{n.Key, n.Value}
	case *ast.UnaryExpr:
		if n.Op == token.AND {
			return []ast.Expr{n.X}
		}
	case *ast.CallExpr:
		if changingFunctions.MatchString(types.ExprString(n.Fun)) {
			return []ast.Expr{&ast.SliceExpr{X: n.Args[0]}}
		}
	}
	return nil
}

// containers returns the types that contain the memory of an expression, innermost first. A struct contains its fields,
// and the elements of its slices and maps, but not what it points to. A variable is a copy, which nothing contains.
func (c *typeChecker) containers(e ast.Expr) (found []types.Type) {
	for elements := false; ; {
		switch x := ast.Unparen(e).(type) {
		case *ast.IndexExpr:
			e, elements = x.X, true
		case *ast.SliceExpr:
			e, elements = x.X, true
		case *ast.StarExpr:
			return append(found, c.info.TypeOf(x))
		case *ast.SelectorExpr:
			selection := c.info.Selections[x]
			if selection == nil {
				return nil
			}
			var path []types.Type // including embedded structs
			t, indirect := selection.Recv(), false
			for _, i := range selection.Index() {
				if p, ok := t.Underlying().(*types.Pointer); ok {
					t, path, indirect = p.Elem(), nil, true
				}
				path, t = append(path, t), t.Underlying().(*types.Struct).Field(i).Type()
			}
			if slices.Reverse(path); indirect {
				return append(found, path...)
			}
			e, found = x.X, append(found, path...)
		default:
			if elements {
				return found
			}
			return nil
		}
	}
}

// foreignWrites returns the places where a component changes a struct that another component declares.
func foreignWrites(files []*file, standard types.Importer) []string {
	c := &typeChecker{set: token.NewFileSet(), files: map[string][]*file{}, packages: map[string]*types.Package{},
		standard: standard, syntax: map[*types.Package][]*ast.File{},
		info: &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Selections: map[*ast.SelectorExpr]*types.Selection{}}}
	for _, f := range files {
		if path := module + "/internal/" + f.pkg(); !f.test() {
			c.files[path] = append(c.files[path], f)
		}
	}
	for path := range c.files {
		if isComponent(path) {
			_, _ = c.Import(path) // The files have been parsed before, and type errors are added to c.problems.
		}
	}
	for pkg, syntax := range c.syntax {
		for _, f := range syntax {
			for n := range ast.Preorder(f) {
				for _, e := range changed(n) {
					for _, t := range c.containers(e) {
						named, ok := types.Unalias(t).(*types.Named)
						if !ok || named.Obj().Pkg() == nil || named.Obj().Pkg() == pkg || !isComponent(named.Obj().Pkg().Path()) {
							continue
						}
						if name := named.Obj().Pkg().Name() + "." + named.Obj().Name(); !slices.Contains(plainValues, name) {
							c.problems = append(c.problems, fmt.Sprintf("%s: changes %s in %s; call a method of that type instead",
								c.set.Position(n.Pos()), name, types.ExprString(e)))
							break
						}
					}
				}
			}
		}
	}
	slices.Sort(c.problems)
	return c.problems
}

// standardLibrary returns an importer for the standard packages that the core uses. Only their types come from the
// go command, so the test cache still notices changes in this module.
func standardLibrary(t *testing.T, files []*file) types.Importer {
	var paths []string
	for _, f := range files {
		for _, i := range f.imports() {
			if host, _, _ := strings.Cut(i.path, "/"); !i.own && !f.test() && matches(f.pkg(), "core/...") && !strings.Contains(host, ".") {
				paths = append(paths, i.path)
			}
		}
	}
	listing, err := exec.Command("go", append([]string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, paths...)...).Output()
	if err != nil {
		t.Fatalf("failed to list the standard packages: %v", err)
	}
	exports := map[string]string{}
	for line := range strings.Lines(string(listing)) {
		path, export, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = export
	}
	return importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
}

func TestComponentsChangeOnlyTheirOwnStructs(t *testing.T) {
	files := source(t)
	for _, problem := range foreignWrites(files, standardLibrary(t, files)) {
		t.Error(problem)
	}
}

func TestWriteToAnotherComponentIsDetected(t *testing.T) {
	owner, err := parse("internal/core/shard/owner/owner.go", `package owner
		type Inner struct{ Epoch int }
		type State struct { Inner; List []int; Set map[int]bool; Other *struct{ N int } }
		func (s *State) Reset() { s.Epoch = 0 }`)
	if err != nil {
		t.Fatal(err)
	}
	for statement, want := range map[string]int{
		`r.Epoch = 1`:                    1,
		`r.Inner.Epoch++`:                1,
		`_ = &r.Epoch`:                   1,
		`_ = append(r.List[:0], 1)`:      1,
		`r.List[0] = 1`:                  1,
		`r.Set[1] = true`:                1,
		`delete(r.Set, 1)`:               1,
		`*r.State = owner.State{}`:       1,
		`r.value.Epoch = 1`:              1,
		`for r.Epoch = range r.List {}`:  1,
		`s := *r.State; s.List[0] = 1`:   1,
		`r.undefined = 1`:                1, // a type error could hide a write
		`s := *r.State; s.Epoch = 1`:     0,
		`r.own, r.State = r.Epoch, nil`:  0,
		`r.value = owner.State{}`:        0,
		`r.Reset()`:                      0,
		`r.Other.N = len(r.List)`:        0,
		`_ = append([]int{}, r.List...)`: 0,
	} {
		user, err := parse("internal/core/shard/user/user.go", `package user
			import "trine/internal/core/shard/owner"
			type replica struct { *owner.State; value owner.State; own int }
			func run(r *replica) { `+statement+` }`)
		if err != nil {
			t.Fatal(err)
		}
		if got := foreignWrites([]*file{owner, user}, nil); len(got) != want {
			t.Errorf("%s: got %q, want %d problems", statement, got, want)
		}
	}
}
