package journal

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"trine/internal/core"
)

// logFiles returns a journal with the given number of full log files, each with an entry of 200 bytes.
func logFiles(t *testing.T, n int) *fixture {
	f := newFixture(t, func(o *Options) { o.LogFiles = 2 })
	for range n {
		f.append(1, synced, 200)
		f.ok(f.j.beginLog())
	}
	return f
}

func TestOldestLogFilesAreRecycledAndReused(t *testing.T) {
	for budget, want := range map[int64]int64{-1: 5, 0: 5, 1: 1, 400: 2, 401: 3} {
		f := logFiles(t, 7)
		f.j.opt.LogBytes = 200 // the files have no garbage
		f.ok(f.j.Clean(f.now, budget))
		expect(t, fmt.Sprint("files and bytes with the budget ", budget), fmt.Sprint(f.j.Stats().Recycled, f.j.Stats().CopiedBytes), fmt.Sprint(want, 200*want))
		expect(t, "spare files", f.j.wal.free, []string{firstLog, "d/wal/00000001.wal", "d/wal/00000002.wal"}[:min(want, 3)])
		f.verify()
		f.restart(killed)
		expect(t, "new files", f.fs.trace(func() { f.append(1, synced, 200) }, "create wal"), "[]")
		f.verify()
	}

	f := logFiles(t, 7)
	f.ok(f.j.Clean(f.now, 1))
	expect(t, "recycled files that are mostly garbage", f.j.Stats().Recycled, 5)

	f = logFiles(t, 2)
	expect(t, "two full files", f.did(f.j.recycle()), false)
	f.restart(killed)
	expect(t, "three full files", f.did(f.j.recycle()), true)

	f = newFixture(t)
	w := f.unflushedWrite(1, 1)
	f.ok(f.j.wal.end())
	f.unflushedWrite(1, 2)
	f.j.early = 1
	expect(t, "file with a write that is not applied", f.did(f.j.recycle()), false)
	f.ok(f.j.apply(w))
	expect(t, "after it is applied", f.did(f.j.recycle()), true)
}

func TestOldPacksAreRewrittenIfTheyAreManyOrMostlyGarbage(t *testing.T) {
	for _, c := range []struct {
		packs   int
		purge   uint64
		extra   int64 // beyond twice the live bytes and packWasteMax
		withLog bool
		want    int
	}{
		{packsMax, 0, 0, true, 0}, {packsMax + 1, 0, 0, false, packsMax / 2}, {5, 2, 0, false, 2}, {packsMax, packsMax, 0, false, packsMax / 2},
		{2, 0, 1, true, 1}, {2, 0, 1, false, 0}, {1, 0, 1, true, 0},
	} {
		j := &Journal{purge: purge{pack: c.purge}, streams: map[core.StreamID]*stream{1: {parts: []part{partOf(inPack, 1, 1, 3), partOf(inLog, 1, 4, 4)}}}}
		for n := range uint64(c.packs) {
			j.packs = append(j.packs, &pack{number: n + 1})
		}
		j.packs[0].size = 2*300 + packWasteMax + c.extra
		expect(t, fmt.Sprintf("%+v", c), len(j.wornPacks(c.withLog)), c.want)
	}
}

