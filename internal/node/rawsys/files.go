package rawsys

import (
	"sync/atomic"
	"time"

	"trine/internal/journal/vfs"
)

const (
	// smallWrite is the largest write that typically belongs to a single message.
	smallWrite = 64 << 10
	// littleElse is how many requests and turns of the loop a node may handle during a flush and still
	// count as serving one client at a time.
	littleElse = 4
	// quickRead is the longest time that a read from the page cache typically takes.
	quickRead = time.Millisecond
)

// Files returns the machine's file system. done returns how many requests and turns of its loop the
// node has handled so far, and may be called from any goroutine.
func Files(done func() int64) vfs.FS {
	return &files{FS: vfs.OSFS(), done: done, placeholder: &processPlaceholder}
}

// files tells the placeholder about reads, writes and flushes.
type files struct {
	vfs.FS
	done        func() int64
	placeholder *placeholder
	flushes     atomic.Int32 // in progress
}

func (fs *files) Create(name string) (vfs.File, error) { return fs.wrap(fs.FS.Create(name)) }

func (fs *files) Open(name string) (vfs.File, error) { return fs.wrap(fs.FS.Open(name)) }

func (fs *files) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &file{f, fs}, nil
}

type file struct {
	vfs.File
	fs *files
}

func (f *file) WriteAt(b []byte, at int64) (int, error) {
	f.fs.placeholder.count(len(b) <= smallWrite)
	return f.File.WriteAt(b, at)
}

func (f *file) ReadAt(b []byte, at int64) (int, error) {
	began := time.Now()
	n, err := f.File.ReadAt(b, at)
	f.fs.placeholder.count(time.Since(began) <= quickRead)
	return n, err
}

// Size counts as a quick read, because it is the only file call of a fetch from a mapped file.
func (f *file) Size() (int64, error) {
	f.fs.placeholder.count(true)
	return f.File.Size()
}

func (f *file) Sync() error {
	fs := f.fs
	before, alone := fs.done(), fs.flushes.Add(1) == 1
	err := f.File.Sync()
	fs.flushes.Add(-1)
	fs.placeholder.count(alone && fs.done()-before <= littleElse)
	return err
}
