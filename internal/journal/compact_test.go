package journal

import (
	"fmt"
	"maps"
	"testing"

	"pgregory.net/rapid"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/journal/cleaner"
	"trine/internal/journal/cleaner/compaction"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
)

// kept is a record as the model has it.
type kept struct {
	offset  core.Offset
	index   core.Index
	key     string
	value   string // "": the key's deletion
	stamp   core.Stamp
	written core.Stamp // when
}

// compacted is a compacted stream beside a model that forgets nothing.
type compacted struct {
	t    *rapid.T
	j    *Journal
	keep core.Keep
	each bool // it takes the flushed road
	now  core.Stamp
	all  []kept
	last core.Index
	cp   core.Index

	// A reader who reads on from where he is, and began at 0 at a time.
	at    core.Offset
	began core.Stamp
	known map[string]string
}

func (w *compacted) write(x core.Write) {
	x.Stream, x.Keep = 3, &w.keep
	write := w.j.WriteLazy
	if w.each {
		write = w.j.WriteEach
	}
	refused, err := write([]core.Write{x})
	if err != nil || len(refused) > 0 {
		w.t.Fatal(refused, err)
	}
}

func (w *compacted) append() {
	var kvs [][2]string
	stamp := w.now - core.Stamp(rapid.IntRange(0, 200_000).Draw(w.t, "late by"))
	w.last++
	for range rapid.IntRange(1, 4).Draw(w.t, "records") {
		k := kept{offset: core.Offset(len(w.all)), index: w.last, stamp: stamp, written: w.now,
			key: fmt.Sprint("k", rapid.IntRange(0, 5).Draw(w.t, "key"))}
		if rapid.IntRange(0, 3).Draw(w.t, "deletes") > 0 {
			k.value = fmt.Sprint("v", k.offset)
		}
		w.all = append(w.all, k)
		kvs = append(kvs, [2]string{k.key, k.value})
	}
	base := w.all[len(w.all)-len(kvs)].offset
	w.write(core.Write{Entries: []core.Entry{journaltest.RecordsEntry(w.last, base, stamp, kvs...)}})
}

// read gives what stands in the stream from an offset on, at most so many batches.
func (w *compacted) read(from core.Offset, batches int) (out []kept, next core.Offset) {
	next = from
	for range batches {
		es, err := w.j.Load(core.Load{Stream: 3, From: next, BytesMax: 1})
		if err != nil {
			w.t.Fatal(err)
		}
		if len(es) == 0 {
			return out, core.Offset(len(w.all))
		}
		if es[0].Next() <= next {
			w.t.Fatalf("a read from %d gives %d to %d", next, es[0].Base, es[0].Next())
		}
		if _, err := record.Check(es[0].Data); err != nil {
			w.t.Fatal(err)
		}
		err = record.Each(es[0].Data, 1<<20, func(o core.Offset, r *core.Record) bool {
			if o >= next {
				out = append(out, kept{offset: o, key: string(r.Key), value: string(r.Value), stamp: r.Stamp})
			}
			return true
		})
		if err != nil {
			w.t.Fatal(err)
		}
		next = es[0].Next()
	}
	return out, next
}

func follow(known map[string]string, rs []kept) {
	for _, r := range rs {
		if r.value == "" {
			delete(known, r.key)
		} else {
			known[r.key] = r.value
		}
	}
}

// check holds what is there to what is promised of a compacted topic.
func (w *compacted) check() {
	there, _ := w.read(0, 1<<30)
	now, latest := map[string]string{}, map[string]string{}
	follow(now, there)
	follow(latest, w.all)
	if !maps.Equal(now, latest) {
		w.t.Fatalf("a reader of all finds %v, last written was %v", now, latest)
	}
	left := map[core.Offset]bool{}
	before := core.Offset(-1)
	for _, r := range there {
		if r.offset <= before || int(r.offset) >= len(w.all) {
			w.t.Fatalf("offset %d follows %d", r.offset, before)
		}
		before = r.offset
		left[r.offset] = true
		if m := w.all[r.offset]; m.key != r.key || m.value != r.value || m.stamp != r.stamp {
			w.t.Fatalf("offset %d was %v and is %v", r.offset, m, r)
		}
	}
	for _, m := range w.all {
		young := m.stamp > w.now-core.Stamp(w.keep.CompactLagMs) && w.keep.CompactLagMs > 0
		if (young || m.index > w.cp) && !left[m.offset] {
			w.t.Fatalf("offset %d is gone: %d ms old, checkpoint %d, its entry %d", m.offset,
				w.now-m.stamp, w.cp, m.index)
		}
	}
}

// readOn is the reader who is slow, but comes to the end within the time for which
// deletions are kept: he knows then what is there.
func (w *compacted) readOn() {
	rs, next := w.read(w.at, rapid.IntRange(1, 10).Draw(w.t, "batches"))
	if w.now-w.began >= core.Stamp(w.keep.TombstoneMs) {
		w.at, w.began, w.known = 0, w.now, map[string]string{} // too slow: nothing is promised
		return
	}
	follow(w.known, rs)
	if w.at = next; next < core.Offset(len(w.all)) {
		return
	}
	latest := map[string]string{}
	follow(latest, w.all)
	if !maps.Equal(w.known, latest) {
		w.t.Fatalf("who read for %d ms knows %v, last written was %v", w.now-w.began, w.known, latest)
	}
	w.at, w.began, w.known = 0, w.now, map[string]string{}
}

