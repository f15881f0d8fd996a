package main

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// snapshot is the content of the tracked files. It computes the keys under which results are stored.
type snapshot struct {
	tree  *tree
	files []sourceFile
}

type sourceFile struct {
	name     string
	owner    string // the nearest package that contains it, if any
	forTests bool   // whether only the tests of that package use it
	hash     [sha256.Size]byte
}

func newSnapshot(t *tree, names []string) (*snapshot, error) {
	s := &snapshot{tree: t}
	for _, name := range slices.Sorted(slices.Values(names)) {
		content, err := fs.ReadFile(t.files, name)
		if err != nil {
			return nil, err
		}
		f := sourceFile{name: name, owner: path.Dir(name), hash: sha256.Sum256(content)}
		for f.owner != "." && t.packages[f.owner] == nil {
			f.owner = path.Dir(f.owner)
		}
		f.forTests = strings.HasSuffix(name, "_test.go") || strings.Contains(name, "/testdata/")
		s.files = append(s.files, f)
	}
	return s, nil
}

// hash returns a digest of a description and of the files that are wanted.
func (s *snapshot) hash(description string, wanted func(sourceFile) bool) string {
	h := sha256.New()
	fmt.Fprintf(h, "%q\n", description)
	for _, f := range s.files {
		if wanted(f) {
			fmt.Fprintf(h, "%q %x\n", f.name, f.hash)
		}
	}
	return fmt.Sprintf("%x", h.Sum(nil)[:16])
}

// treeKey changes with any file. It is the key of CI, which also checks the manual and the style of all sources.
func (s *snapshot) treeKey() string { return s.hash("", func(sourceFile) bool { return true }) }

// productKey changes with the sources of cmd/trine, including its embedded files and the versions of its libraries.
func (s *snapshot) productKey() string {
	product := s.tree.dependencies("cmd/trine")
	return s.hash("", func(f sourceFile) bool {
		return product[f.owner] && !f.forTests || f.name == "go.mod" || f.name == "go.sum"
	})
}

// partKey changes with the product, the part's steps, the packages of its tests, what they import, and what it reads.
func (s *snapshot) partKey(p *part, plan plan) string {
	description := s.productKey()
	var tested []string
	for i := range p.steps {
		chosen := plan[&p.steps[i]]
		description += fmt.Sprintf("\n%+v %v", p.steps[i], chosen)
		tested = append(tested, directories(chosen)...)
	}
	compiled, paths := s.tree.testDependencies(tested), p.readPaths()
	return s.hash(description, func(f sourceFile) bool {
		return compiled[f.owner] && !f.forTests || slices.Contains(tested, f.owner) || f.within(paths)
	})
}

// subjectKey changes with the subject of a rotating part, but not with the tests in it.
func (s *snapshot) subjectKey(p *part) string {
	paths := strings.Fields(p.subject)
	return s.hash("", func(f sourceFile) bool { return f.within(paths) && !f.forTests })
}

func (f sourceFile) within(paths []string) bool {
	return slices.ContainsFunc(paths, func(prefix string) bool { return within(f.name, prefix) })
}

func (p *part) readPaths() []string {
	paths := strings.Fields(p.reads)
	for _, s := range p.steps {
		paths = append(paths, strings.Fields(s.reads)...)
	}
	return paths
}
