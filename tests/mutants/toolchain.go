package main

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// goCommand runs the go command in a directory, and returns its standard output.
func goCommand(dir string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command("go", args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w\n%s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return string(out), nil
}

func writeFile(path, text string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, []byte(text), 0o644)
}

// packagesOf returns the sorted directories of some files, as arguments for the go command.
func packagesOf(paths []string) []string {
	var dirs []string
	for _, path := range paths {
		dirs = append(dirs, "./"+filepath.Dir(path))
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// typeCheck parses the packages of some files, and returns the types of their expressions.
func (t *tree) typeCheck(paths []string) (*types.Info, error) {
	const format = `{{.ImportPath}} {{.Export}}{{if not .DepOnly}} {{join .GoFiles " "}}{{end}}`
	listing, err := goCommand(t.root, append([]string{"list", "-export", "-deps", "-f", format}, packagesOf(paths)...)...)
	if err != nil {
		return nil, err
	}
	exports := map[string]string{}
	config := types.Config{Importer: importer.ForCompiler(t.set, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})}
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}}
	for line := range strings.Lines(listing) { // dependencies come first
		fields := strings.Split(strings.TrimSuffix(line, "\n"), " ")
		exports[fields[0]] = fields[1]
		dir := strings.TrimPrefix(fields[0], "trine/")
		var files []*ast.File
		for _, name := range fields[2:] {
			f, err := t.file(filepath.Join(dir, name))
			if err != nil {
				return nil, err
			}
			files = append(files, f.syntax)
		}
		if t.packages[dir], err = config.Check(fields[0], t.set, files, info); err != nil {
			return nil, err
		}
	}
	return info, nil
}
