package journal

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
)

// workload makes random writes that combine all fields of core.Write.
type workload struct {
	*fixture
	rng   *rand.Rand
	epoch core.Epoch
	roads [4]core.Flush // by stream
}

// The workloads from this seed on keep log files.
const keptSeedsFrom, keptSeeds = 6, 14

// runWorkloads runs random steps, and checks the journal after each. If concurrent is set, writes and loads also
// happen in the middle of the cleaner's work.
func runWorkloads(t *testing.T, concurrent bool) {
	for seed := range uint64(keptSeedsFrom + keptSeeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := &workload{rng: rand.New(rand.NewPCG(seed, 1)), roads: [4]core.Flush{1: journaltest.Synced, 2: journaltest.Synced, 3: journaltest.Unsynced}}
			keeps, cleanerShare := seed >= keptSeedsFrom, 10
			w.fixture = newFixture(t, func(o *Options) {
				o.LogBytes, o.SegmentBytes, o.SmallBytes, o.LargeBytes = 7<<10, 2<<10, 700, 460
				if keeps {
					o.LogBytes, o.SegmentBytes, o.LargeBytes = 2<<10, 1500<<(seed%3), 500+100*int64(seed%2)
				}
			})
			if keeps {
				cleanerShare = 3 + int(seed%7)
				w.ok(w.j.Mark(core.SafeDefaultsVersion))
			}
			for step := range 100 {
				switch n := w.rng.IntN(40); {
				case n == 0:
					w.Log("restart")
					w.restart([]shutdown{closed, killed}[w.rng.IntN(2)])
				case n < cleanerShare:
					w.runCleaner(concurrent)
				default:
					w.writeSome()
				}
				if step%10 == 9 {
					w.verify()
				} else {
					w.checkInvariants()
				}
				w.checkLoads()
			}
		})
	}
}

func TestRandomWritesAgreeWithTheModel(t *testing.T) { runWorkloads(t, false) }

func TestWritesDuringCleaningAgreeWithTheModel(t *testing.T) { runWorkloads(t, true) }

func (w *workload) runCleaner(concurrent bool) {
	var interrupt func(diskCall) error
	interrupt = func(c diskCall) error {
		// The journal holds no lock during these calls.
		unlocked := c.op == "read" && c.pos > 0 || c.modifies() && c.op != "remove" &&
			(!strings.Contains(c.name, vfs.LogDir) || c.op == "rename" || strings.HasSuffix(c.name, format.KeptSuffix))
		if unlocked && w.oneIn(10) {
			w.Log("during", c)
			defer suspendFlushes(w.j)()
			w.fs.heal()
			w.writeSome()
			w.checkLoads()
			w.fs.hook = interrupt
		}
		return nil
	}
	if concurrent {
		w.fs.hook = interrupt
	}
	w.Log("clean")
	w.now += core.Stamp(w.rng.IntN(20_000))
	for range 8 {
		w.did(cleanStep(w.j, w.now, 1<<20))
	}
	w.fs.heal()
}

func (w *workload) oneIn(n int) bool { return w.rng.IntN(n) == 0 }

func (w *workload) between(low, high core.Index) core.Index {
	return low + core.Index(w.rng.Int64N(int64(high-low+1)))
}

// baseOf returns the offset of an entry. Every fourth entry has no records, and the others have two.
func baseOf(i core.Index) core.Offset { return 2 * core.Offset(i-1-(i-1)/4) }

func (w *workload) entry(i core.Index) core.Entry {
	if i%4 == 0 {
		return journaltest.LedgerEntry(i, baseOf(i), w.epoch, 1+w.rng.IntN(100))
	}
	value := strings.Repeat("v", 1+w.rng.IntN(400))
	e := journaltest.RecordsEntry(i, baseOf(i), w.now-core.Stamp(w.rng.IntN(30_000)), [2]string{"a", value}, [2]string{"b", "v"})
	e.Epoch = w.epoch
	return e
}

func (w *workload) checkpointFor(i core.Index, start core.Offset) *core.Checkpoint {
	return &core.Checkpoint{Index: i, Epoch: w.epoch, Gen: 2, Next: baseOf(i + 1), Start: start, Machine: []byte{byte(w.epoch)}}
}

// writeSome makes one call with writes to the streams of one path.
func (w *workload) writeSome() {
	first := core.StreamID(1 + w.rng.IntN(3))
	if w.oneIn(25) {
		w.roads[first] = journaltest.Synced + journaltest.Unsynced - w.roads[first]
	}
	var ws []core.Write
	planned := map[core.StreamID]*modelStream{}
	for id := first; len(ws) == 0 || len(ws) < 5 && !w.oneIn(3); id = core.StreamID(1 + w.rng.IntN(3)) {
		if w.roads[id] != w.roads[first] {
			continue
		}
		if planned[id] == nil {
			planned[id] = w.model(id).clone()
		}
		x := w.draw(planned[id])
		planned[id].apply(&x)
		ws = append(ws, x)
	}
	if x := &ws[0]; len(ws) == 1 && x.Fill && x.Install == nil && w.model(first).lazy == (x.Road == journaltest.Unsynced) {
		x.Aside = w.oneIn(2)
	}
	w.Log(writesText(ws), ws[0].Aside)
	w.write(ws...)
}

