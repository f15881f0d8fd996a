package journal

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
)

// readCountingFS counts the bytes that are read from its files.
type readCountingFS struct {
	vfs.FS
	bytes int
}

type readCountingFile struct {
	vfs.File
	fs *readCountingFS
}

func (fs *readCountingFS) Create(name string) (vfs.File, error) { return fs.wrap(fs.FS.Create(name)) }

func (fs *readCountingFS) Open(name string) (vfs.File, error) { return fs.wrap(fs.FS.Open(name)) }

func (fs *readCountingFS) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return readCountingFile{f, fs}, nil
}

func (f readCountingFile) ReadAt(b []byte, pos int64) (int, error) {
	f.fs.bytes += len(b)
	return f.File.ReadAt(b, pos)
}

func TestSequentialLoadsReadASegmentOnce(t *testing.T) {
	fs, options := &readCountingFS{FS: vfs.NewMemFS()}, tiny()
	options.SegmentBytes = 8 << 20
	j, _ := open(t, fs, options)
	const records, loadBytes = 2, 100 << 10
	var written []core.Entry
	size := 0
	for i := range 1000 {
		written = append(written, batchEntry(core.Index(i+1), core.Offset(i*records), 1, records, 2000+i))
		size += len(written[i].Data) + format.HeaderBytes
	}
	refused, err := j.WriteLazy([]core.Write{{Stream: 3, Entries: written}})
	must(t, refused, err)

	// load checks a load that must begin with written[first], and returns how many entries it got.
	load := func(first int, l core.Load) int {
		t.Helper()
		l.Stream, l.BytesMax = 3, loadBytes
		es, err := j.Load(l)
		if err != nil || len(es) == 0 {
			t.Fatalf("load of entry %d: %d entries, error %v", first+1, len(es), err)
		}
		for i := range es {
			if !journaltest.SameEntry(&es[i], &written[first+i]) {
				t.Fatalf("load of entry %d: got %s at position %d", first+1, journaltest.EntryText(&es[i]), i)
			}
		}
		return len(es)
	}

	// One consumer reads by offset. The other reads by index, and only once for every four loads of the first.
	fs.bytes = 0
	for fast, slow, round := 0, 0, 0; slow < len(written); round++ {
		if fast < len(written) {
			fast += load(fast, core.Load{From: written[fast].Base})
		}
		if round%4 == 0 {
			slow += load(slow, core.Load{ByIndex: true, Index: written[slow].Index})
		}
	}
	if limit := 2 * size * 105 / 100; fs.bytes > limit {
		t.Errorf("two passes over %d bytes read %d bytes, want at most %d", size, fs.bytes, limit)
	}

	// Loads near a resume point must not use it.
	next := load(0, core.Load{})
	load(next-1, core.Load{From: written[next].Base - 1})
	load(next-1, core.Load{ByIndex: true, Index: written[next].Index - 1})
	load(next, core.Load{From: written[next].Base + 1})
}
