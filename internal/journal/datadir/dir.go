package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/vfs"
	"trine/internal/journal/volume"
)

// ErrClosed is the result of a write to a closed journal.
var ErrClosed = errors.New("journal is closed")

// Dir is a data directory, and the file system through which the journal accesses it. It is safe for concurrent use.
type Dir struct {
	vfs.FS
	Path    string
	Reserve int64       // bytes of free space that record batches may not use
	ID      core.DiskID // in the headers of all files; set once, when the identity is read

	// Volume schedules the background writes, or is nil. It is also part of FS. See Schedule.
	Volume *volume.Scheduler

	onFailure func(error)
	onStop    func()
	failed    atomic.Pointer[core.Error]
	closed    atomic.Bool
	markers   sync.Map // the names that markFailedFlush has tried to create

	mu       sync.Mutex
	warnings []string
	started  bool // TakeWarnings was called
}

// New returns the directory at a path of base. onFailure, if not nil, receives the first failure and must not block.
func New(base vfs.FS, path string, reserve int64, onFailure func(error)) *Dir {
	return &Dir{FS: base, Path: path, Reserve: reserve, onFailure: onFailure, onStop: func() {}}
}

// Schedule puts a scheduler between the directory and its file system. Call it before any file is opened.
func (d *Dir) Schedule(backlogMax int64) {
	d.Volume = volume.New(d.FS, volume.Config{BacklogMax: backlogMax, Fail: func(err error) { d.Fail(err) }})
	d.FS = d.Volume
}

// Acquire creates the directory and its subdirectories if necessary, and locks it against other processes.
func (d *Dir) Acquire() (io.Closer, error) {
	for _, name := range []string{d.Path, path.Join(d.Path, vfs.LogDir),
		path.Join(d.Path, vfs.PackDir), path.Join(d.Path, vfs.SegmentDir)} {
		if err := d.MkdirAll(name); err != nil {
			return nil, err
		}
	}
	return d.Lock(path.Join(d.Path, vfs.LockName))
}

// FileName returns the path of a segment, pack or kept file.
func (d *Dir) FileName(k format.FileID) string {
	if k.Kind == format.InKept {
		return path.Join(d.Path, vfs.LogDir, fmt.Sprintf("%016x%s", k.Number, format.KeptSuffix))
	}
	if k.Kind == format.InPack {
		return path.Join(d.Path, vfs.PackDir, fmt.Sprintf("%016x.pack", k.Number))
	}
	return path.Join(d.Path, vfs.SegmentDir, fmt.Sprintf("%016x.seg", k.Number))
}

// SyncSegmentDir makes the names of new segments durable.
func (d *Dir) SyncSegmentDir() error { return d.SyncDir(path.Join(d.Path, vfs.SegmentDir)) }

// SyncParent flushes the data directory's entry in its parent. If this user may not read the parent, an administrator
// created the directory, and the flush is skipped. So the call bypasses Dir.SyncDir, which would take the denial for a
// failed flush.
func (d *Dir) SyncParent() error {
	err := d.FS.SyncDir(path.Dir(d.Path))
	if errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return err
}

// FreeAfter returns how much space the disk has left once pending bytes are written.
func (d *Dir) FreeAfter(pending int64) int64 {
	n, err := d.FreeBytes(d.Path)
	if err != nil {
		return math.MaxInt64
	}
	return n - pending
}

// LowSpaceBytes returns the free space at which NearlyFull begins to report true.
func (d *Dir) LowSpaceBytes() int64 { return d.Reserve + d.Reserve/2 }

// NearlyFull reports whether little more than the reserve is free. Optional writes should then be avoided.
func (d *Dir) NearlyFull() bool {
	n, err := d.FreeBytes(d.Path)
	return err == nil && n <= d.LowSpaceBytes()
}

// Warn adds a line to the startup report. It does nothing after TakeWarnings.
func (d *Dir) Warn(text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.started {
		d.warnings = append(d.warnings, text)
	}
}

// WarnCorrupt is like Warn, for corruption that is not attributed to a stream.
func (d *Dir) WarnCorrupt(c *format.CorruptionError) { d.Warn(c.Error()) }

// TakeWarnings completes the startup report, and returns it.
func (d *Dir) TakeWarnings() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.started = true
	return d.warnings
}

// TruncateAndSync truncates a file durably, so that the removed bytes cannot reappear after a crash.
func TruncateAndSync(f vfs.File, end int64) error {
	if err := f.Truncate(end); err != nil {
		return err
	}
	return f.Sync()
}

// ForEach calls do for 0 to n-1, and returns the first error. With fewer than two workers, it starts no goroutine.
func ForEach(n, workers int, do func(int) error) error {
	errs := make([]error, n)
	if workers < 2 {
		for i := range n {
			errs[i] = do(i)
		}
		return cmp.Or(errs...)
	}
	var all sync.WaitGroup
	var next atomic.Int64
	for range min(n, workers) {
		all.Go(func() {
			for i := next.Add(1) - 1; i < int64(n); i = next.Add(1) - 1 {
				errs[i] = do(int(i))
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}
