package journal

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"

	"trine/internal/journal/vfs"
)

// hookedFile calls hook before its next flush, which fails if hook does.
type hookedFile struct {
	vfs.File
	hook func() error
}

func (f *hookedFile) Sync() error {
	hook := f.hook
	if hook == nil {
		return f.File.Sync()
	}
	f.hook = nil
	return errors.Join(hook(), f.File.Sync())
}

// suspendFlushes treats the segment flushes that a hook is delaying as not yet begun, so that others do not wait for
// them. No other flush may be running during this call.
func suspendFlushes(j *Journal) (resume func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	suspended := map[*guardFile]int{}
	for _, h := range j.files.open {
		if f, ok := h.f.(*guardFile); ok && f.flushing > 0 {
			suspended[f], f.flushing = f.flushing, 0
		}
	}
	return func() {
		for f, n := range suspended {
			f.mu.Lock()
			f.flushing += n
			f.mu.Unlock()
		}
	}
}

func TestOverlappingFlushesShareTheirResult(t *testing.T) {
	for _, want := range []error{nil, syscall.EIO} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t, largeFiles)
			base, err := f.mem.Create("d/file")
			f.ok(err)
			first, results := make(chan error), make(chan error, 2)
			file := f.j.fs.(guardFS).guard(&hookedFile{base, func() error { return <-first }}, "d/file")
			for range 2 {
				go func() { results <- file.Sync() }()
				synctest.Wait()
			}
			first <- want
			for range 2 {
				got := <-results
				if !errors.Is(got, want) {
					t.Errorf("flush returned %v, want %v", got, want)
				}
			}
		})
	}
}
