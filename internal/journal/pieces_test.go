package journal

import (
	"sync"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/reader"
	"trine/internal/journal/vfs"
)

// meterFS knows the most that was ever written to one file between two flushes.
type meterFS struct {
	vfs.FS
	mu   sync.Mutex
	most int
}

type meterFile struct {
	vfs.File
	fs    *meterFS
	since int
}

func (m *meterFS) Create(name string) (vfs.File, error) {
	f, err := m.FS.Create(name)
	return &meterFile{File: f, fs: m}, err
}

func (m *meterFS) Open(name string) (vfs.File, error) {
	f, err := m.FS.Open(name)
	return &meterFile{File: f, fs: m}, err
}

func (f *meterFile) WriteAt(b []byte, at int64) (int, error) {
	f.fs.mu.Lock()
	f.since += len(b)
	f.fs.most = max(f.fs.most, f.since)
	f.fs.mu.Unlock()
	return f.File.WriteAt(b, at)
}

func (f *meterFile) Sync() error {
	f.fs.mu.Lock()
	f.since = 0
	f.fs.mu.Unlock()
	return f.File.Sync()
}

// TestTheCleanerFlushesAPieceAtATime: who waits for a flush of the log waits for what the
// disk is given beside it, too.
func TestTheCleanerFlushesAPieceAtATime(t *testing.T) {
	disk := &meterFS{FS: vfs.NewMemFS()}
	opt := tiny()
	opt.LogBytes, opt.SegmentBytes = 8<<20, 64<<20
	j, _, err := Open(disk, "d", opt)
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()
	for i := core.Index(1); i <= 300; i++ {
		ws := []core.Write{{ID: 1, Stream: 1, Entries: []core.Entry{batchEntry(i, core.Offset(i-1), 1, 1, 100<<10)}}}
		if _, err := j.WriteEach(ws); err != nil {
			t.Fatal(err)
		}
	}
	disk.most = 0
	if err := j.Clean(1, 1<<40); err != nil {
		t.Fatal(err)
	}
	if n := j.Stats().CopiedBytes; n < 8<<20 {
		t.Fatalf("the cleaner copied %d bytes: too few to show anything", n)
	}
	if disk.most > reader.ReadBytesMax+(101<<10) {
		t.Errorf("%d bytes were written to a file before it was flushed", disk.most)
	}
}
