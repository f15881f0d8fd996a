package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/doc"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

const module = "trine"

// tree describes the Go packages of the repository.
type tree struct {
	files    fs.FS
	packages map[string]*goPackage // by directory
	tests    []*test
}

// goPackage lists the directories that a package imports from this module.
type goPackage struct{ imports, testImports []string }

// test is a test function, a fuzz target, or an example with output.
type test struct {
	dir, name string
	full      bool // whether its file has the build tag full, because it needs more than Go
	noRace    bool // whether its file is omitted under the race detector
}

func (t *test) String() string { return "./" + t.dir + " " + t.name }

// loadTree parses the module. It returns an error for a test file that no tier would compile on Linux.
func loadTree(files fs.FS) (*tree, error) {
	t := &tree{files: files, packages: map[string]*goPackage{}}
	var otherModules []string
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case entry.IsDir():
			if base := entry.Name(); base == "testdata" || base[0] == '.' || base[0] == '_' {
				return fs.SkipDir
			}
			if _, err := fs.Stat(files, name+"/go.mod"); err == nil {
				otherModules = append(otherModules, name)
			}
		case slices.ContainsFunc(otherModules, func(dir string) bool { return within(name, dir) }):
			if strings.HasSuffix(name, "_test.go") {
				return fmt.Errorf("%s runs in no tier, because it is not in the module %s", name, module)
			}
		case strings.HasSuffix(name, ".go") && !strings.HasPrefix(entry.Name(), "."):
			return t.addFile(name)
		}
		return nil
	})
	return t, err
}

func (t *tree) addFile(name string) error {
	source, err := fs.ReadFile(t.files, name)
	if err != nil {
		return err
	}
	isTest, mode := strings.HasSuffix(name, "_test.go"), parser.ImportsOnly
	if isTest {
		mode = parser.ParseComments
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, source, mode|parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	dir := path.Dir(name)
	if t.packages[dir] == nil {
		t.packages[dir] = &goPackage{}
	}
	imports := &t.packages[dir].imports
	if isTest {
		imports = &t.packages[dir].testImports
	}
	for _, spec := range file.Imports {
		if imported, ok := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module+"/"); ok {
			*imports = append(*imports, imported)
		}
	}
	if !isTest {
		return nil
	}
	if !compiles(name, source, "linux", "full") {
		return fmt.Errorf("%s runs in no tier; a test file may require only Linux and the build tag full", name)
	}
	if !compiles(name, source, build.Default.GOOS, "full") {
		return nil
	}
	full, noRace := !compiles(name, source, build.Default.GOOS), !compiles(name, source, build.Default.GOOS, "full", "race")
	for _, function := range testNames(file) {
		t.tests = append(t.tests, &test{dir: dir, name: function, full: full, noRace: noRace})
	}
	return nil
}

// compiles reports whether the go command includes a file on a system, given some build tags.
func compiles(name string, source []byte, system string, tags ...string) bool {
	context := build.Default
	context.GOOS, context.BuildTags = system, tags
	context.OpenFile = func(string) (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(string(source))), nil }
	match, err := context.MatchFile(path.Split(name))
	return match && err == nil
}

var testFunction = regexp.MustCompile(`^(Test|Fuzz)($|\P{Ll})`)

func testNames(file *ast.File) (names []string) {
	for _, declaration := range file.Decls {
		f, ok := declaration.(*ast.FuncDecl)
		if ok && f.Recv == nil && f.Name.Name != "TestMain" && testFunction.MatchString(f.Name.Name) {
			names = append(names, f.Name.Name)
		}
	}
	for _, example := range doc.Examples(file) {
		if example.Output != "" || example.EmptyOutput {
			names = append(names, "Example"+example.Name)
		}
	}
	return names
}

// dependencies returns the packages and all that they import, directly or not.
func (t *tree) dependencies(dirs ...string) map[string]bool {
	found := map[string]bool{}
	for queue := slices.Clone(dirs); len(queue) > 0; queue = queue[1:] {
		if p := t.packages[queue[0]]; p != nil && !found[queue[0]] {
			found[queue[0]] = true
			queue = append(queue, p.imports...)
		}
	}
	return found
}

// testDependencies returns the packages that are compiled for the tests of dirs.
func (t *tree) testDependencies(dirs []string) map[string]bool {
	roots := slices.Clone(dirs)
	for _, dir := range dirs {
		roots = append(roots, t.packages[dir].testImports...)
	}
	return t.dependencies(roots...)
}

// within reports whether a path is prefix or lies below it.
func within(name, prefix string) bool { return name == prefix || strings.HasPrefix(name, prefix+"/") }

// requireRoot returns an error unless files is the root of the repository.
func requireRoot(files fs.FS) error {
	text, err := fs.ReadFile(files, "go.mod")
	if err != nil || !strings.HasPrefix(string(text), "module "+module+"\n") {
		return errors.New("run this command in the root of the repository")
	}
	return nil
}
