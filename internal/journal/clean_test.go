package journal

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/journal/cleaner"
	"trine/internal/journal/cleaner/recycle"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
)

// keysOf gives what a reader finds, as offset key=value.
func keysOf(t *testing.T, j *Journal, s core.StreamID) []string {
	t.Helper()
	all, err := loadAll(j, s)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for i := range all {
		if _, err := record.Check(all[i].Data); err != nil {
			t.Fatal(err)
		}
		record.Each(all[i].Data, 1<<20, func(o core.Offset, r *core.Record) bool {
			out = append(out, fmt.Sprintf("%d %s=%s", o, r.Key, r.Value))
			return true
		})
	}
	return out
}

// A copy whose log was cut once, as any is when its leader changes, is compacted like others.
func TestCompactionGoesOnBehindACut(t *testing.T) {
	j, _ := open(t, vfs.NewMemFS(), tiny())
	write := func(w core.Write) {
		w.Stream, w.Keep = 3, &core.Keep{Compact: true, SegmentBytes: 700}
		r, err := j.WriteLazy([]core.Write{w})
		must(t, r, err)
	}
	for i := core.Index(1); i <= 60; i++ {
		w := core.Write{Entries: []core.Entry{journaltest.RecordsEntry(i, core.Offset(i-1), 1000, [2]string{"k", fmt.Sprint(i)})}}
		if i == 10 {
			write(w)
			w.Cut = i
		}
		write(w)
	}
	write(core.Write{Checkpoint: &core.Checkpoint{Index: 60, Next: 60}})
	for now := core.Stamp(1e6); now < 1e6+10*cleaner.RoundMs; now += cleaner.RoundMs {
		if err := j.Clean(now, 0); err != nil {
			t.Fatal(err)
		}
	}
	if got := keysOf(t, j, 3); len(got) > 10 { // those of the last segment stay
		t.Errorf("%d records of one key are left: %v", len(got), got)
	}
}

func TestCompactionKeepsTheLastRecordOfEachKey(t *testing.T) {
	fs := vfs.NewMemFS()
	j, _ := open(t, fs, tiny())
	const s core.StreamID = 3
	next := core.Offset(0)
	add := func(i core.Index, kvs ...[2]string) {
		e := journaltest.RecordsEntry(i, next, core.Stamp(1000*i), kvs...)
		next = e.Next()
		refused, err := j.WriteLazy([]core.Write{{Stream: s, Entries: []core.Entry{e},
			Keep: &core.Keep{Compact: true, SegmentBytes: 700, TombstoneMs: 5000}}})
		must(t, refused, err)
	}
	for i := core.Index(1); i <= 40; i++ {
		add(i, [2]string{fmt.Sprint("k", i%4), fmt.Sprint("v", i)}, [2]string{"all", fmt.Sprint(i)})
	}
	add(41, [2]string{"k1", ""}, [2]string{"k2", "last"})
	for i := core.Index(42); i <= 52; i++ {
		add(i, [2]string{"other", fmt.Sprint(i)})
	}
	must2 := func(ws ...core.Write) { r, err := j.WriteLazy(ws); must(t, r, err) }
	must2(core.Write{Stream: s, Checkpoint: &core.Checkpoint{Index: 52, Next: next}})
	clean := func(now core.Stamp) {
		for i := 0; i < 10; i++ {
			if err := j.Clean(now, 0); err != nil {
				t.Fatal(err)
			}
			now += cleaner.RoundMs
		}
	}
	clean(42_000) // the tombstone is young
	got := fmt.Sprint(keysOf(t, j, s))
	for _, want := range []string{" k1= ", " k2=last ", " k3=v39 ", " k0=v40 ", " all=40 "} {
		if n := count(got, want); n != 1 {
			t.Errorf("%q is there %d times: %s", want, n, got)
		}
	}
	if n := count(got, "all="); n != 1 {
		t.Errorf("an overwritten key is there %d times: %s", n, got)
	}
	before := got
	fs = fs.Crash(1, 0)
	if j, _ = open(t, fs, tiny()); fmt.Sprint(keysOf(t, j, s)) != before {
		t.Errorf("after a power cut: %v", keysOf(t, j, s))
	}
	for i := core.Index(53); i <= 70; i++ {
		add(i, [2]string{"other", fmt.Sprint(i)})
	}
	must2(core.Write{Stream: s, Checkpoint: &core.Checkpoint{Index: 70, Next: next}})
	clean(1_000_000)
	if got = fmt.Sprint(keysOf(t, j, s)); count(got, "k1=") != 0 || count(got, "k2=last") != 1 {
		t.Errorf("an old tombstone stays: %s", got)
	}
	if o, at, err := j.FindStamp(s, 69_500); o != next-1 || at != 70_000 || err != nil {
		t.Errorf("the last record is found at %d, %d: %v", o, at, err)
	}
}

