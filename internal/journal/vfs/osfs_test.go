package vfs

import (
	"os"
	"path/filepath"
	"testing"
)

// TestFilesAreTheirOwnersAlone: new ones, and those that an earlier release let the group read.
func TestFilesAreTheirOwnersAlone(t *testing.T) {
	dir, fs := t.TempDir(), OSFS()
	old := filepath.Join(dir, "old")
	if err := os.WriteFile(old, []byte("x"), 0o640); err != nil {
		t.Fatal(err)
	}
	for name, open := range map[string]func(string) (interface{ Close() error }, error){
		"old":  func(n string) (interface{ Close() error }, error) { return fs.Open(n) },
		"new":  func(n string) (interface{ Close() error }, error) { return fs.Create(n) },
		"lock": func(n string) (interface{ Close() error }, error) { return fs.Lock(n) },
	} {
		f, err := open(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if i, err := os.Stat(filepath.Join(dir, name)); err != nil || i.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v", name, i.Mode(), err)
		}
	}
}
