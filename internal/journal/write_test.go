package journal

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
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
		"next entries":                {writes{{Entries: entriesAt(6, 7)}, {Entries: entriesAt(8)}}, "aa", 8},
		"repeated entry":              {writes{{Entries: entriesAt(5)}}, "i", 5},
		"gap inside":                  {writes{{Entries: entriesAt(6, 8)}}, "i", 5},
		"after refused entries":       {writes{{Entries: entriesAt(7)}, {Entries: entriesAt(6)}, {Cut: 5}, {Install: checkpointAt(9)}, {Trim: 1}}, "ifffa", 5},
		"after an invalid cut":        {writes{{Cut: 2}, {Entries: entriesAt(6)}}, "ia", 6},
		"highest kind":                {writes{{Entries: ofKind(63)}}, "a", 6},
		"kind of a note":              {writes{{Entries: ofKind(64)}}, "i", 5},
		"no kind":                     {writes{{Entries: ofKind(0)}}, "i", 5},
		"fill with gaps":              {writes{{Fill: true, Entries: entriesAt(2, 9)}, {Entries: entriesAt(6)}}, "aa", 6},
		"fill with a repetition":      {writes{{Fill: true, Entries: entriesAt(9, 9)}}, "i", 5},
		"cut of the last entry":       {writes{{Cut: 5}, {Entries: entriesAt(5, 6)}}, "aa", 6},
		"cut above the checkpoint":    {writes{{Cut: 3, Entries: entriesAt(3)}}, "a", 3},
		"gap after a cut":             {writes{{Cut: 3, Entries: entriesAt(4)}}, "i", 5},
		"cut after the end":           {writes{{Cut: 9}, {Cut: 9, Entries: entriesAt(6)}}, "aa", 6},
		"cut of a new checkpoint":     {writes{{Checkpoint: checkpointAt(4)}, {Cut: 4}}, "ai", 5},
		"checkpoint at the end":       {writes{{Checkpoint: checkpointAt(6)}, {Checkpoint: checkpointAt(5)}}, "ia", 5},
		"checkpoint of its entries":   {writes{{Entries: entriesAt(6, 7), Checkpoint: checkpointAt(7)}}, "a", 7},
		"checkpoint of a fill":        {writes{{Fill: true, Entries: entriesAt(9), Checkpoint: checkpointAt(6)}}, "i", 5},
		"checkpoint of a cut entry":   {writes{{Cut: 4, Checkpoint: checkpointAt(4)}}, "i", 5},
		"install and entries":         {writes{{Install: checkpointAt(7), Above: 5, Entries: entriesAt(8)}}, "a", 8},
		"install, then entries":       {writes{{Install: checkpointAt(7)}, {Cut: 7}, {Entries: entriesAt(8)}}, "aia", 8},
		"install above the end":       {writes{{Install: checkpointAt(7), Above: 6}}, "i", 5},
		"install below what it keeps": {writes{{Install: checkpointAt(3), Above: 4}, {Install: checkpointAt(3), Above: 3}}, "ia", 3},
		"older install and cut":       {writes{{Install: checkpointAt(1), Cut: 2}}, "a", 1},
		"remove and entries":          {writes{{Remove: true, Cut: 1, Entries: entriesAt(1)}}, "a", 1},
		"remove, then entries":        {writes{{Remove: true}, {Entries: entriesAt(1, 2)}, {Cut: 2}}, "aaa", 1},
		"remove and vote":             {writes{{Remove: true, State: &core.HardState{Epoch: 2}}}, "a", 0},
	} {
		for _, road := range writePaths {
			f := newFixture(t)
			f.write(core.Write{Stream: StreamMax, Road: road, Entries: entriesAt(1, 2, 3, 4, 5), Checkpoint: checkpointAt(2)})
			f.clean(0)
			for i := range c.ws {
				c.ws[i].Stream, c.ws[i].Road = StreamMax, road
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
			expect(t, what+": recovered path", f.j.streams[StreamMax].road, road)
		}
	}
	for _, id := range []core.StreamID{0, StreamMax + 1} {
		expectError(t, "stream ID", newFixture(t).try(core.Write{Stream: id, Trim: 1}), "out of range")
	}
}