func count(s, sub string) int {
	n := 0
	for i := 0; i+len(sub) <= len(s); i++ {
		if s[i:i+len(sub)] == sub {
			n++
		}
	}
	return n
}

func TestRetentionGivesUpTheOldestByAgeAndBySize(t *testing.T) {
	for _, road := range []core.Flush{core.FlushEach, core.FlushLazy} {
		for name, keep := range map[string]core.Keep{"age": {MsMax: 60_000}, "size": {BytesMax: 5000}} {
			t.Run(fmt.Sprint(name, " on road ", road), func(t *testing.T) {
				fs := vfs.NewMemFS()
				j, _ := open(t, fs, tiny())
				call := j.WriteEach
				if road == core.FlushLazy {
					call = j.WriteLazy
				}
				refused, err := call([]core.Write{{Stream: 9, Road: road, Keep: &keep}})
				must(t, refused, err)
				for i := core.Index(1); i <= 100; i++ {
					e := batchEntry(i, core.Offset(i-1), 1, 1, 300)
					refused, err := call([]core.Write{{Stream: 9, Road: road, Entries: []core.Entry{e}}})
					must(t, refused, err)
				}
				refused, err = call([]core.Write{{Stream: 9, Road: road,
					Checkpoint: &core.Checkpoint{Index: 95, Next: 95}}})
				must(t, refused, err)
				now := core.Stamp(1090 + 60_000) // entry 90 is as old as may be
				for i := 0; i < 10; i++ {
					if err := j.Clean(now, 0); err != nil {
						t.Fatal(err)
					}
				}
				_, rep := open(t, fs.Crash(3, 50), tiny())
				r := rep.Streams[0]
				if r.Start < 50 || r.Start > 90 {
					t.Errorf("starts at %d", r.Start)
				}
				part := int64(4 << 10) // what goes at once
				if road == core.FlushEach {
					part = 16 << 10
				}
				if name == "size" && (r.Bytes < 5000 || r.Bytes > 5000+2*part) {
					t.Errorf("%d bytes are kept", r.Bytes)
				}
				if len(r.Tail) != 5 || r.Damage != "" {
					t.Errorf("tail of %d, damage %q", len(r.Tail), r.Damage)
				}
			})
		}
	}
}

func TestWhatAQueueSettledLeavesTheDisk(t *testing.T) {
	fs := vfs.NewMemFS()
	j, _ := open(t, fs, tiny())
	for i := core.Index(1); i <= 300; i++ {
		w := core.Write{Stream: 9, Road: core.FlushEach,
			Entries: []core.Entry{batchEntry(i, core.Offset(i-1), 1, 1, 300)}}
		if i%10 == 0 {
			w.Checkpoint = &core.Checkpoint{Index: i - 5, Next: core.Offset(i - 5)}
			w.Reclaim = &core.Reclaim{Below: core.Offset(i - 5)}
			w.Trim = core.Offset(i - 5)
		}
		refused, err := j.WriteEach([]core.Write{w})
		must(t, refused, err)
		if err := j.Clean(core.Stamp(i)*1000, 0); err != nil {
			t.Fatal(err)
		}
	}
	st := j.Stats()
	if st.CopiedBytes > 8000 || st.Recycled < 5 || st.LogFiles > 3 {
		t.Errorf("a short queue is copied on: %+v", st)
	}
}