func TestRecyclingGroupsPartsBySizeAndAge(t *testing.T) {
	// Generation 1 of the log and pack 1 are recycled. A small run has less than 500 bytes, and a segment at most 900.
	log, segment := func(first, last core.Index) part { return partOf(inLog, 1, first, last) }, partOf(inSegment, 1, 1, 4)
	for name, c := range map[string]struct {
		parts    []part
		separate bool
		want     string
	}{
		"small":             {[]part{segment, log(5, 6), log(7, 8), partOf(inLog, 2, 9, 9)}, false, "[log 5-6, log 7-8 to pack]"},
		"large":             {[]part{log(1, 2), log(3, 5)}, false, "[log 1-2, log 3-5 to segment]"},
		"small, kept pack":  {[]part{partOf(inPack, 1, 1, 1), partOf(inPack, 2, 2, 2), log(3, 3)}, false, "[pack 1-1 to pack log 3-3 to pack]"},
		"large with a pack": {[]part{partOf(inPack, 2, 1, 4), log(5, 5)}, false, "[pack 1-4, log 5-5 to segment]"},
		"only a kept pack":  {[]part{partOf(inPack, 2, 1, 9)}, false, "[]"},
		"for compaction":    {[]part{partOf(inPack, 2, 1, 1)}, true, "[pack 1-1 to segment]"},
		"fills the segment": {[]part{segment, log(5, 9)}, false, "[log 5-9 to segment 1-4]"},
		"exceeds it":        {[]part{segment, log(5, 10)}, false, "[log 5-10 to segment]"},
		"truncated segment": {[]part{segment.with(partCut), log(5, 9)}, false, "[log 5-9 to segment]"},
		"after another log": {[]part{partOf(inLog, 2, 1, 4), log(5, 9)}, false, "[log 5-9 to segment]"},
		"segment is young":  {[]part{segment.between(0, 0), log(5, 9).between(1, 40_000)}, false, "[log 5-9 to segment 1-4]"},
		"segment is old":    {[]part{segment.between(0, 0), log(5, 8).between(1, 40_001), log(9, 9)}, false, "[log 5-8, log 9-9 to segment]"},
		"long time span": {[]part{log(1, 1), log(2, 2).between(0, 10), log(3, 3).between(20, 40_000), log(4, 4).between(40_001, 40_001)}, false,
			"[log 1-1, log 2-2, log 3-3 to pack log 4-4 to pack]"},
	} {
		j := &Journal{opt: Options{SmallBytes: 500, SegmentBytes: 900}, files: newFiles(1)}
		r, m := &recycling{j: j, log: &logFile{gen: 1}, old: []*pack{{number: 1}}}, &move{s: &stream{keep: &core.Keep{SegmentMs: 40_000}}}
		r.planParts(m, c.parts, c.separate)
		var runs []string
		for _, u := range m.runs {
			target := map[bool]string{false: "pack", true: "segment"}[u.own]
			if u.into != nil {
				target = partsText([]part{*u.into})
			}
			runs = append(runs, partsText(u.old)+" to "+target)
		}
		expect(t, name, runs, c.want)
	}
}

func TestChangesDuringRecyclingApplyToTheCopy(t *testing.T) {
	// The checkpoint is at 2, and entry 3 begins in the log.
	for name, c := range map[string]struct {
		w    core.Write
		want string
	}{
		"nothing":           {core.Write{Trim: 1}, "segment 1-6"},
		"cut of the last":   {core.Write{Cut: 6}, "segment 1-5"},
		"cut to one":        {core.Write{Cut: 4}, "segment 1-3"},
		"cut of all":        {core.Write{Cut: 3}, "segment 1-2"},
		"trim of a segment": {core.Write{Trim: 2}, "segment 1-6"},
		"checkpoint":        {core.Write{Checkpoint: checkpointAt(5)}, "segment 1-6"},
		"install":           {core.Write{Install: checkpointAt(9)}, ""},
		"removal":           {core.Write{Remove: true}, ""},
	} {
		for _, call := range []string{"write seg", "rename pack"} {
			t.Run(name+" during "+call, func(t *testing.T) {
				f := newFixture(t)
				f.append(1, synced, 600, 600)
				f.recycleLog()
				f.write(f.appending(1, synced, 300, 300))
				f.append(2, synced, 1000)
				f.write(f.appending(1, synced, 300, 300))
				f.checkpoint(1, 2)
				f.endLog()
				c.w.Stream, c.w.Road = 1, synced
				f.fs.during(call, func() { f.write(c.w) })
				f.did(cleanStep(f.j, f.now, 0))
				if s := f.j.streams[1]; s != nil {
					expect(t, "parts", f.layout(1), c.want)
				}
				f.verify()
				f.append(1, synced, 1100)
				f.recycleLog()
				f.verify()
			})
		}
	}
}