func TestOnlyBatchesAndFillsRespectTheReserve(t *testing.T) {
	batch, ledger := entriesAt(1), []core.Entry{ledgerEntry(1, 0, 1, 10)}
	for name, c := range map[string]struct {
		w     core.Write
		floor int64 // the most free space at which it is refused
	}{
		"batch":            {core.Write{Entries: batch}, 1000},
		"half":             {core.Write{Entries: batch, Reserve: core.ReserveHalf}, 500},
		"batch and ledger": {core.Write{Entries: append(batch, ledgerEntry(2, 1, 1, 10))}, 1000},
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
	f.append(1, unsynced, 200)
	f.fs.during("write seg", func() {
		f.fs.free = 1500
		expect(t, "write beside another one", core.KindOf(f.try(f.appending(2, synced, 200))), core.Full)
		expect(t, "cramped", f.j.Cramped(), true)
		f.fs.free++
		f.append(2, synced, 200)
		expect(t, "cramped", f.j.Cramped(), false)
	})
	f.write(f.appending(1, unsynced, 200, 300))
	f.fs.free = 1
	f.fs.fail(syscall.EIO, "get space")
	f.append(2, synced, 200)
	expect(t, "cramped with unknown space", f.j.Cramped(), false)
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
		{[]core.Write{{Road: synced, Keep: &core.Keep{}, Stream: 2}}, notes{{NoteKeep}}, 0, false},
		{[]core.Write{{Road: synced, State: vote}, {Road: synced, State: vote}}, notes{{NoteRoad, NoteState, NoteState}}, 0, true},
		{[]core.Write{{State: vote}}, notes{{NoteState}}, 0, false},
		{[]core.Write{{Road: synced, Entries: entriesAt(1)}, {Road: synced, Cut: 2}}, notes{{batch}}, 0, false},
		{[]core.Write{{Entries: entriesAt(2)}, {Entries: entriesAt(3)}}, notes{{NoteRoad, NoteSegment}}, 0, true},
		{[]core.Write{{Entries: entriesAt(4), Checkpoint: checkpointAt(1)}}, nil, 0, false},
		{[]core.Write{{Trim: 1}}, notes{{NoteTrim}}, 0, true},
		{[]core.Write{{Entries: entriesAt(5), Trim: 2}}, notes{{NoteTrim}}, 1, true},
		{[]core.Write{{Cut: 5}, {Cut: 4}}, notes{{NoteFlushed, NoteCut, NoteCut}}, 1, true},
		{[]core.Write{{Entries: entriesAt(4)}}, notes{{NoteSegment}}, 0, true},
		{[]core.Write{{Aside: true, Road: synced, Fill: true, Entries: entriesAt(5)}, {Fill: true, Entries: entriesAt(7)}}, notes{{NoteSegment}}, 1, true},
		{[]core.Write{{Aside: true, Fill: true, Entries: entriesAt(8)}}, nil, 1, false},
		{[]core.Write{{Road: synced, Entries: entriesAt(5)}, {Road: synced, Entries: entriesAt(6)}},
			notes{{NoteFlushed, NoteFlushed, NoteRoad, batch, batch}}, 2, true},
		{[]core.Write{{Install: checkpointAt(9)}}, notes{{NoteRoad, NoteInstall}}, 0, true},
	} {
		for k := range c.ws {
			c.ws[k].Stream = max(c.ws[k].Stream, 1)
		}
		flushes, locked := 0, false
		f.fs.hook = func(call diskCall) error {
			if call.String() == "sync seg" {
				flushes++
			}
			locked = locked || call.String() == "sync wal" && f.j.shape.locked[1]
			return nil
		}
		expect(t, fmt.Sprint("notes of call ", i), f.logged(func() { f.write(c.ws...) }), c.want)
		expect(t, fmt.Sprint("flushes and lock of call ", i), fmt.Sprint(flushes, locked), fmt.Sprint(c.flushes, c.locked))
		f.checkInvariants()
	}
}

