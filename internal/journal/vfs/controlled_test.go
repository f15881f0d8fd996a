package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestControlFileStallsAndSlowsTheDisk(t *testing.T) {
	dir := t.TempDir()
	control := filepath.Join(dir, "fault")
	set := func(content string) {
		t.Helper()
		if err := WriteFile(OSFS(), dir, control, []byte(content)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * controlInterval)
	}
	set("sluggish")
	if _, err := ControlledFS(OSFS(), control); err == nil || !strings.Contains(err.Error(), `invalid disk fault "sluggish"`) {
		t.Fatalf("invalid content: %v", err)
	}
	if _, err := ControlledFS(OSFS(), control+"-missing"); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("missing file: %v", err)
	}
	set("")
	fs, err := ControlledFS(OSFS(), control)
	if err != nil {
		t.Fatal(err)
	}
	f, err := fs.Create(filepath.Join(dir, "data"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	write := func() error { _, err := f.WriteAt([]byte{1}, 0); return err }
	if err := write(); err != nil {
		t.Fatal(err)
	}

	set("50ms")
	start := time.Now()
	if err := f.Sync(); err != nil || time.Since(start) < 50*time.Millisecond {
		t.Fatalf("slow flush took %v: %v", time.Since(start), err)
	}

	set(StalledDisk)
	blocked := []func() error{write, f.Sync, func() error { return fs.SyncDir(dir) }}
	done := make(chan error, len(blocked))
	for _, op := range blocked {
		go func() { done <- op() }()
	}
	if err := ReadFull(f, make([]byte, 1), 0); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-done:
		t.Fatalf("an operation finished on a stalled disk: %v", err)
	case <-time.After(100 * time.Millisecond):
	}
	set("")
	for range blocked {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
}
