package journal

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
)

func TestACutLogKeepsWhatStandsBeforeTheCutAndIsSaid(t *testing.T) {
	whole := vfs.NewMemFS()
	j, _ := open(t, whole, tiny())
	var ends []int64 // of each entry's write
	for i := core.Index(1); i <= 20; i++ {
		r, err := j.WriteEach(each(1, batchEntry(i, core.Offset(i-1), 1, 1, 300)))
		must(t, r, err)
		ends = append(ends, j.log.Active().End)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	whole = whole.Kill()
	for cut := int64(wal.DataStart); cut < ends[19]; cut += 61 {
		fs := whole.Clone()
		f, err := fs.Open("d/wal/00000000.wal")
		if err != nil {
			t.Fatal(err)
		}
		if err := f.Truncate(cut); err != nil {
			t.Fatal(err)
		}
		want := 0
		for want < len(ends) && ends[want] <= cut {
			want++
		}
		_, rep := open(t, fs, tiny())
		has := 0
		if len(rep.Streams) > 0 {
			has = len(rep.Streams[0].Tail)
		}
		if has != want || len(rep.Damage) == 0 {
			t.Errorf("cut at %d: %d of %d entries, and said is %q", cut, has, want, rep.Damage)
		}
	}
}

func TestAStartThatWroteNothingLeavesNoDoubtAboutTheLog(t *testing.T) {
	fs := vfs.NewMemFS()
	j, _ := open(t, fs, tiny())
	r, err := j.WriteEach(each(1, batchEntry(1, 0, 1, 1, 300)))
	must(t, r, err)
	fs = fs.Kill()
	for range 3 {
		j, rep := open(t, fs, tiny())
		if len(rep.Damage) > 0 || len(rep.Streams[0].Tail) != 1 {
			t.Fatalf("%+v", rep)
		}
		if err := j.Close(); err != nil {
			t.Fatal(err)
		}
		fs = fs.Kill()
	}
}
