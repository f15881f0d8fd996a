package journal

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/journal/cleaner"
	"trine/internal/journal/cleaner/recycle"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
)

// compactedLog has one closed segment for each record, such as "k=v". "k=" is a tombstone. The records are 20 s apart.
func compactedLog(t *testing.T, keep core.Keep, records string) *fixture {
	f := newFixture(t, func(o *Options) { o.SegmentBytes, o.ConfirmRules = 1, true })
	f.addRecords(records)
	keep.Compact = true
	f.keep(1, keep)
	return f
}

func (f *fixture) addRecords(records string) {
	for _, text := range strings.Fields(records) {
		key, value, _ := strings.Cut(text, "=")
		m := f.model(1)
		f.now += 20_000
		f.write(core.Write{Stream: 1, Entries: []core.Entry{journaltest.RecordsEntry(m.last+1, m.next, f.now, [2]string{key, value})}})
		f.checkpoint(1, m.last)
	}
}

// compact returns the records that are left, or "idle" if no compaction is due.
func (f *fixture) compact() string {
	f.Helper()
	did := f.did(f.j.cleaner.Compact(f.j.index.GetLocked(1), f.now))
	if f.checkInvariants(); !did {
		return "idle"
	}
	return strings.Join(keysOf(f.T, f.j, 1), ", ")
}

func TestCompactionRunsOnlyWhenItIsDue(t *testing.T) {
	f := compactedLog(t, core.Keep{DirtyRatio: 0.5, CompactLagMs: 1000}, "a=1 a=2 b=1")
	f.now += 999
	expect(t, "last record is young", f.compact(), "1 a=2, 2 b=1")
	expect(t, "compacted offsets", fmt.Sprint(f.j.index.CompactedOffset(1), f.j.index.CompactedOffset(9)), "2 0")
	f.now++
	expect(t, "half is new", f.compact(), "1 a=2, 2 b=1")
	expect(t, "compacted offsets", f.j.index.CompactedOffset(1), 3)
	expect(t, "nothing is new", f.compact(), "idle")
	f.addRecords("a=3")
	f.now += 1999
	expect(t, "a third is new", f.fs.trace(func() { expect(t, "result", f.compact(), "idle") }, "read wal"), "[]")
	f.j.SetLocalRules(1, core.LocalRules{MaxCompactionLagMs: 2000})
	expect(t, "before the maximum lag", f.compact(), "idle")
	f.now++
	f.j.index.GetLocked(1).Corruption = "text"
	expect(t, "damaged", f.compact(), "idle")
	f.restart(closed)
	f.j.SetLocalRules(1, core.LocalRules{MaxCompactionLagMs: 2000})
	expect(t, "unconfirmed rules", f.compact(), "idle")
	f.keep(1, core.Keep{DirtyRatio: 0.5})
	expect(t, "not compacted", f.compact(), "idle")
	f.keep(1, core.Keep{DirtyRatio: 0.5, Compact: true})
	expect(t, "at the maximum lag", f.compact(), "2 b=1, 3 a=3")

	f = compactedLog(t, core.Keep{}, "a=1")
	f.now -= 100 // the record's timestamp is in the future
	f.put(1, journaltest.Unsynced, "a", "2")
	f.put(1, journaltest.Unsynced, "a", "3")
	expect(t, "entries above the checkpoint", f.compact(), "0 a=1, 1 a=2, 2 a=3")
	f.write(core.Write{Stream: 1, Checkpoint: journaltest.CheckpointAt(3)})
	f.did(f.j.flusher.FlushDue(0, false))
	expect(t, "open segment", f.compact(), "1 a=2, 2 a=3")
}

func TestCompactionMergesSegmentsThatFitAndExpireTogether(t *testing.T) {
	frame := int64(format.HeaderBytes + len(journaltest.RecordsEntry(1, 0, 0, [2]string{"a", "1"}).Data))
	for keep, want := range map[core.Keep]string{
		{SegmentBytes: 3 * frame}:                  "segment 1-3, segment 4-4",
		{SegmentBytes: 3*frame - 1}:                "segment 1-2, segment 3-4",
		{SegmentBytes: 1 << 20, MsMax: 4 * 40_000}: "segment 1-3, segment 4-4",
		{SegmentBytes: 1 << 20, MsMax: 4 * 39_999}: "segment 1-2, segment 3-4",
		{SegmentBytes: 1 << 20, SegmentMs: 1}:      "segment 1-4",
	} {
		f := compactedLog(t, keep, "a=1 b=1 c=1 d=1")
		f.compact()
		expect(t, fmt.Sprintf("%+v", keep), f.layout(1), want)
		f.verify()
	}
}