func TestTruncationOfAnUnappliedWriteKeepsTheOffsetsInOrder(t *testing.T) {
	f := newFixture(t)
	f.write(core.Write{Stream: 1, Road: synced, Entries: entriesAt(1, 2, 3, 4)}, core.Write{Stream: 1, Road: synced, Cut: 2})
	f.append(1, synced, 200)
	f.verify()
	f.write(core.Write{Stream: 1, Road: synced, Entries: entriesAt(3, 4, 5)})
	f.write(core.Write{Stream: 1, Road: synced, Cut: 5})
	expect(t, "bytes after the end", fmt.Sprint(f.j.BytesFrom(1, 4)), "0 0")
	f.write(core.Write{Stream: 1, Road: synced, Install: checkpointAt(9), Above: 2})
	expect(t, "bytes after the kept entries", fmt.Sprint(f.j.BytesFrom(1, 2)), "0 0")
}

func TestCountersMatchTheCallsOfTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		delays := []time.Duration{500 * time.Microsecond, 501 * time.Microsecond, 11 * time.Second}
		f.fs.hook = func(c diskCall) error {
			if c.String() == "sync wal" {
				time.Sleep(delays[0])
				delays = delays[1:]
			}
			return nil
		}
		writes := f.fs.trace(func() {
			f.write(f.appending(1, synced, 200), f.appending(2, synced, 200))
			f.append(3, unsynced, 200, 300)
			f.ok(f.j.Rest())
			f.ok(f.j.Rest())
		}, "write wal")
		f.fs.heal()
		want := Stats{Streams: 3, LogFiles: 1, LogBytes: int64(writes[1].size + writes[2].size + writes[3].size), LogWrites: 3, Flushes: 3,
			SegmentBytes: 500, Unflushed: 500, FilesOpen: 1}
		got := f.j.Stats()
		expect(t, "flush times", fmt.Sprintf("%v %.6f", got.FlushTimes.Counts, got.FlushTimes.Seconds), "[1 1 0 0 0 0 0 0 0 0 0 0 0 1] 11.001001")
		got.FlushTimes = FlushTimes{}
		expect(t, "counters", got, want)

		f.did(f.j.flushWaiting(0, true))
		f.append(3, unsynced, 250)
		expect(t, "unflushed after a flush", f.j.Stats().Unflushed, 250)
		f.append(3, unsynced, 4000, 150)
		expect(t, "unflushed in the next segment", f.j.Stats().Unflushed, 150)
		for _, c := range []struct {
			how  shutdown
			want string
		}{{killed, "[[]]"}, {killed, "[]"}, {closed, "[]"}} {
			f.restart(c.how)
			expect(t, "writes of Rest after a start", f.logged(func() { f.ok(f.j.Rest()) }), c.want)
		}
	})
}

