package datadir

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"

	"trine/internal/journal/journaltest"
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

func TestOverlappingFlushesShareTheirResult(t *testing.T) {
	for _, want := range []error{nil, syscall.EIO} {
		synctest.Test(t, func(t *testing.T) {
			mem := vfs.NewMemFS()
			base, err := mem.Create("file")
			journaltest.ExpectError(t, "Create", err, "")
			first, results := make(chan error), make(chan error, 2)
			file := New(mem, ".", 0, nil).guard(&hookedFile{base, func() error { return <-first }}, "file")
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
