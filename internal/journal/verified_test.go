package journal

import (
	"path"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/reader"
	"trine/internal/journal/vfs"
)

// TestWhatWasSoundIsCheckedAgain: a batch that goes bad on the disk after a client read it is found
// by whoever copies it on at once, and by clients after a while.
func TestWhatWasSoundIsCheckedAgain(t *testing.T) {
	fs := vfs.NewMemFS()
	j, _ := open(t, fs, tiny())
	const now = core.Stamp(10_000_000)
	var es []core.Entry
	for i := core.Index(1); i <= 3; i++ {
		es = append(es, batchEntry(i, core.Offset(i-1), 1, 1, 300))
	}
	r, err := j.WriteLazy([]core.Write{{Stream: 3, Entries: es}})
	must(t, r, err)
	if err := j.Clean(now, 0); err != nil {
		t.Fatal(err)
	}
	read := func(l *core.Lent) int {
		es, err := j.Load(core.Load{Stream: 3, BytesMax: 1 << 20, Lent: l})
		if err != nil {
			return 0
		}
		l.Free()
		return len(es)
	}
	if n := read(&core.Lent{}); n != 3 {
		t.Fatalf("a client reads %d batches of 3", n)
	}
	names, err := fs.List(path.Join("d", vfs.SegmentDir))
	if err != nil || len(names) != 1 {
		t.Fatal(names, err)
	}
	second := int64(format.FileHeaderBytes) + format.HeaderBytes + int64(len(es[0].Data)) + format.HeaderBytes
	if err := vfs.NewFaultFS(fs).FlipAtRest(path.Join("d", vfs.SegmentDir, names[0]), second+100, 1); err != nil {
		t.Fatal(err)
	}
	if n := read(nil); n != 1 {
		t.Errorf("who copies them on reads %d batches, the second is damaged", n)
	}
	if err := j.Clean(now+reader.VerifiedMs, 0); err != nil {
		t.Fatal(err)
	}
	if n := read(&core.Lent{}); n != 1 {
		t.Errorf("a client reads %d batches after a while, the second is damaged", n)
	}
}

// TestLentMemoryIsUsedAgain, and only once it was given back.
func TestLentMemoryIsUsedAgain(t *testing.T) {
	j, _ := open(t, vfs.NewMemFS(), tiny())
	e := batchEntry(1, 0, 1, 1, 300)
	r, err := j.WriteLazy([]core.Write{{Stream: 3, Entries: []core.Entry{e}}})
	must(t, r, err)
	read := func() (*core.Lent, []byte) {
		l := &core.Lent{}
		es, err := j.Load(core.Load{Stream: 3, BytesMax: 1 << 20, Lent: l})
		if err != nil || len(es) != 1 || !journaltest.SameEntry(&es[0], &e) {
			t.Fatal(es, err)
		}
		return l, es[0].Data
	}
	_, kept := read()
	for range 100 {
		l, data := read()
		if &data[0] == &kept[0] {
			t.Fatal("memory that nobody gave back is used again")
		}
		l.Free()
	}
	if n := testing.AllocsPerRun(100, func() { l, _ := read(); l.Free() }); n > 20 {
		t.Errorf("%.0f allocations a read", n)
	}
}

func TestSmallPartsShareBorrowedMemory(t *testing.T) {
	j, _ := open(t, vfs.NewMemFS(), tiny())
	var want []core.Entry
	for i := range 8 { // the larger entries of another stream split the log into parts
		e := batchEntry(core.Index(i+1), core.Offset(i), 1, 1, 100+i)
		other := batchEntry(core.Index(i+1), core.Offset(i), 1, 1, 500)
		r, err := j.WriteEach([]core.Write{{Stream: 3, Entries: []core.Entry{e}}, {Stream: 4, Entries: []core.Entry{other}}})
		must(t, r, err)
		want = append(want, e)
	}
	l := &core.Lent{}
	es, err := j.Load(core.Load{Stream: 3, BytesMax: 1 << 20, Lent: l})
	if err != nil || len(es) != len(want) {
		t.Fatalf("read %d of %d entries: %v", len(es), len(want), err)
	}
	for i := range es {
		if !journaltest.SameEntry(&es[i], &want[i]) {
			t.Errorf("entry %d differs", i+1)
		}
	}
	if len(l.Back) != 1 {
		t.Errorf("the read borrowed %d buffers, want 1", len(l.Back))
	}
}
