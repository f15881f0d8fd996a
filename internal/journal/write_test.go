package journal

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/wal"
	"trine/internal/journal/writer"
)

func TestWritesThatDoNotFitTheLogAreRefused(t *testing.T) {
	type writes = []core.Write
	ofKind := func(kind core.EntryKind) []core.Entry { return []core.Entry{{Index: 6, Base: 5, Kind: kind}} }
	// The stream has 5 entries and a checkpoint at 2. results has a letter for each write: accepted, invalid or full.
	for name, c := range map[string]struct {
		ws      writes
		results string
		last    core.Index
	}{
		"next entries":                {writes{{Entries: journaltest.EntriesAt(6, 7)}, {Entries: journaltest.EntriesAt(8)}}, "aa", 8},
		"repeated entry":              {writes{{Entries: journaltest.EntriesAt(5)}}, "i", 5},
		"gap inside":                  {writes{{Entries: journaltest.EntriesAt(6, 8)}}, "i", 5},
		"after refused entries":       {writes{{Entries: journaltest.EntriesAt(7)}, {Entries: journaltest.EntriesAt(6)}, {Cut: 5}, {Install: journaltest.CheckpointAt(9)}, {Trim: 1}}, "ifffa", 5},
		"after an invalid cut":        {writes{{Cut: 2}, {Entries: journaltest.EntriesAt(6)}}, "ia", 6},
		"highest kind":                {writes{{Entries: ofKind(63)}}, "a", 6},
		"kind of a note":              {writes{{Entries: ofKind(64)}}, "i", 5},
		"no kind":                     {writes{{Entries: ofKind(0)}}, "i", 5},
		"fill with gaps":              {writes{{Fill: true, Entries: journaltest.EntriesAt(2, 9)}, {Entries: journaltest.EntriesAt(6)}}, "aa", 6},
		"fill with a repetition":      {writes{{Fill: true, Entries: journaltest.EntriesAt(9, 9)}}, "i", 5},
		"cut of the last entry":       {writes{{Cut: 5}, {Entries: journaltest.EntriesAt(5, 6)}}, "aa", 6},
		"cut above the checkpoint":    {writes{{Cut: 3, Entries: journaltest.EntriesAt(3)}}, "a", 3},
		"gap after a cut":             {writes{{Cut: 3, Entries: journaltest.EntriesAt(4)}}, "i", 5},
		"cut after the end":           {writes{{Cut: 9}, {Cut: 9, Entries: journaltest.EntriesAt(6)}}, "aa", 6},
		"cut of a new checkpoint":     {writes{{Checkpoint: journaltest.CheckpointAt(4)}, {Cut: 4}}, "ai", 5},
		"checkpoint at the end":       {writes{{Checkpoint: journaltest.CheckpointAt(6)}, {Checkpoint: journaltest.CheckpointAt(5)}}, "ia", 5},
		"checkpoint of its entries":   {writes{{Entries: journaltest.EntriesAt(6, 7), Checkpoint: journaltest.CheckpointAt(7)}}, "a", 7},
		"checkpoint of a fill":        {writes{{Fill: true, Entries: journaltest.EntriesAt(9), Checkpoint: journaltest.CheckpointAt(6)}}, "i", 5},
		"checkpoint of a cut entry":   {writes{{Cut: 4, Checkpoint: journaltest.CheckpointAt(4)}}, "i", 5},
		"install and entries":         {writes{{Install: journaltest.CheckpointAt(7), Above: 5, Entries: journaltest.EntriesAt(8)}}, "a", 8},
		"install, then entries":       {writes{{Install: journaltest.CheckpointAt(7)}, {Cut: 7}, {Entries: journaltest.EntriesAt(8)}}, "aia", 8},
		"install above the end":       {writes{{Install: journaltest.CheckpointAt(7), Above: 6}}, "i", 5},
		"install below what it keeps": {writes{{Install: journaltest.CheckpointAt(3), Above: 4}, {Install: journaltest.CheckpointAt(3), Above: 3}}, "ia", 3},
		"older install and cut":       {writes{{Install: journaltest.CheckpointAt(1), Cut: 2}}, "a", 1},
		"remove and entries":          {writes{{Remove: true, Cut: 1, Entries: journaltest.EntriesAt(1)}}, "a", 1},
		"remove, then entries":        {writes{{Remove: true}, {Entries: journaltest.EntriesAt(1, 2)}, {Cut: 2}}, "aaa", 1},
		"remove and vote":             {writes{{Remove: true, State: &core.HardState{Epoch: 2}}}, "a", 0},
	} {
		for _, road := range writePaths {
			f := newFixture(t)
			f.write(core.Write{Stream: format.StreamMax, Road: road, Entries: journaltest.EntriesAt(1, 2, 3, 4, 5), Checkpoint: journaltest.CheckpointAt(2)})
			f.clean(0)
			for i := range c.ws {
				c.ws[i].Stream, c.ws[i].Road = format.StreamMax, road
			}
			refused, err := f.submit(c.ws...)
			f.ok(err)
			results := slices.Repeat([]byte{'a'}, len(c.ws))
			for _, r := range refused {
				results[r.ID] = map[core.Kind]byte{core.Invalid: 'i', core.Full: 'f'}[core.KindOf(r.Err)]
			}
			what := fmt.Sprint(name, " on path ", road)
			expect(t, what, string(results), c.results)
			f.checkInvariants()
			f.restart(killed)
			f.expectRecovered([]core.Index{c.last}, nil)
			expect(t, what+": recovered path", f.j.index.GetLocked(format.StreamMax).Path, road)
		}
	}
	for _, id := range []core.StreamID{0, format.StreamMax + 1} {
		expectError(t, "stream ID", newFixture(t).try(core.Write{Stream: id, Trim: 1}), "out of range")
	}
}

