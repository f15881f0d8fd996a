package wal_test

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
)

const pageBytes = 4096

// coldFile is a file that is not in the page cache. It counts the pages that the kernel would read to write them.
type coldFile struct {
	vfs.File
	size          int64
	cached        map[int64]bool
	reads, writes int
	lowest        int64 // position of any write
}

func (f *coldFile) WriteAt(b []byte, pos int64) (int, error) {
	end := pos + int64(len(b))
	for page := pos - pos%pageBytes; page < end; page += pageBytes {
		if !f.cached[page] && page < f.size && (pos > page || end < min(page+pageBytes, f.size)) {
			f.reads++
		}
		f.cached[page] = true
	}
	f.writes++
	f.lowest = min(f.lowest, pos)
	return f.File.WriteAt(b, pos)
}

// coldFS opens one coldFile.
type coldFS struct {
	vfs.FS
	file *coldFile
}

func (fs coldFS) Open(string) (vfs.File, error) { return fs.file, nil }

// logWithColdSpare returns a log that overwrites a file of the given size.
func logWithColdSpare(t *testing.T, size int64) (*wal.Log, *coldFile) {
	fs := vfs.NewMemFS()
	spare, err := fs.Create("0.wal")
	if err == nil {
		_, err = spare.WriteAt(bytes.Repeat([]byte{0xee}, int(size)), 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	file := &coldFile{File: spare, size: size, cached: map[int64]bool{}}
	log := wal.New(coldFS{fs, file}, ".", 1, 1<<30, 0)
	log.Resume(wal.State{Spares: []string{"0.wal"}}, false)
	return log, file
}

func TestReusedFileIsOverwrittenWithoutReadingIt(t *testing.T) {
	for name, c := range map[string]struct {
		entries, entryBytesMax int
		oneCall                bool // for each write
	}{
		"small writes":  {3, 3000, true},
		"large writes":  {8, format.LargeDataBytes, false},
		"large entries": {3, 2 * format.LargeDataBytes, false},
	} {
		const size = 4<<20 + 1000
		log, file := logWithColdSpare(t, size)
		rng, writes := rand.New(rand.NewPCG(1, 1)), 0
		var want []byte
		for end := int64(0); end < size; end = log.Active().End {
			batch := &wal.Batch{}
			batch.Reset()
			for range 1 + rng.IntN(c.entries) {
				batch.AddEntry(1, &core.Entry{Index: 1, Data: bytes.Repeat([]byte{1}, rng.IntN(c.entryBytesMax))}, 0)
			}
			file.lowest = end
			if err := log.Append(batch); err != nil {
				t.Fatal(err)
			}
			if file.lowest < end {
				t.Fatalf("%s: a write at %d has changed the log before its end at %d", name, file.lowest, end)
			}
			for piece := range batch.Pieces(0) {
				want = append(want, piece...)
			}
			writes++
		}
		if file.reads > 0 || c.oneCall && file.writes != 1+writes {
			t.Errorf("%s: %d writes and a header took %d calls and read %d pages", name, writes, file.writes, file.reads)
		}
		got := make([]byte, len(want)+1)
		if n, _ := file.ReadAt(got, wal.DataStart); !bytes.Equal(got[:n], want) {
			t.Errorf("%s: the file's %d bytes differ from the %d that were appended", name, n, len(want))
		}
	}
}