// A queue that is used for long is in memory no longer than what waits in it, though its
// files lie there for a while: so also after a start.
func TestWhatAQueueSettledLeavesMemory(t *testing.T) {
	fs := vfs.NewMemFS()
	opt := tiny()
	opt.LogBytes = 4 << 20 // nothing is overwritten
	j, _ := open(t, fs, opt)
	look := func(when string) {
		t.Helper()
		if n := len(j.index.GetLocked(9).Parts); n > 20 {
			t.Errorf("%s: %d places are remembered", when, n)
		}
		es, err := j.Load(core.Load{Stream: 9, From: 3, BytesMax: 1})
		if err != nil || len(es) == 0 || es[0].Base != 3 {
			t.Errorf("%s: the message that waits cannot be read: %v, %v", when, es, err)
		}
	}
	for i := core.Index(1); i <= 300; i++ {
		w := core.Write{Stream: 9, Road: core.FlushEach,
			Entries: []core.Entry{batchEntry(i, core.Offset(i-1), 1, 1, 100)}}
		if i%10 == 0 {
			w.Checkpoint = &core.Checkpoint{Index: i - 5, Next: core.Offset(i - 5)}
			w.Reclaim = &core.Reclaim{Below: core.Offset(i - 5), Keep: []core.OffsetRange{{From: 3, To: 3}}}
		}
		other := core.Write{Stream: 8, Road: core.FlushEach,
			Entries: []core.Entry{batchEntry(i, core.Offset(i-1), 1, 1, 500)}}
		refused, err := j.WriteEach([]core.Write{w, other})
		must(t, refused, err)
		if i%10 == 0 {
			look(fmt.Sprintf("entry %d", i))
		}
	}
	j, rep := open(t, fs.Crash(1, 0), opt)
	look("after a crash")
	if n := len(rep.Streams[1].Tail); n != 5 || rep.Streams[1].Damage != "" {
		t.Errorf("after a crash: a tail of %d, damage %q", n, rep.Streams[1].Damage)
	}
}

func TestAReclaimThinsSegmentsOnce(t *testing.T) {
	fs := vfs.NewMemFS()
	j, _ := open(t, fs, tiny())
	for i := core.Index(1); i <= 60; i++ {
		r, err := j.WriteLazy(lazily(4, batchEntry(i, core.Offset(i-1), 1, 1, 200)))
		must(t, r, err)
	}
	r, err := j.WriteLazy([]core.Write{{Stream: 4, Checkpoint: &core.Checkpoint{Index: 58, Next: 58},
		Reclaim: &core.Reclaim{Below: 58, Keep: []core.OffsetRange{{From: 3, To: 3}, {From: 30, To: 31}}}}})
	must(t, r, err)
	var copied []int64
	for now := core.Stamp(cleaner.RoundMs); now < 10*cleaner.RoundMs; now += cleaner.RoundMs {
		if err := j.Clean(now, 0); err != nil {
			t.Fatal(err)
		}
		copied = append(copied, j.Stats().CopiedBytes)
	}
	if last := copied[len(copied)-1]; last == 0 || last > 2000 || last != copied[2] {
		t.Errorf("bytes copied, round by round: %v", copied)
	}
	j, rep := open(t, fs.Crash(1, 0), tiny())
	all, err := loadAll(j, 4)
	got := map[core.Offset]bool{}
	for i := range all {
		got[all[i].Base] = true
	}
	if err != nil || !got[3] || !got[30] || !got[31] || len(all) > 25 || rep.Streams[0].Damage != "" {
		t.Errorf("%d entries are left, %v, %q", len(all), err, rep.Streams[0].Damage)
	}
}

func TestARemovedStreamStaysAway(t *testing.T) {
	fs := vfs.NewMemFS()
	j, _ := open(t, fs, tiny())
	now := core.Stamp(0)
	next := core.Index(1)
	busy := func(files int64) { // until so many files of the log were recycled
		for until := j.Stats().Recycled + files; j.Stats().Recycled < until; next++ {
			r, err := j.WriteEach([]core.Write{{Stream: 1, Road: core.FlushEach,
				Entries:    []core.Entry{journaltest.LedgerEntry(next, 0, 1, 500)},
				Checkpoint: &core.Checkpoint{Index: next}}})
			must(t, r, err)
			if now++; j.Clean(now, 0) != nil {
				t.Fatal("clean")
			}
		}
	}
	for s := core.StreamID(10); s < 14; s++ {
		r, err := j.WriteEach(each(s, batchEntry(1, 0, 1, 1, 50)))
		must(t, r, err)
	}
	busy(2) // packs know all four
	r, err := j.WriteEach([]core.Write{{Stream: 10, Remove: true}, {Stream: 12, Remove: true}})
	must(t, r, err)
	for round := range 12 {
		_, rep := open(t, fs.Crashed(uint64(round), 50), tiny())
		var ids []core.StreamID
		for _, s := range rep.Streams {
			ids = append(ids, s.Stream)
		}
		if fmt.Sprint(ids) != "[1 11 13]" {
			t.Fatalf("round %d, %d packs: streams %v", round, len(j.cleaner.Recycler.Packs()), ids)
		}
		busy(10)
	}
	if len(j.cleaner.Recycler.Packs()) > recycle.PacksMax || j.index.LenLocked() != 3 {
		t.Errorf("%d packs, %d streams are remembered", len(j.cleaner.Recycler.Packs()), j.index.LenLocked())
	}
}