func TestOnlyBatchesAndFillsRespectTheReserve(t *testing.T) {
	batch, ledger := journaltest.EntriesAt(1), []core.Entry{journaltest.LedgerEntry(1, 0, 1, 10)}
	for name, c := range map[string]struct {
		w     core.Write
		floor int64 // the most free space at which it is refused
	}{
		"batch":            {core.Write{Entries: batch}, 1000},
		"half":             {core.Write{Entries: batch, Reserve: core.ReserveHalf}, 500},
		"batch and ledger": {core.Write{Entries: append(batch, journaltest.LedgerEntry(2, 1, 1, 10))}, 1000},
		"fill":             {core.Write{Entries: ledger, Fill: true}, 1000},
		"ledger":           {core.Write{Entries: ledger}, 0},
	} {
		for _, road := range writePaths {
			f := newFixture(t, func(o *Options) { o.ReserveBytes = 1000 })
			c.w.Stream, c.w.Road = 1, road
			if f.fs.free = c.floor; c.floor > 0 {
				expect(t, name, core.KindOf(f.try(c.w)), core.Full)
				expect(t, "streams", f.j.Stats().Streams, 0)
			}
			f.fs.free++
			f.write(c.w)
		}
	}

	f := newFixture(t, func(o *Options) { o.ReserveBytes = 1000 })
	f.append(1, journaltest.Unsynced, 200)
	f.fs.during("write seg", func() {
		f.fs.free = 1500
		expect(t, "write beside another one", core.KindOf(f.try(f.appending(2, journaltest.Synced, 200))), core.Full)
		expect(t, "cramped", f.j.NearlyFull(), true)
		f.fs.free++
		f.append(2, journaltest.Synced, 200)
		expect(t, "cramped", f.j.NearlyFull(), false)
	})
	f.write(f.appending(1, journaltest.Unsynced, 200, 300))
	f.fs.free = 1
	f.fs.fail(syscall.EIO, "get space")
	f.append(2, journaltest.Synced, 200)
	expect(t, "cramped with unknown space", f.j.NearlyFull(), false)
}