// draw returns a write that is valid for a stream.
func (w *workload) draw(m *modelStream) core.Write {
	w.epoch++
	x, last, checkpoint := core.Write{Stream: m.id, Road: w.roads[m.id]}, m.last, m.cpIndex()
	switch n := w.rng.IntN(60); {
	case n == 0:
		x.Remove = true
		return x
	case n < 7 && last > checkpoint:
		x.Cut = w.between(checkpoint+1, last)
		last = x.Cut - 1
	case n >= 7 && n < 12:
		w.drawFill(m, &x)
		return x
	case n >= 12 && n < 20 && len(m.fill) > 0:
		w.drawInstall(m, &x, m.fill)
		last, checkpoint = x.Install.Index, x.Install.Index
	}
	for range w.rng.IntN(4) {
		last++
		x.Entries = append(x.Entries, w.entry(last))
	}
	if w.oneIn(6) || len(x.Entries) == 0 {
		x.State = &core.HardState{Epoch: w.epoch, Vote: 5, Commit: checkpoint}
	}
	if w.oneIn(25) {
		x.Keep = &core.Keep{MsMax: w.rng.Int64N(3) * 60_000, BytesMax: w.rng.Int64N(2) * 4000, SegmentMs: w.rng.Int64N(2) * 20_000}
	}
	if w.oneIn(15) {
		x.Trim = baseOf(w.between(1, checkpoint+1))
	}
	if last > checkpoint && w.oneIn(4) {
		x.Checkpoint = w.checkpointFor(w.between(checkpoint+1, last), 0)
		if x.Install == nil && w.oneIn(3) {
			x.Reclaim = &core.Reclaim{Below: x.Checkpoint.Next}
			for o := range x.Reclaim.Below {
				if index.AnyLive(m.reclaim, o, o+1) && w.oneIn(3) {
					x.Reclaim.Keep = append(x.Reclaim.Keep, core.OffsetRange{From: o, To: o})
				}
			}
		}
	}
	return x
}

func (w *workload) drawFill(m *modelStream, x *core.Write) {
	x.Fill, x.Anew = true, len(m.fill) > 0 && w.oneIn(4)
	fill, next := m.fill, w.between(1, m.last+1)
	if x.Anew {
		fill = nil
	}
	if n := len(fill); n > 0 {
		if next = fill[n-1].Index + 1; w.oneIn(4) { // repeat some
			n = w.rng.IntN(n)
			fill, next = fill[:n], fill[n].Index
		}
	}
	for range 1 + w.rng.IntN(4) {
		x.Entries = append(x.Entries, w.entry(next))
		next += w.between(1, 2)
	}
	if w.oneIn(5) {
		w.drawInstall(m, x, slices.Concat(fill, x.Entries))
	}
}

func (w *workload) drawInstall(m *modelStream, x *core.Write, fill []core.Entry) {
	x.Install = w.checkpointFor(fill[len(fill)-1].Index+w.between(0, 2), core.Offset(w.rng.IntN(2)))
	if w.oneIn(2) {
		x.Above = w.between(0, min(m.last, fill[0].Index-1))
	}
}

// checkLoads compares loads by offset and by timestamp with a scan of a random stream.
func (w *workload) checkLoads() {
	id := core.StreamID(1 + w.rng.IntN(3))
	if !w.model(id).there {
		return
	}
	all, err := loadAll(w.j, id)
	w.ok(err)
	start, from, limit := w.j.index.GetLocked(id).Start, core.Offset(w.rng.Int64N(int64(w.model(id).next)+1)), w.rng.IntN(1500)
	all = slices.DeleteFunc(all, func(e core.Entry) bool { return e.Kind != core.EntryBatch || e.Next() <= start })
	want := slices.DeleteFunc(slices.Clone(all), func(e core.Entry) bool { return e.Next() <= from })
	got, err := w.j.Load(core.Load{Stream: id, From: from, BytesMax: limit})
	w.ok(err)
	size := 0
	for i := range got {
		if size += len(got[i].Data) + core.EntryOverhead; i >= len(want) || !journaltest.SameEntry(&got[i], &want[i]) || i > 0 && size > limit {
			w.Fatalf("%d bytes of stream %d from offset %d: got %v, want a prefix of %v", limit, id, from, indexesOf(got), indexesOf(want))
		}
	}
	if len(got) == 0 && len(want) > 0 {
		w.Fatalf("stream %d ends at offset %d, before the entries %v%s", id, from, indexesOf(want), dump(w.j))
	}

	stamp, wantOffset, wantStamp := w.now, core.Offset(-1), core.Stamp(-1)
	stampOf := func(e core.Entry) core.Stamp { h, _ := record.Parse(e.Data); return h.Max }
	if len(all) > 0 {
		stamp = stampOf(all[w.rng.IntN(len(all))]) + core.Stamp(w.rng.IntN(2))
	}
	for _, e := range all {
		w.ok(record.Each(e.Data, record.UnpackedMax, func(o core.Offset, r *core.Record) bool {
			if wantOffset < 0 && o >= start && r.Stamp >= stamp {
				wantOffset, wantStamp = o, r.Stamp
			}
			return true
		}))
	}
	if offset, at, err := w.j.FindStamp(id, stamp); offset != wantOffset || at != wantStamp || err != nil {
		w.Fatalf("stream %d at time %d: got offset %d at %d, want %d at %d: %v", id, stamp, offset, at, wantOffset, wantStamp, err)
	}
}