func TestTombstoneStaysForItsTimeAfterTheFirstCompaction(t *testing.T) {
	f := compactedLog(t, core.Keep{TombstoneMs: 40_001}, "a=1 a= b=1")
	expect(t, "first compaction", f.compact(), "1 a=, 2 b=1")
	f.addRecords("b=2 b=3")
	expect(t, "before the end of its time", f.compact(), "1 a=, 4 b=3")
	f.now -= 19_999
	f.addRecords("b=")
	expect(t, "at the end of its time", f.compact(), "5 b=")
}

func TestCompactionKeepsRecordsWithoutKeysAndDropsOtherEntries(t *testing.T) {
	var b record.Builder
	b.Reset(0, 0, 1)
	for _, r := range []core.Record{{Value: []byte("1")}, {}, {Key: []byte{}, Value: []byte("2")}, {Key: []byte{}, Value: []byte("3")}, {Value: []byte("4")}} {
		b.Add(&r)
	}
	f := compactedLog(t, core.Keep{}, "")
	opaque := core.Entry{Index: 2, Kind: core.EntryBatch, Base: 5, Count: 1, Data: []byte("not a batch")}
	last := journaltest.RecordsEntry(3, 6, 1, [2]string{"", "5"})
	last.Kind, last.Count = core.EntryQueue, 0
	f.write(core.Write{Stream: 1, Entries: []core.Entry{{Index: 1, Kind: core.EntryBatch, Count: 5, Data: b.Finish()}, opaque, last}})
	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Checkpoint: &core.Checkpoint{Index: 3, Next: 6}})
	f.did(f.j.cleaner.Compact(f.j.index.GetLocked(1), f.now))
	es, err := loadAll(f.j, 1)
	f.ok(err)
	var offsets []core.Offset
	f.ok(record.Each(es[0].Data, 1<<10, func(o core.Offset, _ *core.Record) bool { offsets = append(offsets, o); return true }))
	expect(t, "entries and records", fmt.Sprint(indexesOf(es), offsets), "[1 2] [0 1 3 4]")
}

func TestCompactionOfCorruptDataChangesNothing(t *testing.T) {
	for name, harm := range map[string]func(*fixture){
		"segment":    func(f *fixture) { f.corrupt(firstSegment, format.FileHeaderBytes+100) },
		"checkpoint": func(f *fixture) { f.corrupt(firstLog, f.j.index.GetLocked(1).CheckpointAt.Pos+format.HeaderBytes) },
	} {
		f := compactedLog(t, core.Keep{}, "a=1 a=2")
		harm(f)
		f.clean(0)
		expect(t, name, fmt.Sprint(f.damaged, f.j.index.CompactedOffset(1), len(f.files(".seg"))), "[1] 0 2")
	}

	f := compactedLog(t, core.Keep{}, "a=1 a=2")
	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Checkpoint: &core.Checkpoint{Index: 2, Next: 2, Memory: []byte{0xff}}})
	if _, err := f.j.cleaner.Compact(f.j.index.GetLocked(1), f.now); err == nil || len(f.files(".seg")) != 2 {
		t.Errorf("undecodable checkpoint: %v; segments %v", err, f.files(".seg"))
	}
	f.verify()
}