func TestLogFileEndsBeforeAWriteThatExceedsIt(t *testing.T) {
	const used = LogDataStart + WriteHeadBytes + HeadBytes + 200 + 32 // with the note of the write path, and the trailer
	for size, want := range map[int]int{300: 1, 301: 2} {
		f := newFixture(t, func(o *Options) { o.LogBytes = used + WriteHeadBytes + 300 })
		f.append(1, synced, 200, size)
		expect(t, fmt.Sprint("files after ", size, " bytes"), len(f.files(".wal")), want)
	}

	f := newFixture(t)
	f.ok(f.j.wal.end())
	f.append(1, synced, 200)
	calls := f.fs.trace(func() { f.ok(f.j.wal.end()); f.ok(f.j.wal.end()); f.append(1, synced, 20_000) })
	expect(t, "calls", calls, "[create wal syncdir wal write wal get space write wal sync wal]")

	for _, cause := range []error{nil, syscall.EIO} {
		f := newFixture(t)
		w := f.unflushedWrite(1, 1)
		f.fs.fail(cause, "sync wal")
		if err := f.j.wal.end(); cause != nil {
			expectError(t, "flush of the previous file", err, cause.Error())
			continue
		}
		expect(t, "calls for a flushed write", f.fs.trace(func() { f.ok(f.j.wal.flush(w.seq)) }), "[]")
		expect(t, "entries and flushes", fmt.Sprint(lastIndex(f.afterPowerCut(1)), f.j.Stats().Flushes), "1 1")
	}
}

func TestLogGrowsByZerosOnlyWhereThatHelps(t *testing.T) {
	const overhead, grow = WriteHeadBytes + 32, 8 << 10
	f := newFixture(t, func(o *Options) { o.LogGrowBytes, o.LogBytes = grow, 20<<10 })
	size := func(write int) int { f.append(1, synced, write-overhead); return len(f.read(f.j.wal.cur.name)) }
	expect(t, "after a large write", size(4096-HeadBytes), grow)
	expect(t, "after a write above an eighth", size(grow/8+8), grow+grow/8+8)
	expect(t, "after an eighth", size(grow/8), 2*grow)
	writes := f.fs.trace(func() { size(grow - 3*grow/8 - 8); size(grow / 8) }, "write wal")
	expect(t, "writes up to the end of the zeros", len(writes), 2)
	expect(t, "at the limit", size(256), 20<<10)

	f.fs.fail(syscall.ENOSPC, "write wal")
	expect(t, "write", core.KindOf(f.try(f.appending(1, synced, 200))), core.Full)
	f.fs.heal()
	expect(t, "after a refused write", size(256), 20<<10)

	f.recycleLog()
	f.endLog()
	expect(t, "writes to a reused file", len(f.fs.trace(func() { size(256) }, "write wal")), 1)
	f.verify()
}

func TestLargeGroupIsSplitAndFlushedOnce(t *testing.T) {
	big := func(id core.StreamID, size int) core.Write {
		return core.Write{Stream: id, Road: synced, Entries: []core.Entry{{Index: 1, Kind: core.EntryQueue, Data: make([]byte, size)}}}
	}
	const fills = splitBytes - WriteHeadBytes - 2*HeadBytes
	f := newFixture(t, largeFiles)
	f.append(9, synced, 200)
	calls := f.fs.trace(func() { f.write(big(1, fills), big(2, 10), big(3, 10)) })
	expect(t, "calls", calls, "[get space write wal write wal sync wal]")

	f.fs.failCall(2, syscall.ENOSPC)
	refused, err := f.submit(big(4, fills), big(5, 10), big(6, 10))
	if err != nil || len(refused) != 2 || refused[0].ID != 1 || refused[1].ID != 2 {
		t.Fatalf("refused %v: %v", refused, err)
	}
	expect(t, "streams", f.j.Stats().Streams, 5)
	expect(t, "last call", f.fs.calls[len(f.fs.calls)-1], "sync wal")
	for i, w := range f.j.each.writes[:cap(f.j.each.writes)] {
		if w.file != nil || slices.ContainsFunc(w.of[:cap(w.of)], func(w *core.Write) bool { return w != nil }) {
			t.Errorf("write %d still refers to its file or its messages", i)
		}
	}
}

