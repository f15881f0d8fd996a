package volume

import (
	"path"
	"sync/atomic"

	"trine/internal/journal/vfs"
)

// Create implements vfs.FS.
func (s *Scheduler) Create(name string) (vfs.File, error) {
	f, err := s.FS.Create(name)
	if err != nil {
		return nil, err
	}
	return s.wrap(name, f), nil
}

// Open implements vfs.FS.
func (s *Scheduler) Open(name string) (vfs.File, error) {
	f, err := s.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return s.wrap(name, f), nil
}

// Rename implements vfs.FS.
func (s *Scheduler) Rename(from, to string) error {
	s.forget(from)
	return s.FS.Rename(from, to)
}

// Remove implements vfs.FS.
func (s *Scheduler) Remove(name string) error {
	s.forget(name)
	return s.FS.Remove(name)
}

func (s *Scheduler) wrap(name string, f vfs.File) vfs.File {
	switch path.Base(path.Dir(name)) {
	case vfs.SegmentDir, vfs.PackDir:
		return &pacedFile{File: f, scheduler: s, name: name}
	case vfs.LogDir:
		return &logFile{File: f, scheduler: s}
	}
	return f
}

// pacedFile is an open segment or pack.
type pacedFile struct {
	vfs.File
	scheduler *Scheduler
	name      string
}

func (f *pacedFile) WriteAt(b []byte, pos int64) (int, error) {
	n, err := f.File.WriteAt(b, pos)
	if n > 0 {
		f.scheduler.wrote(f.name, pos, pos+int64(n))
	}
	return n, err
}

func (f *pacedFile) Sync() error {
	if err := f.scheduler.drain(f.name); err != nil {
		return err
	}
	return f.File.Sync()
}

// WriteBack prepares a flush, so it first writes all pending bytes in their turn.
func (f *pacedFile) WriteBack(pos, n int64) error {
	if err := f.scheduler.drain(f.name); err != nil {
		return err
	}
	return f.File.WriteBack(pos, n)
}

// logFile is an open file of the write-ahead log. The scheduler only learns of its large flushes.
type logFile struct {
	vfs.File
	scheduler *Scheduler
	unflushed atomic.Int64
}

func (f *logFile) WriteAt(b []byte, pos int64) (int, error) {
	f.unflushed.Add(int64(len(b)))
	return f.File.WriteAt(b, pos)
}

func (f *logFile) Sync() error {
	if bytes := f.unflushed.Swap(0); bytes > windowMin {
		return f.scheduler.flushUrgent(bytes, f.File.Sync)
	}
	return f.File.Sync()
}