func TestWritesLogOnlyWhatChanges(t *testing.T) {
	const batch = uint8(core.EntryBatch)
	type notes = [][]uint8
	vote := &core.HardState{Epoch: 1}
	f := newFixture(t, largeFiles)
	for i, c := range []struct {
		ws      []core.Write
		want    notes
		flushes int // of segments
		locked  bool
	}{
		{[]core.Write{{Road: journaltest.Synced, Keep: &core.Keep{}, Stream: 2}}, notes{{format.NoteRetention}}, 0, false},
		{[]core.Write{{Road: journaltest.Synced, State: vote}, {Road: journaltest.Synced, State: vote}}, notes{{format.NoteWritePath, format.NoteState, format.NoteState}}, 0, true},
		{[]core.Write{{State: vote}}, notes{{format.NoteState}}, 0, false},
		{[]core.Write{{Road: journaltest.Synced, Entries: journaltest.EntriesAt(1)}, {Road: journaltest.Synced, Cut: 2}}, notes{{batch}}, 0, false},
		{[]core.Write{{Entries: journaltest.EntriesAt(2)}, {Entries: journaltest.EntriesAt(3)}}, notes{{format.NoteWritePath, format.NoteSegment}}, 0, true},
		{[]core.Write{{Entries: journaltest.EntriesAt(4), Checkpoint: journaltest.CheckpointAt(1)}}, nil, 0, false},
		{[]core.Write{{Trim: 1}}, notes{{format.NoteTrim}}, 0, true},
		{[]core.Write{{Entries: journaltest.EntriesAt(5), Trim: 2}}, notes{{format.NoteTrim}}, 1, true},
		{[]core.Write{{Cut: 5}, {Cut: 4}}, notes{{format.NoteFlushed, format.NoteTruncate, format.NoteTruncate}}, 1, true},
		{[]core.Write{{Entries: journaltest.EntriesAt(4)}}, notes{{format.NoteSegment}}, 0, true},
		{[]core.Write{{Aside: true, Road: journaltest.Synced, Fill: true, Entries: journaltest.EntriesAt(5)}, {Fill: true, Entries: journaltest.EntriesAt(7)}}, notes{{format.NoteSegment}}, 0, true},
		{[]core.Write{{Aside: true, Fill: true, Entries: journaltest.EntriesAt(8)}}, nil, 0, false},
		{[]core.Write{{Aside: true, Fill: true, Sync: true, Entries: journaltest.EntriesAt(9)}}, nil, 2, false},
		{[]core.Write{{Road: journaltest.Synced, Entries: journaltest.EntriesAt(5)}, {Road: journaltest.Synced, Entries: journaltest.EntriesAt(6)}},
			notes{{format.NoteFlushed, format.NoteFlushed, format.NoteWritePath, batch, batch}}, 2, true},
		{[]core.Write{{Install: journaltest.CheckpointAt(9)}}, notes{{format.NoteWritePath, format.NoteInstall}}, 0, true},
	} {
		for k := range c.ws {
			c.ws[k].Stream = max(c.ws[k].Stream, 1)
		}
		flushes, locked := 0, false
		f.fs.hook = func(call diskCall) error {
			if call.String() == "sync seg" {
				flushes++
			}
			locked = locked || call.String() == "sync wal" && slices.Contains(f.j.flusher.Locks.Held(), 1)
			return nil
		}
		expect(t, fmt.Sprint("notes of call ", i), f.logged(func() { f.write(c.ws...) }), c.want)
		expect(t, fmt.Sprint("flushes and lock of call ", i), fmt.Sprint(flushes, locked), fmt.Sprint(c.flushes, c.locked))
		f.checkInvariants()
	}
}

func TestTruncationOfAnUnappliedWriteKeepsTheOffsetsInOrder(t *testing.T) {
	f := newFixture(t)
	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Entries: journaltest.EntriesAt(1, 2, 3, 4)}, core.Write{Stream: 1, Road: journaltest.Synced, Cut: 2})
	f.append(1, journaltest.Synced, 200)
	f.verify()
	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Entries: journaltest.EntriesAt(3, 4, 5)})
	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Cut: 5})
	expect(t, "bytes after the end", fmt.Sprint(f.j.BytesFrom(1, 4)), "0 0")
	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Install: journaltest.CheckpointAt(9), Above: 2})
	expect(t, "bytes after the kept entries", fmt.Sprint(f.j.BytesFrom(1, 2)), "0 0")
}

func TestCountersMatchTheCallsOfTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		delays := []time.Duration{0, 500 * time.Microsecond, 501 * time.Microsecond, 11 * time.Second}
		f.fs.hook = func(c diskCall) error {
			if c.String() == "sync wal" {
				time.Sleep(delays[0])
				delays = delays[1:]
			}
			return nil
		}
		writes := f.fs.trace(func() {
			f.write(f.appending(1, journaltest.Synced, 200), f.appending(2, journaltest.Synced, 200))
			f.append(3, journaltest.Unsynced, 200, 300)
			f.ok(f.j.RecordFlush())
			f.ok(f.j.RecordFlush())
		}, "write wal")
		f.fs.heal()
		want := Stats{Streams: 3, LogFiles: 1, LogBytes: int64(writes[1].size + writes[2].size + writes[3].size), LogWrites: 3, Flushes: 4,
			SegmentBytes: 500, Unflushed: 500, FilesOpen: 1}
		got := f.j.Stats()
		expect(t, "flush times", fmt.Sprintf("%v %.6f", got.FlushTimes.Counts, got.FlushTimes.Seconds), "[2 1 0 0 0 0 0 0 0 0 0 0 0 1] 11.001001")
		got.FlushTimes = wal.FlushTimes{}
		expect(t, "counters", got, want)

		f.did(f.j.flusher.FlushDue(0, true))
		f.append(3, journaltest.Unsynced, 250)
		expect(t, "unflushed after a flush", f.j.Stats().Unflushed, 250)
		f.append(3, journaltest.Unsynced, 4000, 150)
		expect(t, "unflushed in the next segment", f.j.Stats().Unflushed, 150)
		for _, c := range []struct {
			how  shutdown
			want string
		}{{killed, "[[]]"}, {killed, "[]"}, {closed, "[]"}} {
			f.restart(c.how)
			expect(t, "writes of RecordFlush after a start", f.logged(func() { f.ok(f.j.RecordFlush()) }), c.want)
		}
	})
}

func TestLogFileEndsBeforeAWriteThatExceedsIt(t *testing.T) {
	const used = wal.DataStart + wal.WriteHeaderBytes + format.HeaderBytes + 200 + 32 // with the note of the write path, and the trailer
	for size, want := range map[int]int{300: 1, 301: 2} {
		f := newFixture(t, func(o *Options) { o.LogBytes = used + wal.WriteHeaderBytes + 300 })
		f.append(1, journaltest.Synced, 200, size)
		expect(t, fmt.Sprint("files after ", size, " bytes"), len(f.files(".wal")), want)
	}

	f := newFixture(t)
	f.ok(f.j.log.Rotate())
	f.append(1, journaltest.Synced, 200)
	calls := f.fs.trace(func() { f.ok(f.j.log.Rotate()); f.ok(f.j.log.Rotate()); f.append(1, journaltest.Synced, 20_000) })
	expect(t, "calls", calls, "[create wal syncdir wal write wal sync wal get space write wal sync wal]")

	for _, cause := range []error{nil, syscall.EIO} {
		f := newFixture(t)
		w := f.unflushedWrite(1, 1)
		f.fs.fail(cause, "sync wal")
		if err := f.j.log.Rotate(); cause != nil {
			expectError(t, "flush of the previous file", err, cause.Error())
			continue
		}
		expect(t, "calls for a flushed write", f.fs.trace(func() { f.ok(f.j.log.Sync(w.Seq)) }), "[]")
		expect(t, "entries", lastIndex(f.afterPowerCut(1)), 1)
		expect(t, "flushes, including two of file headers", f.j.Stats().Flushes, 3)
	}
}

