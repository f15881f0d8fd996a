package journal

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
)

// A copy that was away has what it missed put on top of what it has, or in the place of its
// end. Until the install it is as it was.
func TestWhatStandsBelowAnInstallStays(t *testing.T) {
	for _, road := range []core.Flush{core.FlushLazy, core.FlushEach} {
		for above := core.Index(1); above <= 6; above++ {
			t.Run(fmt.Sprintf("road %d above %d", road, above), func(t *testing.T) {
				fs := vfs.NewMemFS()
				j, _ := open(t, fs, tiny())
				write := func(w core.Write) {
					t.Helper()
					w.Stream, w.Road = 1, road
					call := j.WriteEach
					if road == core.FlushLazy {
						call = j.WriteLazy
					}
					if w.Aside {
						call = j.WriteFill
					}
					refused, err := call([]core.Write{w})
					must(t, refused, err)
				}
				entries := func(from, to core.Index, epoch core.Epoch) (es []core.Entry) {
					for i := from; i <= to; i++ {
						es = append(es, batchEntry(i, core.Offset(i-1), epoch, 1, 100))
					}
					return es
				}
				write(core.Write{Entries: entries(1, 3, 1)})
				write(core.Write{Entries: entries(4, 6, 1)})
				write(core.Write{Fill: true, Anew: true, Entries: entries(1, 9, 2)}) // given up
				write(core.Write{Fill: true, Anew: true, Aside: true, Entries: entries(above+1, 8, 3)})
				write(core.Write{Fill: true, Aside: true, Entries: entries(9, 12, 3)})
				has := func(want []core.Entry) {
					t.Helper()
					got, err := loadAll(j, 1)
					if err != nil || !slices.EqualFunc(got, want, func(a, b core.Entry) bool { return journaltest.SameEntry(&a, &b) }) {
						t.Fatalf("%v: %d entries, not %d%s", err, len(got), len(want), dump(j))
					}
				}
				has(entries(1, 6, 1))
				write(core.Write{Above: above, Install: &core.Checkpoint{Index: 12, Epoch: 3, Gen: 1, Next: 12}})
				want := append(entries(1, above, 1), entries(above+1, 12, 3)...)
				has(want)
				for range 5 {
					write(core.Write{Entries: entries(core.Index(len(want)+1), core.Index(len(want)+1), 4)})
					want = append(want, entries(core.Index(len(want)+1), core.Index(len(want)+1), 4)...)
					if err := j.Clean(1e12, 0); err != nil {
						t.Fatal(err)
					}
				}
				has(want)
				if err := j.Close(); err != nil {
					t.Fatal(err)
				}
				j, _ = open(t, fs.Crash(1, 0), tiny())
				has(want)
			})
		}
	}
}

// TestALogOfTheVersionBeforeIsRead: and one of the next is not.
func TestALogOfTheVersionBeforeIsRead(t *testing.T) {
	for version, want := range map[byte]string{1: "", wal.Version: "", wal.Version + 1: "unsupported format version"} {
		fs := vfs.NewMemFS()
		j, _ := open(t, fs, tiny())
		r, err := j.WriteEach(each(1, batchEntry(1, 0, 1, 1, 50)))
		must(t, r, err)
		fs = fs.Kill()
		for _, name := range fs.Names() {
			if !strings.HasSuffix(name, ".wal") {
				continue
			}
			f, err := fs.Open(name)
			if err != nil {
				t.Fatal(err)
			}
			for _, at := range []int64{0, wal.SecondHeaderPos} {
				b := make([]byte, wal.FileHeaderBytes)
				if err := vfs.ReadFull(f, b, at); err != nil {
					t.Fatal(err)
				}
				b[4] = version
				binary.BigEndian.PutUint32(b[52:], crc32.Checksum(b[:52], format.Castagnoli))
				if _, err := f.WriteAt(b, at); err != nil {
					t.Fatal(err)
				}
			}
		}
		if _, rep, err := Open(fs, "d", tiny()); want == "" && (err != nil || len(rep.Streams) != 1) ||
			want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("version %d: %v", version, err)
		}
	}
}