// TestACompactedStreamKeepsItsPromises appends, cleans and reads in any order.
func TestACompactedStreamKeepsItsPromises(t *testing.T) {
	cleaned := 0
	rapid.Check(t, func(rt *rapid.T) {
		opt := tiny()
		opt.MemoryBytes = memoryForKeys(rapid.SampledFrom([]int{1, 2, compaction.KeysMax}).Draw(rt, "keys in the table"))
		j, _ := open(t, vfs.NewMemFS(), opt)
		w := &compacted{t: rt, j: j, now: 10_000_000, known: map[string]string{}, began: 10_000_000,
			each: rapid.Bool().Draw(rt, "each write flushed"),
			keep: core.Keep{Compact: true, SegmentBytes: 500,
				TombstoneMs:  int64(rapid.SampledFrom([]int{0, 20_000, 100_000}).Draw(rt, "deletions stay")),
				CompactLagMs: int64(rapid.SampledFrom([]int{0, 0, 50_000}).Draw(rt, "lag")),
				DirtyRatio:   rapid.SampledFrom([]float32{0, 0.5}).Draw(rt, "dirty")}}
		w.append()
		for range rapid.IntRange(20, 120).Draw(rt, "steps") {
			switch rapid.IntRange(0, 9).Draw(rt, "step") {
			case 0:
				w.cp = w.last
				if w.cp > 0 {
					w.write(core.Write{Checkpoint: &core.Checkpoint{Index: w.cp,
						Next: core.Offset(len(w.all))}})
				}
			case 1, 2:
				w.now += core.Stamp(rapid.IntRange(1, 30_000).Draw(rt, "later"))
				if err := j.Clean(w.now, 0); err != nil {
					rt.Fatal(err)
				}
				w.check()
			case 3, 4:
				w.readOn()
			default:
				w.append()
			}
		}
		w.check()
		if there, _ := w.read(0, 1<<30); len(there) < len(w.all) {
			cleaned++
		}
	})
	if cleaned == 0 {
		t.Error("nothing was ever compacted")
	}
}

// TestAQuietStreamIsCompactedOnEitherRoad: nobody writes any more, to it or to others.
func TestAQuietStreamIsCompactedOnEitherRoad(t *testing.T) {
	for _, road := range []core.Flush{core.FlushLazy, core.FlushEach} {
		fs := vfs.NewMemFS()
		opt := tiny()
		opt.LogBytes, opt.LogFiles = 1<<20, 2
		j, _ := open(t, fs, opt)
		write := j.WriteLazy
		if road == core.FlushEach {
			write = j.WriteEach
		}
		for i := core.Index(1); i <= 60; i++ {
			r, err := write([]core.Write{{Stream: 3, Keep: &core.Keep{Compact: true, SegmentBytes: 1200},
				Entries: []core.Entry{journaltest.RecordsEntry(i, core.Offset(i-1), 1000, [2]string{"k", fmt.Sprint(i)})}}})
			must(t, r, err)
		}
		r, err := write([]core.Write{{Stream: 3, Checkpoint: &core.Checkpoint{Index: 60, Next: 60}}})
		must(t, r, err)
		for now := core.Stamp(1e6); now < 1e6+4*cleaner.RoundMs; now += cleaner.RoundMs {
			if err := j.Clean(now, 0); err != nil {
				t.Fatal(err)
			}
		}
		got := keysOf(t, j, 3)
		if n := len(got); n > 12 || got[n-1] != "59 k=60" { // those of the last segment stay
			t.Errorf("road %d: %d records of one key are left: %v", road, len(got), got)
		}
		if j, _ = open(t, fs.Crash(1, 0), opt); fmt.Sprint(keysOf(t, j, 3)) != fmt.Sprint(got) {
			t.Errorf("road %d: after a power cut: %v, not %v", road, keysOf(t, j, 3), got)
		}
	}
}

// TestTheLogGoesEarlyOnceAMinute: what others have in it is copied no more often.
func TestTheLogGoesEarlyOnceAMinute(t *testing.T) {
	opt := tiny()
	opt.LogBytes, opt.LogFiles = 1<<20, 2
	j, _ := open(t, vfs.NewMemFS(), opt)
	now, index := core.Stamp(1e6), core.Index(0)
	for range 24 { // two minutes
		var w core.Write
		for range 40 {
			index++
			w.Entries = append(w.Entries, journaltest.RecordsEntry(index, core.Offset(index-1), now, [2]string{"k", "v"}))
		}
		w.Stream, w.Keep = 3, &core.Keep{Compact: true, SegmentBytes: 1200}
		w.Checkpoint = &core.Checkpoint{Index: index, Next: core.Offset(index)}
		r, err := j.WriteEach([]core.Write{w})
		must(t, r, err)
		if err := j.Clean(now, 0); err != nil {
			t.Fatal(err)
		}
		now += cleaner.RoundMs
	}
	if n := j.Stats().Recycled; n < 2 || n > 3 {
		t.Errorf("%d files of the log went", n)
	}
}