func TestLogGrowsByZerosOnlyWhereThatHelps(t *testing.T) {
	const overhead, grow = wal.WriteHeaderBytes + 32, 8 << 10
	f := newFixture(t, func(o *Options) { o.LogGrowBytes, o.LogBytes = grow, 20<<10 })
	size := func(write int) int {
		f.append(1, journaltest.Synced, write-overhead)
		return len(f.read(f.j.log.Active().Name))
	}
	expect(t, "after a large write", size(4096-format.HeaderBytes), grow)
	expect(t, "after a write above an eighth", size(grow/8+8), grow+grow/8+8)
	expect(t, "after an eighth", size(grow/8), 2*grow)
	writes := f.fs.trace(func() { size(grow - 3*grow/8 - 8); size(grow / 8) }, "write wal")
	expect(t, "writes up to the end of the zeros", len(writes), 2)
	expect(t, "at the limit", size(256), 20<<10)

	f.fs.fail(syscall.ENOSPC, "write wal")
	expect(t, "write", core.KindOf(f.try(f.appending(1, journaltest.Synced, 200))), core.Full)
	f.fs.heal()
	expect(t, "after a refused write", size(256), 20<<10)

	f.recycleLog()
	f.endLog()
	expect(t, "writes to a reused file", len(f.fs.trace(func() { size(256) }, "write wal")), 1)
	f.verify()
}

func TestLargeGroupIsSplitAndFlushedOnce(t *testing.T) {
	big := func(id core.StreamID, size int) core.Write {
		return core.Write{Stream: id, Road: journaltest.Synced, Entries: []core.Entry{{Index: 1, Kind: core.EntryQueue, Data: make([]byte, size)}}}
	}
	const fills = wal.SplitBytes - wal.WriteHeaderBytes - 2*format.HeaderBytes
	f := newFixture(t, largeFiles)
	f.append(9, journaltest.Synced, 200)
	calls := f.fs.trace(func() { f.write(big(1, fills), big(2, 10), big(3, 10)) })
	expect(t, "calls", calls, "[get space write wal write wal write wal write wal sync wal]") // the first batch has three pieces

	f.fs.failCall(4, syscall.ENOSPC)
	refused, err := f.submit(big(4, fills), big(5, 10), big(6, 10))
	if err != nil || len(refused) != 2 || refused[0].ID != 1 || refused[1].ID != 2 {
		t.Fatalf("refused %v: %v", refused, err)
	}
	expect(t, "streams", f.j.Stats().Streams, 5)
	expect(t, "last call", f.fs.calls[len(f.fs.calls)-1], "sync wal")
	for i, w := range f.j.synced.Batches() {
		if w.File != nil || slices.ContainsFunc(w.Requests[:cap(w.Requests)], func(w *core.Write) bool { return w != nil }) {
			t.Errorf("write %d still refers to its file or its messages", i)
		}
	}
}

func TestUnsyncedWritesAreGatheredUpToALimit(t *testing.T) {
	const frame = format.HeaderBytes + format.LargeDataBytes
	for name, c := range map[string]struct{ frames, writes []int }{
		"small":           {[]int{200, 300}, []int{500}},
		"largest to copy": {[]int{200, frame, 300}, []int{frame + 500}},
		"not copied":      {[]int{200, frame + 1, 300}, []int{200 + format.HeaderBytes, format.LargeDataBytes + 1, 300}},
		"in pieces":       {[]int{format.HeaderBytes + 100_041}, []int{format.HeaderBytes, 100_040, 1}}, // up to a sector boundary
		"limit":           {[]int{format.LargeDataBytes, format.LargeDataBytes, format.LargeDataBytes, format.LargeDataBytes, 200}, []int{writer.GatherBytes, 200}},
	} {
		f := newFixture(t, largeFiles, func(o *Options) { o.LargeBytes = 100_000 })
		f.append(1, journaltest.Unsynced, 200)
		w := f.appending(1, journaltest.Unsynced, c.frames...)
		for n := range c.writes {
			f.fs.failCall(1+n, syscall.ENOSPC)
			expect(t, name+" without space", core.KindOf(f.try(w)), core.Full)
		}
		expect(t, name, sizesOf(f.fs.trace(func() { f.write(w) }, "write seg")), c.writes)
		f.checkContents()
		if f.j.unsynced.SegmentBuffer() == 0 {
			t.Errorf("%s: the buffer is not kept", name)
		}
	}
}

