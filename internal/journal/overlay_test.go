package journal

import (
	"bytes"
	"maps"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/overlay"
	"trine/internal/journal/vfs"
)

// content gives all files of a disk.
func content(t *testing.T, m *vfs.MemFS) map[string]string {
	all := map[string]string{}
	for _, name := range m.Names() {
		b, err := vfs.ReadFile(m, name, 1<<30)
		if err != nil {
			t.Fatal(err)
		}
		all[name] = string(b)
	}
	return all
}

// TestLookingIntoAJournalChangesNothing though it is opened, written to, cleaned and closed.
func TestLookingIntoAJournalChangesNothing(t *testing.T) {
	m := vfs.NewMemFS()
	j, _ := open(t, m, tiny())
	var es []core.Entry
	for i := core.Index(1); i <= 40; i++ {
		es = append(es, batchEntry(i, core.Offset(i-1), 1, 1, 500))
	}
	refused, err := j.WriteEach([]core.Write{{ID: 1, Stream: 5, Entries: es[:30]}})
	must(t, refused, err)
	m = m.Kill()
	before := content(t, m)

	look, report := open(t, overlay.New(m), tiny())
	if len(report.Streams) != 1 || len(report.Streams[0].Tail) != 30 {
		t.Fatalf("found %+v", report.Streams)
	}
	refused, err = look.WriteEach([]core.Write{{ID: 2, Stream: 5, Entries: es[30:]}, {ID: 3, Stream: 6, Entries: es[:1]}})
	must(t, refused, err)
	for range 3 {
		if err := look.Clean(0, 1<<20); err != nil {
			t.Fatal(err)
		}
	}
	got, err := loadAll(look, 5)
	if err != nil || len(got) != 40 || !bytes.Equal(got[39].Data, es[39].Data) {
		t.Fatalf("%d entries, %v", len(got), err)
	}
	if err := look.Close(); err != nil {
		t.Fatal(err)
	}
	if after := content(t, m); !maps.Equal(before, after) {
		t.Error("files changed")
	}
}
