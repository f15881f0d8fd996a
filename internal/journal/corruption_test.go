package journal

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
)

// loadPast reads all of a stream that is left, beyond damage too.
func loadPast(j *Journal, s core.StreamID) (all []core.Index, err error) {
	for next := core.Index(1); ; {
		es, err := j.Load(core.Load{Stream: s, ByIndex: true, Index: next, BytesMax: 2000, Past: true})
		if err != nil || len(es) == 0 {
			return all, err
		}
		for _, e := range es {
			all = append(all, e.Index)
			next = e.Index + 1
		}
	}
}

// filled gives a disk that was closed in order, with 60 entries of 500 bytes in segments of 20:
// all but the last 10 below the checkpoint.
func filled(t *testing.T) *vfs.MemFS {
	fs, opt := vfs.NewMemFS(), tiny()
	opt.SegmentBytes = 20 * frameBytes
	j, _ := open(t, fs, opt)
	for i := core.Index(1); i <= 60; i++ {
		w := lazily(3, note(i))
		if i == 50 {
			w[0].Checkpoint = &core.Checkpoint{Index: 50, Epoch: 1, Gen: 1, Next: 50}
		}
		r, err := j.WriteLazy(w)
		must(t, r, err)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	return fs.Kill()
}

func segments(fs *vfs.MemFS) (names []string) {
	for _, n := range fs.Names() {
		if strings.HasSuffix(n, ".seg") {
			names = append(names, n)
		}
	}
	return names
}

func note(i core.Index) core.Entry {
	return journaltest.RecordsEntry(i, core.Offset(i-1), core.Stamp(1000+i), [2]string{"k", strings.Repeat("v", 500)})
}

var frameBytes = int64(len(note(1).Data)) + format.HeaderBytes

func TestACutSegmentKeepsWhatStandsBeforeTheCut(t *testing.T) {
	whole := filled(t)
	for k, name := range segments(whole) {
		for _, left := range []int{0, 1, 7, 19} { // whole entries
			t.Run(fmt.Sprintf("segment %d with %d entries", k+1, left), func(t *testing.T) {
				fs := whole.Clone()
				f, err := fs.Open(name)
				if err != nil {
					t.Fatal(err)
				}
				if err := f.Truncate(format.FileHeaderBytes + int64(left)*frameBytes + 100); err != nil {
					t.Fatal(err)
				}
				j, rep := open(t, fs, tiny())
				r := rep.Streams[0]
				if r.Damage == "" {
					t.Fatal("nobody is told")
				}
				var want []core.Index
				for i := core.Index(1); i <= 60; i++ {
					lost := int(i-1)/20 == k && int(i-1)%20 >= left
					if lost && i > 50 {
						break // what follows the damage above the checkpoint is no part of the log
					}
					if !lost {
						want = append(want, i)
					}
				}
				got, err := loadPast(j, 3)
				if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
					t.Fatalf("%v: left is\n%v of\n%v", err, got, want)
				}
				last := max(50, want[len(want)-1])
				if n := core.Index(50 + len(r.Tail)); n != last {
					t.Fatalf("the log ends at %d, not at %d", n, last)
				}
				ref, err := j.WriteLazy(lazily(3, note(last+1)))
				must(t, ref, err)
				if err := j.Close(); err != nil {
					t.Fatal(err)
				}
				j, rep = open(t, fs.Kill(), tiny())
				again, err := loadPast(j, 3)
				if want = append(want, last+1); err != nil || fmt.Sprint(again) != fmt.Sprint(want) {
					t.Fatalf("%v: after another start %v of\n%v", err, again, want)
				}
				if rep.Streams[0].Damage == "" {
					t.Fatal("the damage is forgotten")
				}
			})
		}
	}
}

func TestAFlippedBitCostsOneEntryOfAStreamWithOneCopy(t *testing.T) {
	whole := filled(t)
	for _, at := range []int64{3, 45, 90, 400} { // in the frame's head, in its batch's head, in records
		fs := whole.Clone()
		if err := vfs.NewFaultFS(fs).FlipAtRest(segments(fs)[1], format.FileHeaderBytes+5*frameBytes+at, 3); err != nil {
			t.Fatal(err)
		}
		j, _ := open(t, fs, tiny())
		if _, err := loadAll(j, 3); err == nil {
			t.Errorf("byte %d: who may fetch it elsewhere is told nothing", at)
		}
		got, err := loadPast(j, 3)
		if err != nil || len(got) != 59 || got[24] != 25 || got[25] != 27 {
			t.Errorf("byte %d: %v, left is %v", at, err, got)
		}
		o, _, err := j.reader.FindStampSkipping(3, 1040, true)
		if err != nil || o != 39 {
			t.Errorf("byte %d: the record at a time behind the damage: %d, %v", at, o, err)
		}
	}
}

func TestPurgeKeepsTheEntriesAfterACorruptOne(t *testing.T) {
	for _, pos := range []int64{3, 400} { // in the frame's head, in records
		w := &slowWriter{t: t, fs: vfs.NewMemFS(), road: core.FlushEach, now: 1e9}
		w.open()
		for w.last < 10 {
			w.last++
			w.write(core.Write{Entries: []core.Entry{note(w.last)}})
		}
		w.j.index.SetNeedsPurgeLocked(true)
		w.run(620, "")
		p := w.j.index.GetLocked(3).Parts[0]
		if p.Kind != format.InPack || p.Last != 10 {
			t.Fatalf("the entries are not in one pack%s", dump(w.j))
		}
		if err := vfs.NewFaultFS(w.fs).FlipAtRest(w.j.files.PartName(&p), p.Pos+2*frameBytes+pos, 3); err != nil {
			t.Fatal(err)
		}
		for _, seconds := range []int{0, 620, 0} { // the first purge after a start rewrites every pack
			w.fs = w.fs.Crash(1, 0)
			w.open()
			w.run(seconds, "")
			if got, err := loadPast(w.j, 3); err != nil || fmt.Sprint(got) != "[1 2 4 5 6 7 8 9 10]" {
				t.Fatalf("byte %d, %d s after a start: entries %v, %v; want all but 3", pos, seconds, got, err)
			}
		}
		if w.j.index.GetLocked(3).Parts[0].File == p.File || w.j.Damage(3) == "" {
			t.Errorf("byte %d: want a new pack and a damaged stream%s", pos, dump(w.j))
		}
	}
}

func TestRecyclingKeepsEntriesThatAreTemporarilyUnreadable(t *testing.T) {
	for _, fault := range []vfs.Fault{{Op: vfs.OpRead, Err: syscall.EIO}, {Op: vfs.OpRead, After: 1, Err: syscall.EIO}} {
		w := &slowWriter{t: t, fs: vfs.NewMemFS(), road: core.FlushEach, now: 1e9}
		disk := vfs.NewFaultFS(w.fs)
		w.j, _ = open(t, disk, Options{NewDiskID: func() core.DiskID { return 7 }, ReserveBytes: 1})
		for w.last < 10 {
			w.last++
			w.write(core.Write{Entries: []core.Entry{note(w.last)}})
		}
		w.j.index.SetNeedsPurgeLocked(true)
		disk.Inject(fault)
		w.run(620, "")
		disk.Heal()
		w.run(10, "")
		if got, err := loadPast(w.j, 3); err != nil || len(got) != 10 {
			t.Errorf("after read %d failed: entries %v, %v; want all 10", fault.After+1, got, err)
		}
		if parts := w.j.index.GetLocked(3).Parts; len(parts) == 0 || parts[0].Kind != format.InPack {
			t.Errorf("the log was not recycled afterwards%s", dump(w.j))
		}
	}
}
