package journal

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/reader"
	"trine/internal/journal/vfs"
)

// mappedFixture is a journal with one stream in one segment, whose batches have two records each.
type mappedFixture struct {
	*testing.T
	j       *Journal
	batches []core.Entry
	segment string
	now     core.Stamp
}

const mappedStream = 3

func newMappedFixture(t *testing.T, fs vfs.FS, batches, size int) *mappedFixture {
	t.Helper()
	dir := t.TempDir()
	j, _, err := Open(fs, dir, Options{NewDiskID: tiny().NewDiskID, ReserveBytes: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(j.closeFiles)
	f := &mappedFixture{T: t, j: j, now: 10_000_000}
	var es []core.Entry
	for i := range batches {
		base := core.Offset(2 * i)
		if i%7 == 6 {
			es = append(es, journaltest.LedgerEntry(core.Index(len(es)+1), base, 1, 20))
		}
		es = append(es, batchEntry(core.Index(len(es)+1), base, 1, 2, size+i))
		f.batches = append(f.batches, es[len(es)-1])
	}
	f.write(core.Write{Entries: es})
	f.segment = j.dir.FileName(format.FileID{Kind: format.InSegment, Number: j.index.GetLocked(mappedStream).Parts[0].File})
	f.clean(0)
	return f
}

func (f *mappedFixture) write(w core.Write) {
	f.Helper()
	w.Stream = mappedStream
	refused, err := f.j.WriteLazy([]core.Write{w})
	must(f, refused, err)
}

func (f *mappedFixture) clean(elapsedMs core.Stamp) {
	f.Helper()
	f.now += elapsedMs
	if err := f.j.Clean(f.now, 0); err != nil {
		f.Fatal(err)
	}
}

func (f *mappedFixture) load(from core.Offset, bytesMax int) ([]core.Entry, *core.Lent, error) {
	l := &core.Lent{}
	es, err := f.j.Load(core.Load{Stream: mappedStream, From: from, BytesMax: bytesMax, Lent: l, Map: true})
	return es, l, err
}

// loadTwice returns the result of a second load of the stream's start, which must be mapped.
func (f *mappedFixture) loadTwice() (batches [][]byte, l *core.Lent) {
	f.Helper()
	_, l, _ = f.load(0, 1<<20)
	l.Free()
	es, l, err := f.load(0, 1<<20)
	if err != nil || l.Mapped == nil {
		f.Fatalf("the second load is not mapped (error %v)", err)
	}
	for i := range es {
		batches = append(batches, es[i].Data)
	}
	return batches, l
}

func (f *mappedFixture) mappings() int {
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		f.Fatal(err)
	}
	return strings.Count(string(maps), filepath.Base(filepath.Dir(filepath.Dir(filepath.Dir(f.segment)))))
}

// readBySystemCall copies b as a socket would.
func readBySystemCall(t *testing.T, b []byte) ([]byte, error) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	n, err := syscall.Write(int(w.Fd()), b)
	if err != nil {
		return nil, err
	}
	got := make([]byte, n)
	_, err = r.Read(got)
	return got, err
}

func TestOnlyVerifiedBatchesAreMapped(t *testing.T) {
	f := newMappedFixture(t, vfs.OSFS(), 60, 8<<10)
	check := func(first, bytesMax int, wantMapped bool) (n int) {
		t.Helper()
		es, l, err := f.load(f.batches[first].Base+1, bytesMax)
		defer l.Free()
		if err != nil || len(es) == 0 || (l.Mapped != nil) != wantMapped {
			t.Fatalf("load of batch %d: %d entries, mapped: %v, error %v", first, len(es), l.Mapped != nil, err)
		}
		size := 0
		for i := range es {
			want := &f.batches[first+i]
			if header := l.MappedHeader(es[i].Data); !journaltest.SameEntry(&es[i], want) ||
				wantMapped && !bytes.Equal(header, want.Data[:format.BatchHeaderBytes]) {
				t.Fatalf("load of batch %d: got %s at position %d", first, journaltest.EntryText(&es[i]), i)
			}
			size += len(want.Data)
		}
		if size > bytesMax || l.MappedHeader(f.batches[0].Data) != nil {
			t.Fatalf("load of batch %d: %d of at most %d bytes, or ordinary memory counts as mapped", first, size, bytesMax)
		}
		return len(es)
	}
	check(40, 1<<20, false)
	n := check(0, 100<<10, false)
	if got := check(0, 1<<20, true); got < n || got > n+1 {
		t.Errorf("%d batches are mapped after %d were read", got, n)
	}
	check(0, reader.MappedBytesMin/2, false)
	check(20, 100<<10, false)
	check(n, 1<<20, false)
	if got := check(3, 1<<20, true); got != 57 {
		t.Errorf("%d batches are mapped after the gaps were read, want 57", got)
	}
	check(5, 200<<10, true)

	l := &core.Lent{}
	if _, err := f.j.Load(core.Load{Stream: mappedStream, BytesMax: 1 << 20, Lent: l}); err != nil || l.Mapped != nil {
		t.Errorf("a load without Map is mapped, or fails: %v", err)
	}
	_, err := f.j.Load(core.Load{Stream: mappedStream, BytesMax: 1 << 20, FirstMax: 100, Lent: l, Map: true})
	if l.Mapped != nil {
		t.Errorf("a batch above FirstMax is mapped (error %v)", err)
	}

	// The segment still contains the batches that a new leader has replaced.
	replaced := batchEntry(f.batches[30].Index, f.batches[30].Base, 2, 2, 8<<10)
	f.write(core.Write{Cut: replaced.Index, Entries: []core.Entry{replaced}})
	f.batches = append(f.batches[:30], replaced)
	check(0, 1<<20, true)
	check(30, 1<<20, false)

	f.clean(reader.VerifiedMs)
	check(0, 1<<20, false)
}

