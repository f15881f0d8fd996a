package atomicfile

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyCommittedContentsAreVisible(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "file")
	expect := func(text string, mode os.FileMode, files int) {
		t.Helper()
		got, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		info, _ := os.Stat(name)
		entries, _ := os.ReadDir(dir)
		if string(got) != text || info.Mode() != mode || len(entries) != files {
			t.Errorf("got %q with mode %v and %d files, want %q, %v and %d", got, info.Mode(), len(entries), text, mode, files)
		}
	}
	if err := Write(name, []byte("first"), 0o755); err != nil {
		t.Fatal(err)
	}
	stage := func() *os.File {
		f, err := Stage(name, []byte("second"), 0o644)
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	Discard(stage())
	if Commit(stage(), filepath.Join(dir, "missing", "file")) == nil {
		t.Error("committed to a missing directory")
	}
	expect("first", 0o755, 1)
	stage().Close() // as after a crash
	expect("first", 0o755, 2)
	if err := Write(name, []byte("third"), 0o600); err != nil {
		t.Fatal(err)
	}
	expect("third", 0o600, 1)
}