func TestTruncationAmongDroppedEntriesLeavesNoCopy(t *testing.T) {
	old, segment := partOf(inLog, 1, 3, 8), partOf(inSegment, 1, 1, 2)
	for name, c := range map[string]struct {
		u    run
		last core.Index // after the truncation
		want string
	}{
		"before the copy":   {run{made: partOf(inPack, 1, 6, 8)}, 5, "segment 1-2"},
		"at its first":      {run{made: partOf(inPack, 1, 6, 8)}, 6, "segment 1-2, pack 6-6"},
		"after its last":    {run{made: partOf(inPack, 1, 3, 5)}, 5, "segment 1-2, pack 3-5"},
		"appended":          {run{made: partOf(inSegment, 1, 1, 8), into: &segment}, 5, "segment 1-5"},
		"nothing is wanted": {run{}, 8, "segment 1-2"},
	} {
		c.u.old, c.u.moved = []part{old}, true
		got := (&move{runs: []run{c.u}}).apply([]part{segment, partOf(inLog, 1, 3, c.last)})
		expect(t, name, partsText(got), c.want)
		p := got[len(got)-1]
		expect(t, name+": truncated, and end offset", fmt.Sprint(p.flags == partCut, p.next), fmt.Sprint(p.last < c.u.made.last && p != segment, p.last))
	}
}

func TestRecyclingCopiesOnlyWantedEntries(t *testing.T) {
	f := newFixture(t)
	es := slices.Concat(entriesAt(1, 2, 3, 4), []core.Entry{ledgerEntry(5, 4, 1, 10), batchEntry(6, 4, 1, 1, 10), ledgerEntry(7, 5, 1, 10)})
	f.write(core.Write{Stream: 1, Road: synced, Entries: es, Checkpoint: &core.Checkpoint{Index: 6, Next: 5}, Trim: 1,
		Reclaim: &core.Reclaim{Below: 4, Keep: []core.OffsetRange{{From: 0, To: 1}, {From: 3, To: 3}}}})
	f.recycleLog()
	expect(t, "entries", f.indexes(1), "[2 4 6 7]")
	f.verify()
}

// Catch-up entries belong to the leader's checkpoint, which may want more than the replica's own.
func TestRecyclingKeepsAllCatchUpEntries(t *testing.T) {
	f := newFixture(t)
	f.write(core.Write{Stream: 1, Road: synced, Entries: entriesAt(1, 2, 3), Checkpoint: checkpointAt(3), Trim: 3})
	f.write(core.Write{Stream: 1, Road: synced, Fill: true, Entries: entriesAt(1, 2, 3)})
	f.recycleLog()
	f.write(core.Write{Stream: 1, Road: synced, Install: checkpointAt(3)})
	expect(t, "entries", f.indexes(1), "[1 2 3]")
	f.verify()
}

func TestCleanerWritesAndFlushesInPieces(t *testing.T) {
	const half = readBytesMax / 2
	for file, c := range map[string]struct {
		small  int64
		frames []int
		want   []int
	}{
		"seg":  {1, []int{half, half, 200}, []int{segmentHead, readBytesMax, 200}},
		"pack": {1 << 30, []int{half, half - segmentHead, 200}, []int{readBytesMax}},
	} {
		f := newFixture(t, largeFiles, func(o *Options) { o.SmallBytes = c.small })
		f.write(f.appending(1, synced, c.frames...))
		f.endLog()
		f.fs.hook = func(call diskCall) error {
			if call.size == readBytesMax && call.op == "write" {
				return syscall.ENOSPC
			}
			return nil
		}
		f.clean(0)
		expect(t, "parts without space", f.layout(1), "log 1-1, log 2-2, log 3-3")
		f.fs.heal()
		writes := sizesOf(f.fs.trace(func() { f.clean(0) }, "write "+file))
		expect(t, "writes", writes[:len(c.want)], c.want)
		if es, err := f.j.Load(core.Load{Stream: 1, BytesMax: 1 << 30}); len(es) != 3 {
			t.Errorf("loaded %d entries: %v", len(es), err)
		}
	}
}

