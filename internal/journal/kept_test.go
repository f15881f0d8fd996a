package journal

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/cleaner"
	"trine/internal/journal/cleaner/collect"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
)

// newKeepingFixture returns a journal whose format has kept files. Its spans end only at their age limit.
func newKeepingFixture(t *testing.T, configure ...func(*Options)) *fixture {
	t.Helper()
	f := newFixture(t, append([]func(*Options){func(o *Options) { o.SegmentBytes = 1 << 30 }}, configure...)...)
	f.ok(f.j.Mark(core.SafeDefaultsVersion))
	return f
}

// produce makes calls in which each stream appends an entry of the given size.
func (f *fixture) produce(calls, size int, ids ...core.StreamID) {
	f.Helper()
	for range calls {
		var ws []core.Write
		for _, id := range ids {
			ws = append(ws, f.appending(id, journaltest.Synced, size))
		}
		f.write(ws...)
	}
}

// keepFiles fills and keeps log files, in which each stream has three entries.
func (f *fixture) keepFiles(files int, ids ...core.StreamID) {
	f.Helper()
	for range files {
		f.produce(3, 700, ids...)
		f.recycleLog()
	}
}

func (f *fixture) remove(id core.StreamID) {
	f.Helper()
	f.write(core.Write{Stream: id, Road: journaltest.Synced, Remove: true})
}

func (f *fixture) keptFiles() []string { return f.files(format.KeptSuffix) }

// storedFrames counts the entries of a stream in the kept files, whether or not anything refers to them.
func (f *fixture) storedFrames(id core.StreamID) (n int) {
	for _, name := range f.keptFiles() {
		b := f.read(name)
		for pos := range b {
			if h, _, err := format.ParseFrame(b[pos:]); err == nil && h.Stream == id && h.IsEntry() {
				n++
			}
		}
	}
	return n
}

func streamRange(first, last core.StreamID) (ids []core.StreamID) {
	for id := first; id <= last; id++ {
		ids = append(ids, id)
	}
	return ids
}

func TestLiveLogFilesAreKept(t *testing.T) {
	f := newKeepingFixture(t)
	f.keepFiles(4, 1, 2)
	expect(t, "layout", f.layout(1), "kept 1-12")
	expect(t, "kept files", len(f.keptFiles()), 4)
	expect(t, "copied bytes", f.j.Stats().CopiedBytes, 0)
	expect(t, "size of the stream", f.j.Bytes(1), 12*700)
	f.verify()
	f.restart(powerCut)
	f.keepFiles(1, 1, 2)
	expect(t, "layout after a restart", f.layout(1), "kept 1-15")
	f.verify()
}

func TestEarlierFormatHasNoKeptFiles(t *testing.T) {
	f := newFixture(t)
	f.ok(f.j.Mark(core.SafeDefaultsVersion - 1))
	f.keepFiles(1, 1, 2)
	expect(t, "layout", f.layout(1), "segment 1-3")
}

func TestSmallExtentsOfFewStreamsStayInPlace(t *testing.T) {
	f := newKeepingFixture(t)
	f.produce(15, 300, 1, 2)
	f.recycleLog()
	expect(t, "copied bytes", f.j.Stats().CopiedBytes, 0)
	f.verify()
}

func TestSmallExtentsAreCopiedOnlyWhileTheCleanerKeepsUp(t *testing.T) {
	for _, streams := range []core.StreamID{4, 40} {
		f, ids := newKeepingFixture(t), streamRange(1, streams)
		callsPerFile := int(f.opt.LogBytes) / 200 / len(ids)
		f.produce(callsPerFile, 150, ids...)
		f.recycleLog()
		expect(t, "kept files at a low rate", len(f.keptFiles()), 0)

		copied := f.j.Stats().CopiedBytes
		f.produce(8*callsPerFile, 150, ids...)
		f.clean(1000)
		f.produce(2*callsPerFile, 150, ids...)
		f.clean(1000)
		expect(t, "bytes copied at a high rate", f.j.Stats().CopiedBytes-copied, 0)
		expect(t, "log files", f.j.Stats().LogFiles, f.opt.LogFiles+1)
		expect(t, "spans", strings.Count(f.layout(1), "kept"), 1)

		kept := len(f.keptFiles())
		f.produce(callsPerFile, 150, ids...)
		f.clean(60_000)
		expect(t, "files kept after the load has ended", len(f.keptFiles())-kept, 0)
		f.verify()
	}
}

