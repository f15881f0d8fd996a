package journal

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

// meterFS takes 10 ms for each MiB of writeback, and records the most that a segment had in the page cache.
type meterFS struct {
	vfs.FS
	mu    sync.Mutex
	dirty map[string]int64
	most  int64
	err   error // of each writeback
}

type meterFile struct {
	vfs.File
	fs   *meterFS
	name string
}

func (m *meterFS) Create(name string) (vfs.File, error) {
	f, err := m.FS.Create(name)
	return &meterFile{f, m, name}, err
}

func (m *meterFS) Open(name string) (vfs.File, error) {
	f, err := m.FS.Open(name)
	return &meterFile{f, m, name}, err
}

// mostDirty returns the largest number of bytes that a segment has had in the page cache.
func (m *meterFS) mostDirty() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.most
}

func (f *meterFile) add(n int64) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if strings.HasSuffix(f.name, ".seg") {
		f.fs.dirty[f.name] = max(f.fs.dirty[f.name]+n, 0)
		f.fs.most = max(f.fs.most, f.fs.dirty[f.name])
	}
}

func (f *meterFile) WriteAt(b []byte, at int64) (int, error) {
	f.add(int64(len(b)))
	return f.File.WriteAt(b, at)
}

func (f *meterFile) WriteBack(_, n int64) error {
	time.Sleep(time.Duration(n) * 10 * time.Millisecond >> 20)
	f.add(-n)
	return f.fs.err
}

func (f *meterFile) Sync() error {
	f.add(-1 << 40)
	return f.File.Sync()
}

// withWriteback runs a test in virtual time, on a journal whose backlog of unsynced writes is limited to 4 MiB.
func withWriteback(t *testing.T, segmentBytes int64, test func(*testing.T, *Journal, *meterFS)) {
	synctest.Test(t, func(t *testing.T) {
		disk, opt := &meterFS{FS: vfs.NewMemFS(), dirty: map[string]int64{}}, tiny()
		opt.LogBytes, opt.SegmentBytes, opt.Writeback, opt.MemoryBytes = 8<<20, segmentBytes, true, backlogShare*4<<20
		j, _, err := Open(disk, "d", opt)
		if err != nil {
			t.Fatal(err)
		}
		defer j.Close()
		test(t, j, disk)
	})
}

// appendEntries writes the entries from first to last, each with 100 KiB.
func appendEntries(t *testing.T, write func([]core.Write) ([]Refusal, error), w core.Write, first, last core.Index) {
	t.Helper()
	for i := first; i <= last; i++ {
		w.Entries = []core.Entry{batchEntry(i, core.Offset(i-1), 1, 1, 100<<10)}
		if rejected, err := write([]core.Write{w}); err != nil || len(rejected) > 0 {
			t.Fatal(rejected, err)
		}
	}
}

func TestCleanerAndCatchUpWriteAtThePaceOfTheDisk(t *testing.T) {
	withWriteback(t, 64<<20, func(t *testing.T, j *Journal, disk *meterFS) {
		appendEntries(t, j.WriteEach, core.Write{Stream: 1}, 1, 300)
		if err := j.Clean(1, 1<<40); err != nil || j.Stats().CopiedBytes < 7<<20 {
			t.Fatalf("the cleaner copied only %d bytes: %v", j.Stats().CopiedBytes, err)
		}
		appendEntries(t, j.WriteFill, core.Write{Stream: 2, Fill: true, Aside: true}, 1, 100)
		if most := disk.mostDirty(); most > 5<<20 {
			t.Errorf("a segment had %d bytes in the page cache", most)
		}
	})
}

func TestOnlyTheStreamThatOutrunsTheDiskIsSlow(t *testing.T) {
	withWriteback(t, 64<<20, func(t *testing.T, j *Journal, disk *meterFS) {
		appendEntries(t, j.WriteLazy, core.Write{Stream: 1}, 1, 60)
		appendEntries(t, j.WriteLazy, core.Write{Stream: 2}, 1, 2)
		entries := make([]core.Entry, 1)
		ws := []core.Write{{Stream: 1}, {Stream: 1, Entries: entries}, {Stream: 2, Entries: entries}, {Stream: 3, Entries: entries}}
		expect(t, "slow streams", j.SlowStreams(ws), []core.StreamID{1})
		appendEntries(t, j.NewLazyWriter().WriteSlow, core.Write{Stream: 1}, 61, 300)
		if most := disk.mostDirty(); most > 7<<20 {
			t.Errorf("a segment had %d bytes in the page cache", most)
		}
		time.Sleep(time.Second)
		expect(t, "slow streams after a pause", len(j.SlowStreams(ws)), 0)
	})
}

func TestEvenlyLoadedStreamsFillTheirSegmentsAtDifferentTimes(t *testing.T) {
	withWriteback(t, 4<<20, func(t *testing.T, j *Journal, _ *meterFS) {
		var fullAt []core.Index
		for id := core.StreamID(1); id <= 5; id++ {
			next := core.Index(1)
			for ; len(j.SlowStreams([]core.Write{{Stream: id, Entries: make([]core.Entry, 1)}})) == 0; next++ {
				appendEntries(t, j.WriteLazy, core.Write{Stream: id}, next, next)
				time.Sleep(10 * time.Millisecond)
			}
			fullAt = append(fullAt, next-1)
		}
		slices.Sort(fullAt)
		if fullAt[0] < 36 || fullAt[4] > 41 || len(slices.Compact(slices.Clone(fullAt))) < 4 {
			t.Errorf("segments of 4 MiB were full after %v entries of 100 KiB", fullAt)
		}
	})
}

func TestFailedWritebackStopsTheJournalLikeAFailedFlush(t *testing.T) {
	withWriteback(t, 64<<20, func(t *testing.T, j *Journal, disk *meterFS) {
		disk.err = syscall.EIO
		appendEntries(t, j.WriteLazy, core.Write{Stream: 1}, 1, 3)
		time.Sleep(time.Second)
		_, err := j.WriteEach([]core.Write{{Stream: 2, State: &core.HardState{Epoch: 1}}})
		names, _ := disk.List("d")
		if !errors.Is(err, syscall.EIO) || !slices.Contains(names, "flush-failed") {
			t.Errorf("got %v, with the files %v", err, names)
		}
	})
}