// TestAPurgedStreamGivesItsOpenSegmentBack: it would else stay until it is full. Who writes next,
// or starts again, finds the stream where it ended.
func TestAPurgedStreamGivesItsOpenSegmentBack(t *testing.T) {
	fs := vfs.NewMemFS()
	j, _ := open(t, fs, tiny())
	segments := func() int {
		names, err := fs.List("d/" + vfs.SegmentDir)
		if err != nil {
			t.Fatal(err)
		}
		return len(names)
	}
	now := core.Stamp(10_000)
	clean := func() {
		for range 10 {
			now += cleaner.RoundMs
			if err := j.Clean(now, 0); err != nil {
				t.Fatal(err)
			}
		}
	}
	next := core.Index(1)
	write := func(n int) {
		for range n {
			r, err := j.WriteLazy([]core.Write{{Stream: 3, Road: core.FlushLazy,
				Entries: []core.Entry{batchEntry(next, core.Offset(next-1), 1, 1, 500)}}})
			must(t, r, err)
			next++
		}
	}
	write(5)
	clean()
	if segments() != 1 {
		t.Fatalf("%d segments before the purge", segments())
	}
	purge := func() {
		end := core.Offset(next - 1)
		r, err := j.WriteLazy([]core.Write{{Stream: 3, Road: core.FlushLazy, Trim: end,
			Checkpoint: &core.Checkpoint{Index: next - 1, Epoch: 1, Gen: 1, Next: end, Start: end}}})
		must(t, r, err)
	}
	purge()
	clean()
	if segments() != 0 {
		t.Errorf("%d segments are left", segments())
	}
	write(2)
	clean()
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	j, _ = open(t, fs, tiny())
	all, err := loadAll(j, 3)
	if err != nil || len(all) != 2 || all[0].Index != 6 {
		t.Fatalf("after a start there are %d entries: %v", len(all), err)
	}
	write(3)
	purge()
	clean()
	if segments() != 0 {
		t.Errorf("%d segments are left, purged again", segments())
	}
}

// TestALoadGoesOnBehindWhatWasGivenUp: whoever asks, from any offset on, gets the next message that is left.
// Readers take a load that gives nothing for the end of what the disk has.
func TestALoadGoesOnBehindWhatWasGivenUp(t *testing.T) {
	j, _ := open(t, vfs.NewMemFS(), tiny())
	index, last := core.Index(0), core.Offset(119)
	for o := core.Offset(0); o <= last; o++ {
		es := []core.Entry{batchEntry(index+1, o, 1, 1, 200), journaltest.LedgerEntry(index+2, o+1, 1, 100)}
		index += 2
		r, err := j.WriteLazy(lazily(4, es...))
		must(t, r, err)
	}
	r, err := j.WriteLazy([]core.Write{{Stream: 4, Checkpoint: &core.Checkpoint{Index: index - 2, Next: last},
		Reclaim: &core.Reclaim{Below: last, Keep: []core.OffsetRange{{From: 3, To: 3}}}}})
	must(t, r, err)
	for now := core.Stamp(cleaner.RoundMs); now < 10*cleaner.RoundMs; now += cleaner.RoundMs {
		if err := j.Clean(now, 0); err != nil {
			t.Fatal(err)
		}
	}
	for from := core.Offset(0); from <= last; from++ {
		if es, err := j.Load(core.Load{Stream: 4, From: from, BytesMax: 1}); err != nil || len(es) == 0 {
			t.Fatalf("from %d on: %d entries, %v", from, len(es), err)
		}
	}
}
