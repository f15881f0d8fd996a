package journal

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/pack"
	"trine/internal/journal/vfs"
)

// packed gives a rested disk and the name of its last pack.
func packed(t *testing.T) (fs *vfs.MemFS, last string) {
	fs = restedDisk(t)
	for _, n := range fs.Names() {
		if strings.HasSuffix(n, ".pack") {
			last = n
		}
	}
	if last == "" {
		t.Fatal("there is no pack")
	}
	return fs, last
}

func TestAPackThatLacksItsLastBytesIsRead(t *testing.T) {
	whole, last := packed(t)
	want, _ := look(whole.Clone())
	for cut := int64(1); cut <= pack.FooterBytes; cut++ {
		fs := whole.Clone()
		f, err := fs.Open(last)
		if err != nil {
			t.Fatal(err)
		}
		size, _ := f.Size()
		if err := f.Truncate(size - cut); err != nil {
			t.Fatal(err)
		}
		got, found := look(fs)
		if !reflect.DeepEqual(got, want) || len(found) != 1 || !strings.Contains(found[0], last) {
			t.Fatalf("without its last %d bytes: %v", cut, found)
		}
	}
}

// behead turns over a bit in checkpoints of a stream that packs hold.
func behead(t *testing.T, fs *vfs.MemFS, id core.StreamID, copies int) {
	j, _ := open(t, fs.Clone(), tiny())
	at := j.index.GetLocked(id).CheckpointAt
	if at.Kind != format.InPack {
		t.Fatalf("the checkpoint is in a %v", at.Kind)
	}
	name := j.dir.FileName(format.FileID{Kind: format.InPack, Number: at.File})
	b, err := vfs.ReadFile(fs, name, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	for range copies {
		h, _, err := format.ParseFrame(b[at.Pos:])
		if err != nil || h.Kind != format.NoteCheckpoint || h.Stream != id {
			t.Fatalf("no checkpoint at %d: %v", at.Pos, err)
		}
		if err := vfs.NewFaultFS(fs).FlipAtRest(name, at.Pos+format.HeaderBytes+5, 1); err != nil {
			t.Fatal(err)
		}
		at.Pos += h.Size()
	}
}

func TestACheckpointHasASecondCopyInItsPack(t *testing.T) {
	fs, _ := packed(t)
	want, _ := look(fs.Clone())
	behead(t, fs, 1, 1)
	got, found := look(fs)
	if !reflect.DeepEqual(got, want) || len(found) != 1 {
		t.Fatalf("%v", found)
	}
}

func TestWithoutItsCheckpointAStreamKeepsWhatStandsAbove(t *testing.T) {
	fs, _ := packed(t)
	_, rep := open(t, fs.Clone(), tiny())
	whole := rep.Streams[0]
	behead(t, fs, 1, 2)
	for run := range 2 { // a start alone gives up nothing
		j, rep := open(t, fs, tiny())
		r := rep.Streams[0]
		if r.Stream != 1 || r.Damage == "" || !r.Headless || r.Checkpoint.Index != whole.Checkpoint.Index ||
			fmt.Sprint(r.Tail) != fmt.Sprint(whole.Tail) {
			t.Fatalf("start %d: %+v", run, r)
		}
		if err := j.Close(); err != nil {
			t.Fatal(err)
		}
		fs = fs.Kill()
	}
}

// truncateTo cuts the end off a file.
func truncateTo(t *testing.T, fs *vfs.MemFS, name string, size int64) {
	f, err := fs.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Truncate(size); err != nil {
		t.Fatal(err)
	}
}

// reads gives which entries of each stream can be read, from the first on.
func reads(j *Journal, rep *core.DiskReport) map[core.StreamID]map[core.Index]bool {
	all := map[core.StreamID]map[core.Index]bool{}
	for _, s := range rep.Streams {
		all[s.Stream] = map[core.Index]bool{}
		es, _ := loadAll(j, s.Stream)
		for _, e := range es {
			all[s.Stream][e.Index] = true
		}
	}
	return all
}

// TestACutPackKeepsWhatStandsBeforeTheCutAndIsSaid cuts a pack at many places: one whose directory has a copy, and one
// of an earlier release, which has none.
func TestACutPackKeepsWhatStandsBeforeTheCutAndIsSaid(t *testing.T) {
	for _, copied := range []bool{true, false} {
		whole, last := packed(t)
		for _, n := range whole.Names() {
			if !copied && strings.HasSuffix(n, format.DirectoryCopySuffix) {
				whole.Remove(n)
			}
		}
		b, err := vfs.ReadFile(whole, last, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		j, rep := open(t, whole.Clone(), tiny())
		want := reads(j, rep)
		for size := int64(len(b)) - pack.FooterBytes - 1; size >= 0; size -= 97 {
			fs := whole.Clone()
			truncateTo(t, fs, last, size)
			behind := map[core.StreamID]core.Index{} // the first entry that the cut took
			for at := int64(format.FileHeaderBytes); ; {
				h, _, err := format.ParseFrame(b[at:])
				if err != nil {
					break
				}
				if at += h.Size(); at > size && h.IsEntry() && behind[h.Stream] == 0 {
					behind[h.Stream] = h.Index
				}
			}
			j, rep := open(t, fs, tiny())
			got := reads(j, rep)
			for id := range want {
				for i := range want[id] {
					if !got[id][i] && (behind[id] == 0 || i < behind[id]) {
						t.Errorf("copied %v, cut at %d of %d: entry %d of stream %d is gone", copied, size, len(b), i, id)
					}
				}
			}
			if len(rep.Damage) == 0 {
				t.Errorf("copied %v, cut at %d of %d: nothing is said", copied, size, len(b))
			}
			for _, s := range rep.Streams {
				if len(got[s.Stream]) < len(want[s.Stream]) && s.Damage == "" {
					t.Errorf("copied %v, cut at %d of %d: stream %d is not blamed", copied, size, len(b), s.Stream)
				}
			}
		}
	}
}
