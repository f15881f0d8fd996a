package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// legal matches the names of files that a licence wants to be passed on.
var legal = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|patents|copyright)`)

// licences gathers what the modules in a program, and Go itself, want to be passed on with it.
func (r *release) licences(to string) error {
	cmd := exec.Command("go", "list", "-deps", "-f", "{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}}\t{{.Dir}}{{end}}{{end}}",
		"./cmd/trine")
	cmd.Dir, cmd.Stderr = r.source, os.Stderr
	list, err := cmd.Output()
	if err != nil {
		return err
	}
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return err
	}
	var all bytes.Buffer
	seen := map[string]bool{}
	for _, line := range append(strings.Split(string(list), "\n"), "Go\t"+strings.TrimSpace(string(root))) {
		module, dir, ok := strings.Cut(line, "\t")
		if !ok || seen[module] {
			continue
		}
		seen[module] = true
		if err := appendLegal(&all, module, dir); err != nil {
			return err
		}
	}
	// What the web console has of others is no module of Go's.
	if err := appendLegal(&all, "lit-html", filepath.Join(r.source, "internal/admin/console/static/lit")); err != nil {
		return err
	}
	return os.WriteFile(to, all.Bytes(), 0o644)
}

func appendLegal(all *bytes.Buffer, module, dir string) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	found := false
	for _, f := range files {
		if f.IsDir() || !legal.MatchString(f.Name()) {
			continue
		}
		b, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			return err
		}
		found = true
		fmt.Fprintf(all, "==== %s: %s\n\n%s\n\n", module, f.Name(), bytes.TrimSpace(b))
	}
	if !found {
		return errors.New(module + " has no license file; add its terms manually")
	}
	return nil
}