func TestRemovedStreamIsForgottenOnceNoPackCanReviveIt(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		f := newFixture(t)
		step := func(what string, rewrite int, want bool) {
			t.Helper()
			if restarts {
				f.restart(killed)
			}
			if rewrite > 0 {
				f.j.purge.pack = f.j.packs[rewrite-1].number
			}
			f.recycleLog()
			expect(t, what, f.j.streams[1] != nil, want)
			f.verify()
		}
		f.append(1, synced, 200)
		f.write(core.Write{Stream: 1, Road: synced, Remove: true})
		step("never in a pack", 0, false)
		f.append(1, synced, 200)
		step("in a pack", 0, true)
		f.write(core.Write{Stream: 1, Road: synced, Remove: true})
		step("removed", 0, true)
		f.write(core.Write{Stream: 1, Road: synced, Remove: true})
		step("removed again", 0, true)
		step("its packs are rewritten together", len(f.j.packs), true)
		step("the removal is rewritten", len(f.j.packs), false)
	}
}

func TestPurgeReplacesSharedFilesAfterADeletion(t *testing.T) {
	f := newFixture(t)
	interval := core.Stamp(f.opt.PurgeMs)
	purged := func(elapsed core.Stamp) bool {
		return len(f.fs.trace(func() { f.clean(elapsed) }, "create wal")) > 0
	}
	remove := func(id core.StreamID) { f.write(core.Write{Stream: id, Road: synced, Remove: true}) }
	for id := core.StreamID(1); id <= 3; id++ {
		f.put(id, synced, "key", fmt.Sprint("secret", id))
		f.checkpoint(id, 1)
		f.recycleLog()
	}
	packs := f.files(".pack")
	expect(t, "purge without a deletion", fmt.Sprint(purged(0), purged(interval)), "false false")
	remove(2)
	f.fs.free = 1
	expect(t, "purge on a full disk", purged(0), false)
	f.fs.free = 0
	expect(t, "purge", purged(0), true)
	expect(t, "packs that stay", fmt.Sprint(slices.Contains(f.mem.Names(), packs[1]), slices.Contains(f.mem.Names(), packs[2])), "false true")
	for _, name := range f.mem.Names() {
		if strings.Contains(string(f.read(name)), "secret2") {
			t.Errorf("%s still has the record", name)
		}
	}
	expect(t, "log files", len(f.files(".wal")), 1)
	f.verify()

	f.write(core.Write{Stream: 1, Road: synced, Trim: 1})
	expect(t, "second purge", fmt.Sprint(purged(interval-1), purged(1), purged(interval)), "false true false")
	f.append(3, synced, 200)
	f.write(core.Write{Stream: 3, Road: synced, Cut: 9}, core.Write{Stream: 4, Road: synced, Install: checkpointAt(1)})
	expect(t, "purge after nothing was deleted", purged(interval), false)
	remove(3)
	expect(t, "purge after the clock went back", fmt.Sprint(purged(-10*interval), purged(interval)), "false true")

	f = newFixture(t)
	f.restart(killed)
	expect(t, "purge of an empty journal", fmt.Sprint(purged(0), purged(interval)), "false false")
}

func TestCleanerStopsIfAnyFileThatIsWrittenHasDisappeared(t *testing.T) {
	f := newFixture(t, func(o *Options) { o.FilesMax = 1 })
	f.append(1, unsynced, 200)
	f.append(2, unsynced, 200)
	f.append(3, unsynced, 200)
	f.checkpoint(3, 1)
	f.append(2, unsynced, 200)
	expect(t, "checks", f.fs.trace(func() { f.ok(f.j.attend()) }), "[check wal check seg]")
	f.fs.fail(syscall.EIO, "open seg")
	f.j.Load(core.Load{Stream: 1})
	expect(t, "checks after a failed open", f.fs.trace(func() { f.ok(f.j.attend()) }), "[check wal]")
	f.checkReleased()
}