func TestSlowStreamIsCopiedOutOfKeptFiles(t *testing.T) {
	f := newKeepingFixture(t)
	f.append(9, journaltest.Synced, 150)
	f.produce(100, 300, 1, 2, 3)
	f.clean(1000)
	expect(t, "layout of the slow stream", f.layout(9), "pack 1-1")
	expect(t, "its originals", f.storedFrames(9), 0)
	expect(t, "a busy stream is kept", strings.HasPrefix(f.layout(1), "kept 1-"), true)
	f.verify()
}

func TestConsumedQueueIsNotKept(t *testing.T) {
	f := newKeepingFixture(t)
	f.produce(9, 700, 1)
	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Checkpoint: journaltest.CheckpointAt(9), Reclaim: &core.Reclaim{Below: 8}})
	f.recycleLog()
	expect(t, "layout", f.layout(1), "segment 9-9")
	expect(t, "kept files", len(f.keptFiles()), 0)
}

func TestSpansEndAtTheLimitsOfSegments(t *testing.T) {
	f := newKeepingFixture(t)
	f.keep(1, core.Keep{SegmentBytes: 1400})
	f.keep(2, core.Keep{SegmentMs: 1})
	f.keepFiles(1, 1, 2)
	f.now += core.MinSegmentSpanMs + 1
	f.keepFiles(1, 2, 3)
	expect(t, "by size", f.layout(1), "kept 1-2, kept 3-3")
	expect(t, "by age", f.layout(2), "kept 1-3, kept 4-6")
	f.verify()
}

func TestDeletedStreamIsErasedFromKeptFiles(t *testing.T) {
	f := newKeepingFixture(t, func(o *Options) { o.LogBytes = 32 << 10 })
	f.keepFiles(2, streamRange(1, 12)...)
	f.clean(1000)
	f.remove(5)
	f.clean(1000)
	f.clean(collect.QuietMs)
	expect(t, "entries of a small stream before the deadline", f.storedFrames(5), 6)
	f.clean(core.Stamp(f.opt.PurgeMs / 2))
	expect(t, "entries after the deadline", f.storedFrames(5), 0)
	expect(t, "copied bytes", f.j.Stats().CopiedBytes, 0)
	f.verify()

	f.remove(6)
	f.restart(killed)
	erased := f.fs.trace(func() { f.clean(1000) }, "erase kept")
	expect(t, "entries after a restart", f.storedFrames(6), 0)
	expect(t, "holes, without those of the previous process", sizesOf(erased), slices.Repeat([]int{700}, 6))
	f.verify()
}

func TestKeptFileHasNoRecordsOfItsEarlierUse(t *testing.T) {
	f := newKeepingFixture(t)
	f.produce(60, 700, 1)
	f.remove(1)
	f.recycleLog()
	f.keepFiles(3, 2)
	f.clean(1000)
	expect(t, "kept files", len(f.keptFiles()), 3)
	expect(t, "entries of the removed stream", f.storedFrames(1), 0)
}

func TestRetentionFreesKeptFiles(t *testing.T) {
	f := newKeepingFixture(t)
	f.keep(1, core.Keep{MsMax: 1000})
	f.keep(2, core.Keep{MsMax: 200_000})
	f.keepFiles(3, 1, 2)
	f.checkpoint(1, 9)
	f.checkpoint(2, 9)
	f.clean(cleaner.RoundMs)
	f.clean(collect.QuietMs)
	expect(t, "entries with the short retention", f.storedFrames(1), 0)
	expect(t, "entries with the long retention", f.storedFrames(2), 9)
	f.verify()
	erased := f.fs.trace(func() { f.clean(200_000) }, "erase kept")
	expect(t, "kept files", len(f.keptFiles()), 0)
	expect(t, "holes in files that expire", len(erased), 0)
	f.verify()
}

func TestGarbageIsErasedAtOnceIfSpaceIsScarce(t *testing.T) {
	f := newKeepingFixture(t)
	f.keepFiles(1, 1, 2)
	f.clean(1000)
	f.remove(1)
	f.fs.free = 4000
	f.clean(1)
	expect(t, "entries", f.storedFrames(1), 0)
}

func TestSparseKeptFilesAreRewritten(t *testing.T) {
	f := newKeepingFixture(t)
	for round := range 3 {
		f.keepFiles(2, streamRange(1, 6)...)
		for _, id := range streamRange(2, 6) {
			f.remove(id)
		}
		f.clean(1000)
		f.clean(collect.QuietMs)
		expect(t, "layout", f.layout(1), fmt.Sprint("segment 1-", 6*(round+1)))
		expect(t, "kept files", len(f.keptFiles()), 0)
		f.verify()
	}
}