func TestUnsyncedWritesAreGatheredUpToALimit(t *testing.T) {
	const frame = HeadBytes + largeData
	for name, c := range map[string]struct{ frames, writes []int }{
		"small":           {[]int{200, 300}, []int{500}},
		"largest to copy": {[]int{200, frame, 300}, []int{frame + 500}},
		"not copied":      {[]int{200, frame + 1, 300}, []int{200 + HeadBytes, largeData + 1, 300}},
		"in pieces":       {[]int{HeadBytes + 100_001}, []int{HeadBytes, 100_000, 1}},
		"limit":           {[]int{largeData, largeData, largeData, largeData, 200}, []int{gatherBytes, 200}},
	} {
		f := newFixture(t, largeFiles, func(o *Options) { o.LargeBytes = 100_000 })
		f.append(1, unsynced, 200)
		w := f.appending(1, unsynced, c.frames...)
		for n := range c.writes {
			f.fs.failCall(1+n, syscall.ENOSPC)
			expect(t, name+" without space", core.KindOf(f.try(w)), core.Full)
		}
		expect(t, name, sizesOf(f.fs.trace(func() { f.write(w) }, "write seg")), c.writes)
		f.checkContents()
		if cap(f.j.lazy.round.buf) == 0 {
			t.Errorf("%s: the buffer is not kept", name)
		}
	}
}

func TestRefusedAppendRefusesWhatDependsOnIt(t *testing.T) {
	f := newFixture(t)
	f.write(f.appending(1, unsynced, 200), f.appending(2, unsynced, 200))
	f.fs.failCall(1, syscall.ENOSPC)
	refused, err := f.submit(core.Write{Stream: 1, Entries: entriesAt(2)}, core.Write{Stream: 2, Entries: entriesAt(2)},
		core.Write{Stream: 1, Entries: entriesAt(3)}, core.Write{Stream: 1, Reclaim: &core.Reclaim{}}, core.Write{Stream: 1, Checkpoint: checkpointAt(3)})
	if err != nil || len(refused) != 3 || refused[0].ID != 0 || refused[1].ID != 2 || refused[2].ID != 4 {
		t.Fatalf("refused %v: %v", refused, err)
	}
	f.append(1, unsynced, 200)
	f.verify()
}

func TestLargeWriterKeepsTheOrderAndPathOfItsWrites(t *testing.T) {
	f := newFixture(t, func(o *Options) { o.LargeBytes = 1000 })
	entry := func(i core.Index, size int) []core.Entry { return []core.Entry{sizedEntry(i, HeadBytes+size, 1)} }
	expect(t, "large second entry", f.j.IsLarge(&core.Write{Entries: append(entriesAt(1), entry(2, 1000)...)}), true)
	expect(t, "large fill", f.j.IsLarge(&core.Write{Entries: entry(1, 1000), Fill: true}), false)
	ws := []core.Write{{Stream: 1, Road: synced, Entries: entry(1, 1000)}, {Stream: 1, Road: synced, Entries: entry(2, 2001)},
		{ID: 7, Stream: 2, Entries: entry(2, 1000)}, {Stream: 1, Entries: entry(3, 1000)}, {Stream: 1, Road: synced, Entries: entry(4, 999)}}
	writes := f.fs.trace(func() {
		if refused, err := f.j.NewLargeWriter().Write(ws); err != nil || len(refused) != 1 || refused[0].ID != 7 {
			t.Fatalf("refused %v: %v", refused, err)
		}
	}, "write seg")
	expect(t, "writes", sizesOf(writes), []int{segmentHead, HeadBytes, 1000, segmentHead, HeadBytes, 1000, 1000, 1, segmentHead, HeadBytes + 1000})
	expect(t, "parts", f.layout(1), "segment 1-1, segment 2-2, segment 3-3, log 4-4")
	f.checkInvariants()

	f.fs.fail(syscall.EIO, "create seg")
	_, err := f.j.NewLargeWriter().Write([]core.Write{{Stream: 3, Entries: entry(1, 1000)}, {Stream: 4, Road: synced}})
	expectError(t, "failed write", err, "input/output error")
}