func TestRefusedAppendRefusesWhatDependsOnIt(t *testing.T) {
	f := newFixture(t)
	f.write(f.appending(1, journaltest.Unsynced, 200), f.appending(2, journaltest.Unsynced, 200))
	f.fs.failCall(1, syscall.ENOSPC)
	refused, err := f.submit(core.Write{Stream: 1, Entries: journaltest.EntriesAt(2)}, core.Write{Stream: 2, Entries: journaltest.EntriesAt(2)},
		core.Write{Stream: 1, Entries: journaltest.EntriesAt(3)}, core.Write{Stream: 1, Reclaim: &core.Reclaim{}}, core.Write{Stream: 1, Checkpoint: journaltest.CheckpointAt(3)})
	if err != nil || len(refused) != 3 || refused[0].ID != 0 || refused[1].ID != 2 || refused[2].ID != 4 {
		t.Fatalf("refused %v: %v", refused, err)
	}
	f.append(1, journaltest.Unsynced, 200)
	f.verify()
}

func TestLargeWriterKeepsTheOrderAndPathOfItsWrites(t *testing.T) {
	f := newFixture(t, func(o *Options) { o.LargeBytes = 1000 })
	entry := func(i core.Index, size int) []core.Entry {
		return []core.Entry{journaltest.SizedEntry(i, format.HeaderBytes+size, 1)}
	}
	expect(t, "large second entry", f.j.IsLarge(&core.Write{Entries: append(journaltest.EntriesAt(1), entry(2, 1000)...)}), true)
	expect(t, "large fill", f.j.IsLarge(&core.Write{Entries: entry(1, 1000), Fill: true}), false)
	ws := []core.Write{{Stream: 1, Road: journaltest.Synced, Entries: entry(1, 1000)}, {Stream: 1, Road: journaltest.Synced, Entries: entry(2, 2001)},
		{ID: 7, Stream: 2, Entries: entry(2, 1000)}, {Stream: 1, Entries: entry(3, 1000)}, {Stream: 1, Road: journaltest.Synced, Entries: entry(4, 999)}}
	writes := f.fs.trace(func() {
		if refused, err := f.j.NewLargeWriter().Write(ws); err != nil || len(refused) != 1 || refused[0].ID != 7 {
			t.Fatalf("refused %v: %v", refused, err)
		}
	}, "write seg")
	expect(t, "writes", sizesOf(writes), []int{format.FileHeaderBytes, format.HeaderBytes, 1000, format.FileHeaderBytes, format.HeaderBytes, 1000, 1000, 1, format.FileHeaderBytes, format.HeaderBytes + 1000})
	expect(t, "parts", f.layout(1), "segment 1-1, segment 2-2, segment 3-3, log 4-4")
	f.checkInvariants()

	f.fs.fail(syscall.EIO, "create seg")
	_, err := f.j.NewLargeWriter().Write([]core.Write{{Stream: 3, Entries: entry(1, 1000)}, {Stream: 4, Road: journaltest.Synced}})
	expectError(t, "failed write", err, "input/output error")
}

func TestFlushedWritesBecomeVisibleInTheirOrder(t *testing.T) {
	for want, release := range map[string]func(f *fixture, first *wal.Batch){
		"":                    func(f *fixture, first *wal.Batch) { f.ok(f.j.pipeline.Apply(first)) },
		"writes are disabled": func(f *fixture, _ *wal.Batch) { f.j.dir.Fail(syscall.EIO) },
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t)
			first, second := f.unflushedWrite(1, 1), f.unflushedWrite(2, 1)
			done := make(chan error, 1)
			go func() { done <- f.j.pipeline.Apply(second) }()
			synctest.Wait()
			expect(t, "visible streams", f.j.Stats().Streams, 0)
			release(f, first)
			expectError(t, "second write", <-done, want)
		})
	}
}

func TestWritersKeepOnlyUsefulBuffers(t *testing.T) {
	memory := make([]byte, format.LargeDataBytes)
	f := newFixture(t, largeFiles)
	f.write(f.appending(1, journaltest.Synced, 40_000, 40_000))
	expect(t, "capacity for a large write", f.j.synced.Batches()[0].Cap(), wal.WriteHeaderBytes+format.HeaderBytes+80_000+format.LargeSlackBytes)
	for size, kept := range map[int]int{100: 1, format.LargeDataBytes: 0} {
		f.write(core.Write{Stream: 2, Install: &core.Checkpoint{Machine: memory[:size]}})
		expect(t, "buffers of the unsynced path", len(f.j.unsynced.Batches()), kept)
	}
}