func TestQueueFreesItsSpans(t *testing.T) {
	f := newKeepingFixture(t, func(o *Options) { o.SegmentBytes = 2100 })
	f.keepFiles(3, 1)
	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Checkpoint: journaltest.CheckpointAt(9),
		Reclaim: &core.Reclaim{Below: 6, Keep: []core.OffsetRange{{From: 4, To: 4}}}})
	f.clean(cleaner.RoundMs)
	expect(t, "layout", f.layout(1), "segment 5-5, kept 7-9")
	expect(t, "kept files", len(f.keptFiles()), 1)
	f.verify()
}

func TestSpanIsCompacted(t *testing.T) {
	f := newKeepingFixture(t)
	for i := range 4 {
		f.put(1, journaltest.Synced, "key", fmt.Sprint(i, strings.Repeat("v", 700)))
	}
	f.recycleLog()
	expect(t, "layout before", f.layout(1), "kept 1-4")
	f.keep(1, core.Keep{Compact: true})
	f.checkpoint(1, 4)
	f.clean(cleaner.RoundMs)
	expect(t, "entries", f.indexes(1), []core.Index{4})
	expect(t, "kept files", len(f.keptFiles()), 0)
	f.verify()
}

func TestSeekInASpanReadsFewTables(t *testing.T) {
	f := newKeepingFixture(t)
	for range 64 {
		f.now++
		for range 3 {
			m := f.model(1)
			f.write(core.Write{Stream: 1, Road: journaltest.Synced,
				Entries: []core.Entry{journaltest.RecordsEntry(m.last+1, m.next, f.now, [2]string{"k", strings.Repeat("v", 700)})}})
		}
		f.recycleLog()
		f.keepFiles(1, 2) // a file that the span covers, but does not use
	}
	for _, from := range []core.Offset{0, 1, 3, 100, 191} {
		var es []core.Entry
		opened := f.fs.trace(func() {
			var err error
			es, err = f.j.Load(core.Load{Stream: 1, From: from, BytesMax: 1})
			f.ok(err)
		}, "open kept")
		if len(es) != 1 || es[0].Base != from || len(opened) > 20 {
			t.Errorf("load from %d returns the entries %v, and opens %d files", from, indexesOf(es), len(opened))
		}
	}
	offset, _, err := f.j.FindStamp(1, f.now-10)
	f.ok(err)
	expect(t, "offset by timestamp", offset, 3*53)
}

func TestRecordsAreLoadedFromASpanByPosition(t *testing.T) {
	f := newKeepingFixture(t)
	f.keepFiles(2, 1, 2)
	var positions []int64
	es, err := f.j.Load(core.Load{Stream: 1, BytesMax: 1 << 20, Positions: &positions})
	f.ok(err)
	var wanted []core.StoredRecord
	for i, e := range es {
		wanted = append(wanted, core.StoredRecord{Offset: e.Base, Position: positions[i], Length: 100, Checksum: crc32.Checksum(e.Data[:100], Castagnoli)})
	}
	found, err := f.j.Load(core.Load{Stream: 1, Records: wanted})
	f.ok(err)
	expect(t, "records", len(found), 6)
}

func TestStartReadsNoKeptFiles(t *testing.T) {
	f := newKeepingFixture(t)
	f.keepFiles(10, 1, 2)
	f.checkpoint(1, 30)
	f.checkpoint(2, 30)
	f.restart(powerCut)
	expect(t, "a kept file was used", slices.ContainsFunc(f.fs.calls, func(c diskCall) bool { return strings.HasSuffix(c.name, format.KeptSuffix) }), false)
}

func TestLargeCallIsLoggedInTheOrderOfStreams(t *testing.T) {
	f := newKeepingFixture(t, func(o *Options) { o.LogBytes = 1 << 20 })
	var ws []core.Write
	for i := range core.Index(20) {
		for _, id := range []core.StreamID{3, 1, 2} {
			ws = append(ws, core.Write{Stream: id, Road: journaltest.Synced, Entries: []core.Entry{journaltest.SizedEntry(i+1, 2000, 1)}})
		}
	}
	f.write(ws...)
	f.recycleLog()
	f.clean(1000)
	f.remove(1)
	f.remove(2)
	f.clean(1000)
	expect(t, "holes", len(f.fs.trace(func() { f.clean(collect.QuietMs) }, "erase kept")), 1)
	f.verify()
}