func TestFlushedWritesBecomeVisibleInTheirOrder(t *testing.T) {
	for want, release := range map[string]func(f *fixture, first *logWrite){
		"":                    func(f *fixture, first *logWrite) { f.ok(f.j.apply(first)) },
		"writes are disabled": func(f *fixture, _ *logWrite) { f.j.fail(syscall.EIO) },
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t)
			first, second := f.unflushedWrite(1, 1), f.unflushedWrite(2, 1)
			done := make(chan error, 1)
			go func() { done <- f.j.apply(second) }()
			synctest.Wait()
			expect(t, "visible streams", f.j.Stats().Streams, 0)
			release(f, first)
			expectError(t, "second write", <-done, want)
		})
	}
}

func TestShapeLocksWaitOnlyIfAllStreamsAreLocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks, got := newShapeLocks(), make(chan []core.StreamID, 1)
		locks.lock(1)
		expect(t, "free streams", locks.lockFree([]core.StreamID{1, 2, 3}), "[2 3]")
		go func() { got <- locks.lockFree([]core.StreamID{1, 2}) }()
		locks.unlock(3)
		synctest.Wait()
		expect(t, "results while both are locked", len(got), 0)
		locks.unlock(2)
		expect(t, "released streams", <-got, "[2]")
	})
}

func TestLargeBuffersAreKeptOnlyWhileTheyAreUsed(t *testing.T) {
	memory := make([]byte, spareBytes+1)
	for _, c := range []struct {
		capacity, used int
		first          bool
		small          uint8
		want           string // kept, and the new count of small writes
	}{
		{splitBytes, 1, false, 0, "true 0"},
		{splitBytes + 1, splitBytes, false, 0, "false 0"},
		{splitBytes + 1, splitBytes/2 + 1, true, spareTimes - 1, "true 0"},
		{splitBytes + 1, splitBytes / 2, true, spareTimes - 2, "true 63"},
		{splitBytes + 1, splitBytes / 2, true, spareTimes - 1, "false 64"},
		{spareBytes, spareBytes, true, 0, "true 0"},
		{spareBytes + 1, spareBytes, true, 0, "false 0"},
	} {
		w := Write{buf: memory[:c.used:c.capacity], small: c.small}
		w.Shrink(c.first)
		expect(t, fmt.Sprintf("%+v", c), fmt.Sprint(w.buf != nil, w.small), c.want)
	}
	for _, c := range [][3]int{{10, largeData, 10}, {10, largeData + 1, largeData + 6}, {largeData + 6, largeData + 1, largeData + 6},
		{largeData + 5, largeData + 1, largeData + 6}} {
		w := Write{buf: memory[:5:c[0]]}
		w.Room(c[1])
		expect(t, fmt.Sprint("room for ", c), fmt.Sprint(cap(w.buf), &w.buf[0] == &memory[0]), fmt.Sprint(c[2], c[0] == c[2]))
	}
	for size, room := range map[int]int{0: 0, largeData - 1: 0, largeData: 0, largeData + 1: largeRoom} {
		b := AppendFrame(make([]byte, 0, HeadBytes+size), Head{}, memory[:size])
		expect(t, fmt.Sprint("room after a frame with ", size, " bytes of data"), cap(b)-len(b), room)
	}
	expect(t, "capacity for a large frame", cap(AppendFrame(nil, Head{}, memory[:largeData+1])), HeadBytes+largeData+1+largeRoom)

	f := newFixture(t, largeFiles)
	f.write(f.appending(1, synced, 40_000, 40_000))
	expect(t, "capacity for a large write", cap(f.j.each.writes[0].buf), WriteHeadBytes+HeadBytes+80_000+largeRoom)
	for size, kept := range map[int]int{100: 1, largeData: 0} {
		f.write(core.Write{Stream: 2, Install: &core.Checkpoint{Machine: memory[:size]}})
		expect(t, "buffers of the unsynced path", len(f.j.lazy.round.writes), kept)
	}
}
