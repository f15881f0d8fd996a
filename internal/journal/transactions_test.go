package journal

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/stream"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
)

// written is a record as the model has it.
type written struct {
	kept
	txn *transaction // nil: it belongs to none
}

type transaction struct {
	first     core.Offset
	committed bool
}

// transacted is a compacted stream with transactions beside a model that forgets nothing.
type transacted struct {
	tb   testing.TB
	t    interface{ Fatalf(string, ...any) } // as rapid has it
	fs   *vfs.MemFS
	j    *Journal
	keep core.Keep
	lazy bool // it takes the road without flushes, straight into segments
	now  core.Stamp
	mem  *stream.Memory
	all  map[core.Offset]written
	last core.Index
	next core.Offset
	open map[int64]*transaction
	cp   core.Index
	safe core.Offset // the checkpoint's stable offset
}

func newTransacted(t testing.TB, keep core.Keep) *transacted {
	w := &transacted{tb: t, t: t, fs: vfs.NewMemFS(), keep: keep, now: 10_000_000, mem: stream.NewMemory(),
		all: map[core.Offset]written{}, open: map[int64]*transaction{}}
	w.restart()
	return w
}

func (w *transacted) restart() {
	opt := tiny()
	opt.LogBytes, opt.SmallBytes = 1<<10, 200
	w.j, _ = open(w.tb, w.fs, opt)
}

func (w *transacted) write(x core.Write) {
	x.Stream, x.Keep = 3, &w.keep
	write := w.j.WriteEach
	if w.lazy {
		write = w.j.WriteLazy
	}
	refused, err := write([]core.Write{x})
	must(w.tb, refused, err)
}

func (w *transacted) entry(kind core.EntryKind, count int32, data []byte) {
	w.last++
	e := core.Entry{Index: w.last, Epoch: 1, Gen: 1, Kind: kind, Base: w.next, Count: count, Data: data}
	if kind == core.EntryBatch {
		record.SetBase(data, w.next, 1)
	}
	w.mem.Append(&e)
	w.next = e.Next()
	w.write(core.Write{Entries: []core.Entry{e}})
}

// append adds records, of a producer's transaction unless that is -1. A value "" deletes its key.
func (w *transacted) append(producer int64, kvs ...[2]string) {
	t := w.open[producer]
	if t == nil && producer >= 0 {
		t = &transaction{first: w.next}
		w.open[producer] = t
	}
	e := journaltest.RecordsEntry(0, 0, w.now, kvs...)
	for i, kv := range kvs {
		o := w.next + core.Offset(i)
		w.all[o] = written{kept{offset: o, index: w.last + 1, key: kv[0], value: kv[1], stamp: w.now}, t}
	}
	record.SetProducer(e.Data, producer, 0, -1, producer >= 0)
	w.entry(core.EntryBatch, e.Count, e.Data)
}

func (w *transacted) end(producer int64, commit bool) {
	m := record.Abort
	if commit {
		m = record.Commit
	}
	if t := w.open[producer]; t != nil {
		t.committed = commit
		delete(w.open, producer)
	}
	w.entry(core.EntryBatch, 1, record.NewMarker(m, producer, 0, 0, w.now))
}

func (w *transacted) checkpoint() {
	w.cp, w.safe = w.last, w.mem.Stable(w.next)
	w.write(core.Write{Checkpoint: &core.Checkpoint{Index: w.cp, Next: w.next, Memory: w.mem.Encode()}})
}

// forget is what the stream's leader writes once every copy has compacted.
func (w *transacted) forget() {
	es, err := w.j.Load(core.Load{Stream: 3, Cleaned: true})
	if err != nil {
		w.t.Fatalf("%v", err)
	}
	if w.mem.AbortedBelow(es[0].Base) > 0 {
		w.entry(core.EntryCleaned, 0, binary.BigEndian.AppendUint64(nil, uint64(es[0].Base)))
	}
}

func (w *transacted) clean(later core.Stamp) {
	w.now += later
	if err := w.j.Clean(w.now, 0); err != nil {
		w.t.Fatalf("%v", err)
	}
}

// committed reads as Kafka's clients do, who are told which transactions were aborted among the batches of
// an answer. seen is told of every record that is there, and markers are counted.
func (w *transacted) committed(bytesMax int, seen func(kept)) (known map[string]string, markers int) {
	known = map[string]string{}
	stable := w.mem.Stable(w.next)
	for at := core.Offset(0); at < stable; {
		es, err := w.j.Load(core.Load{Stream: 3, From: at, BytesMax: bytesMax})
		if err != nil {
			w.t.Fatalf("%v", err)
		}
		es = slices.DeleteFunc(es, func(e core.Entry) bool { return e.Base >= stable })
		if len(es) == 0 {
			break
		}
		told, aborted := w.mem.Aborted(at, es[len(es)-1].Next()), map[int64]bool{}
		for i := range es {
			h, err := record.Check(es[i].Data)
			if err != nil {
				w.t.Fatalf("%v", err)
			}
			told = slices.DeleteFunc(told, func(s core.Span) bool {
				begins := s.First <= h.Last()
				aborted[s.Producer] = aborted[s.Producer] || begins
				return begins
			})
			if at = h.Next(); h.Control() {
				markers++
				if record.MarkerOf(es[i].Data) == record.Abort {
					delete(aborted, h.Producer)
				}
				continue
			}
			passes := h.Transactional() && aborted[h.Producer]
			if err := record.Each(es[i].Data, 1<<20, func(o core.Offset, r *core.Record) bool {
				k := kept{offset: o, key: string(r.Key), value: string(r.Value), stamp: r.Stamp}
				if seen(k); !passes {
					follow(known, []kept{k})
				}
				return true
			}); err != nil {
				w.t.Fatalf("%v", err)
			}
		}
	}
	return known, markers
}

