package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

// guardFS stands between a journal and its disk. The first flush that fails, whatever the
// reason, and the first other change that fails for more than want of room, end the journal
// there and then, whoever asked for it and whatever is done with the error. From then on
// no data on the disk is changed: a second flush may succeed though what the first was to
// flush is lost, and what is about to be removed may be all that is left.
type guardFS struct {
	vfs.FS
	j *Journal
}

// end gives the reason why the disk must not be changed any more, or nil.
func (g guardFS) end() error {
	if e := g.j.failed.Load(); e != nil {
		return e
	}
	return nil
}

// changed judges the outcome of a change.
func (g guardFS) changed(err error) error {
	if err != nil && !vfs.Full(err) && !errors.Is(err, fs.ErrNotExist) {
		g.j.fail(err)
	}
	return err
}

// flushed judges the outcome of a flush.
func (g guardFS) flushed(name string, err error) error {
	if err == nil {
		return nil
	}
	err = &vfs.FlushError{Name: name, Err: err}
	g.j.fail(err)
	return err
}

// Create is FS's.
func (g guardFS) Create(name string) (vfs.File, error) {
	if err := g.end(); err != nil {
		return nil, err
	}
	f, err := g.FS.Create(name)
	if g.changed(err) != nil {
		return nil, err
	}
	return g.guard(f, name), nil
}

// Open is FS's.
func (g guardFS) Open(name string) (vfs.File, error) {
	f, err := g.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return g.guard(f, name), nil
}

// Rename is FS's.
func (g guardFS) Rename(from, to string) error {
	if err := g.end(); err != nil {
		return err
	}
	return g.changed(g.FS.Rename(from, to))
}

// Remove is FS's.
func (g guardFS) Remove(name string) error {
	if err := g.end(); err != nil {
		return err
	}
	return g.changed(g.FS.Remove(name))
}

// SyncDir is FS's.
func (g guardFS) SyncDir(dir string) error {
	if err := g.end(); err != nil {
		return err
	}
	return g.flushed(dir, g.FS.SyncDir(dir))
}

type guardFile struct {
	vfs.File
	fs   guardFS
	name string

	mu       sync.Mutex
	flushing int       // flushes whose result is not known yet
	idle     sync.Cond // signaled when flushing reaches 0
}

func (g guardFS) guard(file vfs.File, name string) *guardFile {
	f := &guardFile{File: file, fs: g, name: name}
	f.idle.L = &f.mu
	return f
}

func (f *guardFile) WriteAt(b []byte, pos int64) (int, error) {
	if err := f.fs.end(); err != nil {
		return 0, err
	}
	n, err := f.File.WriteAt(b, pos)
	return n, f.fs.changed(err)
}

func (f *guardFile) Truncate(size int64) error {
	if err := f.fs.end(); err != nil {
		return err
	}
	return f.fs.changed(f.File.Truncate(size))
}

// Sync succeeds only if all flushes that overlap it do, because Linux reports a failed writeback to only one of them.
func (f *guardFile) Sync() error {
	if err := f.fs.end(); err != nil {
		return err
	}
	f.mu.Lock()
	f.flushing++
	f.mu.Unlock()
	err := f.fs.flushed(f.name, f.File.Sync())

	f.mu.Lock()
	defer f.mu.Unlock()
	f.flushing--
	if f.flushing == 0 {
		f.idle.Broadcast()
	} else if err == nil {
		f.idle.Wait() // no loop: flushes that begin after the signal do not matter
	}
	return cmp.Or(err, f.fs.end())
}

// fail makes the journal refuse all writes from now on: after a failed flush nobody
// knows what is on the disk.
func (j *Journal) fail(err error) error {
	e := &core.Error{Op: "write journal", Name: j.dir, Kind: core.Unknown,
		Detail: "writes are disabled until the node restarts", Err: err}
	if !j.failed.CompareAndSwap(nil, e) {
		return j.failed.Load()
	}
	j.mu.Lock() // whoever looked before and is about to wait has begun to wait by now
	j.turn.Broadcast()
	j.mu.Unlock()
	if flush := (*vfs.FlushError)(nil); errors.As(err, &flush) {
		j.markFailedFlush()
	}
	if j.opt.Failed != nil {
		j.opt.Failed(e)
	}
	return e
}

// attend ends the journal where files that it writes to were removed, moved or replaced: what
// is written to them then, nobody finds again.
func (j *Journal) attend() error {
	j.mu.Lock()
	var hs []*handle
	for _, gen := range slices.Sorted(maps.Keys(j.logs)) {
		if !j.logs[gen].retired {
			hs = append(hs, j.pin(inLog, gen))
		}
	}
	for _, s := range j.waiting {
		if p := s.open(false); p != nil && j.files.open[fileKey{inSegment, p.file}] != nil {
			hs = append(hs, j.pin(inSegment, p.file)) // others are opened by name when next used
		}
	}
	j.mu.Unlock()
	defer func() { j.release(hs) }()
	for _, h := range hs {
		h.mu.Lock()
		f := h.f
		h.mu.Unlock()
		if f == nil {
			continue
		}
		if err := f.Check(); err != nil {
			return j.fail(fmt.Errorf("writes to %q are not being persisted: %w", h.name, err))
		}
	}
	return nil
}
