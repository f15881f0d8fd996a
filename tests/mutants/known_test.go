package main

import (
	"go/types"
	"path/filepath"
	"testing"
)

func projectTree(t *testing.T) *tree {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	return newTree(root)
}

func TestKnownBugsApplyToTheSource(t *testing.T) {
	source := projectTree(t)
	var paths []string
	for _, bug := range knownBugs {
		paths = append(paths, bug.file)
	}
	if _, err := source.typeCheck(paths); err != nil {
		t.Fatal(err)
	}
	for _, bug := range knownBugs {
		m, err := bug.locate(source)
		if err != nil {
			t.Error(err)
		} else if _, err := types.Eval(source.set, source.packages[filepath.Dir(bug.file)], m.node.Pos(), bug.mutated); err != nil {
			t.Errorf("known bug %q does not compile: %v", bug.name, err)
		}
	}
}

func TestAreasNameExistingFiles(t *testing.T) {
	for _, a := range areas {
		if _, err := a.sourceFiles(projectTree(t).root); err != nil {
			t.Error(err)
		}
	}
}