// The batch's checksum is right, so it is the same on all replicas. Its segment also has a record that stays.
func TestUndecodableBatchSuspendsOnlyTheCompactionOfItsStream(t *testing.T) {
	for _, cleaned := range []core.Index{0, 2} {
		f := compactedLog(t, core.Keep{}, "")
		f.write(core.Write{Stream: 1, Entries: append(journaltest.EntriesAt(1), journaltest.RecordsEntry(2, 1, f.now, [2]string{"b", "1"}))})
		f.addRecords("a=1 a=2")
		f.j.index.GetLocked(1).Compacted = cleaned
		var logged []string
		f.configureCleaner(func(o *Options) {
			o.Undecodable = func(id core.StreamID, at core.Offset, _ error) { logged = append(logged, fmt.Sprint(id, "@", at)) }
		})
		f.clean(0)
		expect(t, "entries and failures", fmt.Sprint(f.indexes(1), f.failures, len(f.files(".seg"))), "[1 2 3 4] [] 3")
		expect(t, "reported", strings.HasPrefix(f.j.Damage(1), "the record batch at offset 0 cannot be decoded"), true)
		expect(t, "next attempt", f.compact(), "idle")
		expect(t, "logged", fmt.Sprint(logged), "[1@0]")
		f.write(core.Write{Stream: 1, Road: journaltest.Synced, Trim: 1})
		f.clean(cleaner.RoundMs)
		expect(t, "after its deletion", fmt.Sprint(f.indexes(1), f.j.Damage(1)), "[1 2 4]")
	}
}

func TestLogIsRecycledEarlyForAStreamThatAwaitsCompaction(t *testing.T) {
	f := newFixture(t)
	f.put(1, journaltest.Synced, "key", "old")
	f.put(1, journaltest.Synced, "key", "new")
	f.checkpoint(1, 2)
	f.recycleLog()
	f.keep(1, core.Keep{Compact: true, SegmentBytes: 1})
	for i, c := range []struct {
		now  core.Stamp
		want bool
	}{{5, true}, {5, false}, {4 + recycle.EarlyMs, false}, {5 + recycle.EarlyMs, true}, {4 + recycle.EarlyMs, true}} {
		expect(t, fmt.Sprint("step ", i), f.did(f.j.cleaner.Recycler.ScheduleForCompaction(f.j.index.GetLocked(1), c.now)), c.want)
	}
	f.clean(0)
	expect(t, "records and log files", fmt.Sprint(keysOf(t, f.j, 1), f.j.Stats().LogFiles), "[1 key=new] 1")

	f = newFixture(t)
	f.keep(1, core.Keep{Compact: true, SegmentMs: 1000})
	f.put(1, journaltest.Synced, "key", "value")
	f.checkpoint(1, 1)
	f.recycleLog()
	f.clean(1000)
	expect(t, "stream that is only in a pack", f.layout(1), "segment 1-1")
}

func TestCompactionWaitsForOpenTransactionsAndKeepsTheirMarkers(t *testing.T) {
	w := newTransacted(t, core.Keep{Compact: true, SegmentBytes: 1, TombstoneMs: 1000})
	fs := newTracedFS(w.fs.Kill())
	w.j, _ = open(t, fs, Options{ReserveBytes: 1})
	w.lazy = true
	compact := func(elapsed core.Stamp) []core.Index {
		w.lazy = false
		w.checkpoint()
		w.lazy, w.now = true, w.now+elapsed
		_, err := w.j.cleaner.Compact(w.j.index.GetLocked(3), w.now)
		expectError(t, "compaction", err, "")
		es, _ := loadAll(w.j, 3)
		return indexesOf(slices.DeleteFunc(es, func(e core.Entry) bool { return e.Kind != core.EntryBatch }))
	}
	put := func(producer int64, key string) { w.append(producer, [2]string{key, "v"}) }
	put(-1, "a")
	put(-1, "a")
	put(7, "b")
	put(-1, "a")
	expect(t, "open transaction", compact(0), "[2 3 4]")
	compact(0)
	expect(t, "reads while it stays open", fs.trace(func() { w.j.cleaner.Compact(w.j.index.GetLocked(3), w.now) }), "[]")
	w.end(7, true)
	put(8, "a")
	w.end(8, false)
	expect(t, "committed and aborted", compact(0), "[3 4 5 7]")
	put(7, "b")
	w.end(7, true)
	expect(t, "first transaction is superseded", compact(5000), "[4 5 7 8 9]")
	put(-1, "z")
	expect(t, "before its marker expires", compact(999), "[4 5 7 8 9 10]")
	put(-1, "z")
	expect(t, "when it expires", compact(1), "[4 7 8 9 11]")

	put(6, "x")
	w.end(6, true)
	put(6, "y")
	w.end(6, true)
	put(-1, "y")
	compact(0)
	put(-1, "z")
	expect(t, "marker after a transaction that stays", compact(1000), "[4 7 8 9 12 13 16 17]")

}
