package reader

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/datadir"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/segment"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
)

// segmentReader returns a reader, and a builder for segment 1 of stream 1.
func segmentReader(t *testing.T, fs vfs.FS, path string) (*Reader, *segment.Builder) {
	dir := datadir.New(fs, path, 0, nil)
	lock, err := dir.Acquire()
	if err != nil {
		t.Fatal(err)
	}
	files := filecache.New(dir, &wal.FileSet{}, filecache.Config{FilesMax: 2})
	rd := New(dir, files, index.New(files, index.Config{}))
	t.Cleanup(func() { rd.Close(); files.Close(); lock.Close() })
	return rd, segment.NewBuilder(files, 1, 1<<30)
}

// appendTo writes entries to a segment, and returns its part.
func appendTo(t *testing.T, b *segment.Builder, es ...core.Entry) format.Part {
	for i := range es {
		h := format.EntryHeader(1, &es[i], 0)
		b.Add(&h, es[i].Data)
	}
	p, err := b.Finish()
	if err != nil {
		t.Fatal(err)
	}
	return p
}