func TestSmallBatchesAndOtherFileSystemsAreCopied(t *testing.T) {
	for name, f := range map[string]*mappedFixture{
		"small batches": newMappedFixture(t, vfs.OSFS(), 200, 1000),
		"MemFS":         newMappedFixture(t, vfs.NewMemFS(), 20, 8<<10),
		"FaultFS":       newMappedFixture(t, vfs.NewFaultFS(vfs.OSFS()), 20, 8<<10),
	} {
		for range 2 {
			if es, l, err := f.load(0, 1<<20); err != nil || len(es) != len(f.batches) || l.Mapped != nil {
				t.Errorf("%s: %d entries, mapped: %v, error %v", name, len(es), l.Mapped != nil, err)
			}
		}
	}
}

func TestTruncatedSegmentFailsMappedBatches(t *testing.T) {
	for _, lost := range []int64{1, 20 << 10} { // part of the last page, and whole pages
		for _, inFlight := range []bool{true, false} {
			f := newMappedFixture(t, vfs.OSFS(), 20, 8<<10)
			batches, l := f.loadTwice()
			if err := os.Truncate(f.segment, f.j.index.GetLocked(mappedStream).Parts[0].End-lost); err != nil {
				t.Fatal(err)
			}
			if !inFlight {
				if _, l, _ = f.load(0, 1<<20); lost > 1 && l.Mapped != nil {
					t.Errorf("pages that are not in the page cache are mapped")
				}
			}
			if l.Mapped != nil && l.Mapped.Detach(nil) == nil {
				t.Errorf("the loss of %d bytes is not noticed", lost)
			}
			es, l, _ := f.load(0, 1<<20)
			if l.Mapped != nil || len(es) >= len(batches) {
				t.Fatalf("after the loss of %d bytes, a load returns %d batches, mapped: %v", lost, len(es), l.Mapped != nil)
			}
			if _, _, err := f.load(es[len(es)-1].Next(), 1<<20); err == nil || !strings.Contains(err.Error(), f.segment) {
				t.Errorf("the loss of %d bytes is reported as %v", lost, err)
			}
		}
	}
}

func TestMappedBatchesOutliveTheirWindowAndTheirName(t *testing.T) {
	f := newMappedFixture(t, vfs.OSFS(), 20, 8<<10)
	batches, l := f.loadTwice()
	for range reader.WindowSweeps {
		if n := f.mappings(); n != 1 {
			t.Fatalf("%d mappings before the last sweep, want 1", n)
		}
		f.clean(reader.WindowSweepMs)
	}
	if _, err := readBySystemCall(t, batches[0]); !errors.Is(err, syscall.EFAULT) || f.mappings() != 0 {
		t.Fatalf("reading a closed window: %v; %d mappings are left", err, f.mappings())
	}
	if err := os.Remove(f.segment); err != nil {
		t.Fatal(err)
	}
	parts := [][]byte{batches[1][:0], batches[2][100:], []byte("other"), batches[19]}
	if err := l.Mapped.Detach(parts); err != nil {
		t.Fatal(err)
	}
	for i, want := range [][]byte{nil, f.batches[2].Data[100:], []byte("other"), f.batches[19].Data} {
		if !bytes.Equal(parts[i], want) {
			t.Errorf("part %d differs after Detach", i)
		}
	}
}

// The result is never freed, as when a client stops reading or its connection closes.
func TestUnsentBatchesDoNotKeepADeletedSegment(t *testing.T) {
	for _, closed := range []bool{false, true} {
		f := newMappedFixture(t, vfs.OSFS(), 20, 8<<10)
		batches, l := f.loadTwice()
		f.write(core.Write{Remove: true})
		f.clean(reader.WindowSweepMs)
		if got, err := readBySystemCall(t, batches[0]); !bytes.Equal(got, f.batches[0].Data) || l.Mapped.Detach(nil) != nil {
			t.Errorf("a response that is being sent fails: %v", err)
		}
		if !closed {
			for range reader.WindowSweeps - 1 {
				f.clean(reader.WindowSweepMs)
			}
		} else if err := f.j.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(f.segment); !errors.Is(err, os.ErrNotExist) || f.mappings() != 0 {
			t.Errorf("journal closed: %t; the segment is still there (%v), with %d mappings", closed, err, f.mappings())
		}
		if l.Mapped.Detach(batches) == nil {
			t.Error("Detach succeeds without the segment")
		}
	}
}
