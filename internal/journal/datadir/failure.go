package datadir

import (
	"cmp"
	"errors"
	"io/fs"
	"sync"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

// Fail disables all further changes, and returns the error that describes the first failure.
func (d *Dir) Fail(err error) error {
	e := &core.Error{Op: "write journal", Name: d.Path, Kind: core.Unknown,
		Detail: "writes are disabled until the node restarts", Err: err}
	first := d.failed.CompareAndSwap(nil, e)
	if first {
		d.onStop()
	}
	if flush := (*vfs.FlushError)(nil); errors.As(err, &flush) {
		d.markFailedFlush(flush.Name) // several flushes can fail at once
	}
	if first && d.onFailure != nil {
		d.onFailure(e)
	}
	return d.failed.Load()
}

// Failure returns the result of Fail, or nil if that was not called.
func (d *Dir) Failure() error {
	if e := d.failed.Load(); e != nil {
		return e
	}
	return nil
}

// Writable returns an error if the directory is closed or has failed.
func (d *Dir) Writable() error {
	if d.closed.Load() {
		return ErrClosed
	}
	return d.Failure()
}

// OnStop sets the function that runs when the directory fails or is marked as closed. Call it before concurrent use.
func (d *Dir) OnStop(fn func()) { d.onStop = fn }

// MarkClosed makes Writable return ErrClosed. The caller can still record the clean shutdown.
func (d *Dir) MarkClosed() {
	d.closed.Store(true)
	d.onStop()
}

// checkChange returns err, and fails the directory unless the cause is a full disk or a missing file.
func (d *Dir) checkChange(err error) error {
	if err != nil && !vfs.Full(err) && !errors.Is(err, fs.ErrNotExist) {
		d.Fail(err)
	}
	return err
}

// checkFlush fails the directory after any error of a flush.
func (d *Dir) checkFlush(name string, err error) error {
	if err == nil {
		return nil
	}
	err = &vfs.FlushError{Name: name, Err: err}
	d.Fail(err)
	return err
}

// Create implements vfs.FS.
func (d *Dir) Create(name string) (vfs.File, error) {
	if err := d.Failure(); err != nil {
		return nil, err
	}
	f, err := d.FS.Create(name)
	if d.checkChange(err) != nil {
		return nil, err
	}
	return d.guard(f, name), nil
}

// Open implements vfs.FS.
func (d *Dir) Open(name string) (vfs.File, error) {
	f, err := d.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return d.guard(f, name), nil
}

// Rename implements vfs.FS.
func (d *Dir) Rename(from, to string) error {
	if err := d.Failure(); err != nil {
		return err
	}
	return d.checkChange(d.FS.Rename(from, to))
}

// Remove implements vfs.FS.
func (d *Dir) Remove(name string) error {
	if err := d.Failure(); err != nil {
		return err
	}
	return d.checkChange(d.FS.Remove(name))
}

// SyncDir implements vfs.FS.
func (d *Dir) SyncDir(dir string) error {
	if err := d.Failure(); err != nil {
		return err
	}
	return d.checkFlush(dir, d.FS.SyncDir(dir))
}

type guardedFile struct {
	vfs.File
	fs   *Dir
	name string

	mu       sync.Mutex
	flushing int       // flushes whose result is not known yet
	idle     sync.Cond // signaled when flushing reaches 0
}

func (f *guardedFile) WriteAt(b []byte, pos int64) (int, error) {
	if err := f.fs.Failure(); err != nil {
		return 0, err
	}
	n, err := f.File.WriteAt(b, pos)
	return n, f.fs.checkChange(err)
}

func (f *guardedFile) Erase(pos, n int64) error {
	if err := f.fs.Failure(); err != nil {
		return err
	}
	return f.fs.checkChange(f.File.Erase(pos, n))
}

func (f *guardedFile) Truncate(size int64) error {
	if err := f.fs.Failure(); err != nil {
		return err
	}
	return f.fs.checkChange(f.File.Truncate(size))
}

// Sync succeeds only if all flushes that overlap it do, because Linux reports a failed writeback to only one of them.
func (f *guardedFile) Sync() error { return f.flush(f.File.Sync) }

// WriteBack counts as a flush, because it can receive the error that Sync would report.
func (f *guardedFile) WriteBack(pos, n int64) error {
	return f.flush(func() error { return f.File.WriteBack(pos, n) })
}

func (f *guardedFile) flush(call func() error) error {
	if err := f.fs.Failure(); err != nil {
		return err
	}
	f.mu.Lock()
	f.flushing++
	f.mu.Unlock()
	err := f.fs.checkFlush(f.name, call())

	f.mu.Lock()
	defer f.mu.Unlock()
	f.flushing--
	if f.flushing == 0 {
		f.idle.Broadcast()
	} else if err == nil {
		f.idle.Wait() // no loop: flushes that begin after the signal do not matter
	}
	return cmp.Or(err, f.fs.Failure())
}

func (d *Dir) guard(file vfs.File, name string) *guardedFile {
	f := &guardedFile{File: file, fs: d, name: name}
	f.idle.L = &f.mu
	return f
}

// SuspendFlushes treats the running flushes of a file of a Dir as not yet begun, until resume is called. It is for tests
// that delay one flush while they start another, which would otherwise wait for the first.
func SuspendFlushes(file vfs.File) (resume func()) {
	f := file.(*guardedFile)
	f.mu.Lock()
	defer f.mu.Unlock()
	suspended := f.flushing
	f.flushing = 0
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.flushing += suspended
	}
}
