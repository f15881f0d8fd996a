package diskmon

import (
	"path"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/journal"
	"trine/internal/journal/vfs"
)

// timedFS reports the calls of a running journal to a Monitor.
type timedFS struct {
	vfs.FS
	m *Monitor
}

func (t timedFS) Create(name string) (vfs.File, error) {
	slot := t.m.begin(graceOf(name))
	f, err := t.FS.Create(name)
	t.m.endWrite(slot, err)
	return t.wrap(name, f, err)
}

func (t timedFS) Open(name string) (vfs.File, error) {
	defer t.m.end(t.m.begin(graceOf(name)))
	f, err := t.FS.Open(name)
	return t.wrap(name, f, err)
}

func (t timedFS) wrap(name string, f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &timedFile{file: f, m: t.m, grace: graceOf(name), dirty: t.m.work.open(name), isProbe: path.Base(name) == probeName}, nil
}

// graceOf returns how long a small write or flush of the file may take before it counts as pending.
func graceOf(name string) core.Time {
	if journal.IsLogFile(name) || path.Base(name) == probeName {
		return 0
	}
	return backgroundGrace
}

func (t timedFS) Rename(from, to string) error {
	defer t.m.end(t.m.begin(backgroundGrace))
	return t.FS.Rename(from, to)
}

func (t timedFS) Remove(name string) error {
	defer t.m.end(t.m.begin(backgroundGrace))
	return t.FS.Remove(name)
}

func (t timedFS) SyncDir(dir string) error {
	defer t.m.end(t.m.begin(backgroundGrace))
	defer t.m.work.flushes.Add(1)
	return t.FS.SyncDir(dir)
}

func (t timedFS) FreeBytes(dir string) (int64, error) {
	defer t.m.end(t.m.begin(backgroundGrace))
	free, err := t.FS.FreeBytes(dir)
	if err != nil {
		t.m.setFree(-1)
	} else {
		t.m.setFree(free)
	}
	return free, err
}

// timedFile is an open file of a timedFS.
type timedFile struct {
	file      vfs.File
	m         *Monitor
	grace     core.Time
	isProbe   bool
	dirty     *dirtyFile
	closed    atomic.Bool
	unflushed atomic.Int64 // bytes
	lastWrite atomic.Int64 // its duration, as core.Time
}

// graceFor returns how long writing or flushing so many bytes may take before it counts as pending.
func (f *timedFile) graceFor(bytes int64) core.Time {
	return f.grace + core.Time(max(0, bytes-smallBytes)*1000/bytesPerSecond)*core.Millisecond
}

func (f *timedFile) WriteAt(b []byte, at int64) (int, error) {
	slot := f.m.begin(f.graceFor(int64(len(b))))
	n, err := f.file.WriteAt(b, at)
	f.unflushed.Add(int64(n))
	f.m.work.wrote(f.dirty, int64(n))
	f.lastWrite.Store(int64(f.m.endWrite(slot, err)))
	return n, err
}

func (f *timedFile) Sync() error {
	if !f.isProbe {
		f.m.awaitGate()
	}
	bytes := f.unflushed.Swap(0)
	slot := f.m.begin(f.graceFor(bytes))
	covered := f.dirty.written.Load()
	err := f.file.Sync()
	f.m.work.flushed(f.dirty, covered)
	if f.grace == 0 && bytes <= smallBytes {
		f.m.endSmallFlush(slot, core.Time(f.lastWrite.Swap(0)))
	} else {
		f.m.end(slot)
	}
	return err
}

func (f *timedFile) WriteBack(pos, n int64) error {
	f.m.awaitGate()
	defer f.m.end(f.m.begin(backgroundGrace))
	err := f.file.WriteBack(pos, n)
	if err == nil {
		f.m.work.wroteBack(f.dirty, n)
	}
	return err
}

func (f *timedFile) ReadAt(b []byte, at int64) (int, error) {
	defer f.m.end(f.m.begin(backgroundGrace))
	defer f.m.work.reads.Add(1)
	return f.file.ReadAt(b, at)
}

func (f *timedFile) ReadDirect(b []byte, at int64) error {
	defer f.m.end(f.m.begin(backgroundGrace))
	defer f.m.work.reads.Add(1)
	return f.file.ReadDirect(b, at)
}

func (f *timedFile) Erase(pos, n int64) error {
	defer f.m.end(f.m.begin(backgroundGrace))
	return f.file.Erase(pos, n)
}

func (f *timedFile) Prefetch(pos, n int64) {
	defer f.m.end(f.m.begin(backgroundGrace))
	f.file.Prefetch(pos, n)
}

func (f *timedFile) Truncate(size int64) error {
	defer f.m.end(f.m.begin(f.grace))
	return f.file.Truncate(size)
}

func (f *timedFile) Size() (int64, error) {
	defer f.m.end(f.m.begin(backgroundGrace))
	return f.file.Size()
}

func (f *timedFile) Check() error {
	defer f.m.end(f.m.begin(backgroundGrace))
	return f.file.Check()
}

func (f *timedFile) Map(pos, size int64) (vfs.Mapping, error) { return f.file.Map(pos, size) }

func (f *timedFile) Close() error {
	defer f.m.end(f.m.begin(backgroundGrace))
	if !f.closed.Swap(true) {
		f.m.work.close(f.dirty)
	}
	return f.file.Close()
}