// loaded is what a state machine finds that takes a transaction's records in when it meets the marker.
func (w *transacted) loaded() map[string]string {
	pending, latest := map[int64][]kept{}, map[string]kept{}
	take := func(ks []kept) {
		for _, k := range ks {
			if old, there := latest[k.key]; !there || old.offset < k.offset {
				latest[k.key] = k
			}
		}
	}
	es, err := w.j.Load(core.Load{Stream: 3, BytesMax: 1 << 30})
	if err != nil {
		w.t.Fatalf("%v", err)
	}
	for i := range es {
		h, _ := record.Parse(es[i].Data)
		if h.Control() {
			if record.MarkerOf(es[i].Data) == record.Commit {
				take(pending[h.Producer])
			}
			delete(pending, h.Producer)
			continue
		}
		var ks []kept
		if err := record.Each(es[i].Data, 1<<20, func(o core.Offset, r *core.Record) bool {
			ks = append(ks, kept{offset: o, key: string(r.Key), value: string(r.Value)})
			return true
		}); err != nil {
			w.t.Fatalf("%v", err)
		}
		if h.Transactional() {
			pending[h.Producer] = append(pending[h.Producer], ks...)
		} else {
			take(ks)
		}
	}
	known := map[string]string{}
	for _, k := range latest {
		follow(known, []kept{k})
	}
	return known
}

// check holds what readers find to what was committed.
func (w *transacted) check(bytesMax int) {
	left := map[core.Offset]bool{}
	got, _ := w.committed(bytesMax, func(k kept) {
		if m := w.all[k.offset]; m.key != k.key || m.value != k.value || m.stamp != k.stamp {
			w.t.Fatalf("offset %d was %v and is %v", k.offset, m, k)
		}
		left[k.offset] = true
	})
	want, stable := map[string]string{}, w.mem.Stable(w.next)
	for o := range stable {
		m, there := w.all[o]
		if there && (m.txn == nil || m.txn.committed) {
			follow(want, []kept{m.kept})
		}
		if there && (m.index > w.cp || o >= w.safe) && !left[o] {
			w.t.Fatalf("offset %d is gone: its entry %d, checkpoint %d, stable then %d", o, m.index, w.cp, w.safe)
		}
	}
	if !maps.Equal(got, want) {
		w.t.Fatalf("readers find %v, committed was %v", got, want)
	}
	for o := stable; o < w.next; o++ {
		if m, there := w.all[o]; there && (m.txn == nil || m.txn.committed) {
			follow(want, []kept{m.kept})
		}
	}
	if got := w.loaded(); !maps.Equal(got, want) {
		w.t.Fatalf("a state machine finds %v, committed was %v", got, want)
	}
}

// TestACompactedStreamKeepsWhatWasCommitted appends, commits, aborts, cleans, forgets and restarts in any order.
func TestACompactedStreamKeepsWhatWasCommitted(t *testing.T) {
	gone := 0
	rapid.Check(t, func(rt *rapid.T) {
		w := newTransacted(t, core.Keep{Compact: true, SegmentBytes: 300,
			TombstoneMs: int64(rapid.SampledFrom([]int{0, 20_000}).Draw(rt, "deletions stay")),
			DirtyRatio:  rapid.SampledFrom([]float32{0, 0.5}).Draw(rt, "dirty")})
		w.t, w.lazy = rt, rapid.Bool().Draw(rt, "lazy")
		w.append(-1, [2]string{"k0", "first"})
		size := rapid.SampledFrom([]int{1, 300, 1 << 20}).Draw(rt, "read at once")
		for range rapid.IntRange(50, 250).Draw(rt, "steps") {
			producer := rapid.Int64Range(-1, 3).Draw(rt, "producer")
			switch step := rapid.IntRange(0, 19).Draw(rt, "step"); {
			case step < 9:
				var kvs [][2]string
				for range rapid.IntRange(1, 3).Draw(rt, "records") {
					value := fmt.Sprint("v", w.next)
					if rapid.IntRange(0, 4).Draw(rt, "deletes") == 0 {
						value = ""
					}
					kvs = append(kvs, [2]string{fmt.Sprint("k", rapid.IntRange(0, 5).Draw(rt, "key")), value})
				}
				w.append(producer, kvs...)
			case step < 14:
				if len(w.open) > 0 { // the one that has been open for longest
					producer = slices.MinFunc(slices.Collect(maps.Keys(w.open)), func(a, b int64) int {
						return int(w.open[a].first - w.open[b].first)
					})
				}
				w.end(max(producer, 0), rapid.Bool().Draw(rt, "commit"))
			case step == 14:
				w.checkpoint()
			case step < 18:
				w.checkpoint()
				w.clean(core.Stamp(rapid.IntRange(1, 30_000).Draw(rt, "later")))
				w.check(size)
			case step == 18:
				w.forget()
			case !w.lazy:
				w.fs = w.fs.Crash(1, 0)
				w.restart()
			}
		}
		w.check(size)
		n := 0
		w.committed(1<<20, func(kept) { n++ })
		gone += int(w.mem.Stable(w.next)) - n
	})
	if gone == 0 {
		t.Error("nothing was ever compacted")
	}
}
