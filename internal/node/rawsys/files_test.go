package rawsys

import (
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"trine/internal/journal/vfs"
)

func newFile(t *testing.T, done func() int64) (vfs.File, *placeholder) {
	fs := &files{FS: vfs.OSFS(), done: done, placeholder: &placeholder{}}
	f, err := fs.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f, fs.placeholder
}

func TestLargeWritesAndFlushesOfABusyNodeAreHeavy(t *testing.T) {
	var done, step int64
	f, p := newFile(t, func() int64 { done += step; return done })
	f.WriteAt(make([]byte, smallWrite), 0)
	step = littleElse
	f.Sync()
	if light, heavy := p.light.Load(), p.heavy.Load(); light != 2 || heavy != 0 {
		t.Errorf("%d light and %d heavy calls, want 2 and 0", light, heavy)
	}
	f.WriteAt(make([]byte, smallWrite+1), 0)
	step++
	f.Sync()
	if light, heavy := p.light.Load(), p.heavy.Load(); light != 2 || heavy != 2 {
		t.Errorf("%d light and %d heavy calls, want 2 and 2", light, heavy)
	}
	if p.light.Store(lightCallsMin); !p.paysOff() {
		t.Error("a few heavy calls stop the placeholder")
	}
	p.light.Store(lightCallsMin)
	if p.heavy.Store(lightCallsMin / 2); p.paysOff() {
		t.Error("many heavy calls do not stop the placeholder")
	}
}

func TestPlaceholderAllowsCollectionsAndEndsWithTheWrites(t *testing.T) {
	if !rawCalls {
		t.Skip("this build makes no raw system calls")
	}
	f, p := newFile(t, func() int64 { return 0 })
	processors, deadline := runtime.GOMAXPROCS(0), time.Now().Add(30*time.Second)
	for !p.holding.Load() {
		if f.WriteAt([]byte{1}, 0); time.Now().After(deadline) {
			t.Fatal("the placeholder did not start")
		}
	}
	runtime.GC()
	for p.watching.Load() {
		if time.Sleep(nap); time.Now().After(deadline) {
			t.Fatal("the placeholder did not end")
		}
	}
	if got := runtime.GOMAXPROCS(0); got != processors {
		t.Errorf("GOMAXPROCS = %d afterwards, want %d", got, processors)
	}
}

// slowFile is a file whose reads wait for a disk.
type slowFile struct{ vfs.File }

func (slowFile) ReadAt(b []byte, _ int64) (int, error) {
	time.Sleep(2 * quickRead)
	return len(b), nil
}

func TestOnlyQuickReadsAreLight(t *testing.T) {
	f, p := newFile(t, func() int64 { return 0 })
	slow := &file{slowFile{f}, f.(*file).fs}
	slow.ReadAt(make([]byte, 1), 0)
	if light, heavy := p.light.Load(), p.heavy.Load(); light != 0 || heavy != 1 {
		t.Errorf("%d light and %d heavy calls after a slow read, want 0 and 1", light, heavy)
	}
	for deadline := time.Now().Add(30 * time.Second); p.light.Load() == 0; {
		if f.ReadAt(make([]byte, 1), 0); time.Now().After(deadline) {
			t.Fatal("no read counted as light")
		}
	}
}
