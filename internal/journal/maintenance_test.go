package journal

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/journal/cleaner"
	"trine/internal/journal/flusher"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/wal"
)

func TestUnsyncedStreamIsFlushedAfterASecondWithoutWrites(t *testing.T) {
	f := newFixture(t)
	for i, c := range []struct {
		append  bool
		elapsed core.Stamp
		durable core.Index
	}{{true, 0, 0}, {false, flusher.IdleMs - 1, 0}, {true, 1, 0}, {false, flusher.IdleMs - 1, 0}, {false, 1, 2}, {true, flusher.IdleMs, 2}, {false, flusher.IdleMs, 3}} {
		if c.append {
			f.append(1, journaltest.Unsynced, 200)
		}
		f.clean(c.elapsed)
		expect(t, fmt.Sprint("durable entries after step ", i), lastIndex(f.afterPowerCut(1)), c.durable)
	}
	expect(t, "streams that wait", len(f.j.flusher.QueuedLocked()), 0)

	for _, c := range []struct {
		w    core.Write
		want [][]uint8
	}{
		{core.Write{Checkpoint: journaltest.CheckpointAt(3)}, [][]uint8{{format.NoteCheckpoint}}},
		{core.Write{Reclaim: &core.Reclaim{}}, [][]uint8{{format.NoteReclaim}}},
		{core.Write{Entries: journaltest.EntriesAt(4), Checkpoint: journaltest.CheckpointAt(4)}, [][]uint8{{format.NoteFlushed, format.NoteCheckpoint}}},
	} {
		c.w.Stream = 1
		f.write(c.w)
		expect(t, "notes", f.logged(func() { f.clean(0); f.clean(flusher.IdleMs) }), c.want)
	}
	f.restart(killed)
	expect(t, "notes after a start", f.logged(func() { f.clean(0); f.clean(flusher.IdleMs) }), "[]")
}

func TestFlushRecordsOnlyWhatIsStillTrue(t *testing.T) {
	for name, c := range map[string]struct {
		during core.Write
		want   [][]uint8
	}{
		"removal":      {core.Write{Remove: true}, nil},
		"next segment": {core.Write{Cut: 2, Entries: journaltest.EntriesAt(2)}, [][]uint8{{format.NoteCheckpoint}}},
		"checkpoint":   {core.Write{Entries: journaltest.EntriesAt(3), Checkpoint: journaltest.CheckpointAt(3)}, [][]uint8{{format.NoteFlushed, format.NoteCheckpoint}}},
		"install":      {core.Write{Install: journaltest.CheckpointAt(1)}, nil},
		"reclaim of unflushed entries": {core.Write{Cut: 2, Entries: journaltest.EntriesAt(2, 3), Checkpoint: journaltest.CheckpointAt(3),
			Reclaim: &core.Reclaim{Below: 3}}, nil},
	} {
		f := segmentOf(t, 200, 200)
		f.write(core.Write{Stream: 1, Checkpoint: journaltest.CheckpointAt(1)})
		c.during.Stream = 1
		concurrent := 0
		f.fs.during("sync seg", func() {
			defer suspendFlushes(f.j)()
			concurrent = len(f.logged(func() { f.write(c.during) }))
		})
		writes := f.logged(func() { f.did(f.j.flusher.FlushDue(f.now, false)) })
		expect(t, name, writes[concurrent:], c.want)
		f.verify()
	}

	f := segmentOf(t, 200, 200)
	f.write(core.Write{Stream: 1, Checkpoint: journaltest.CheckpointAt(1), Reclaim: &core.Reclaim{}})
	f.fs.during("sync wal", func() {
		f.j.flusher.DeferCheckpoint(f.j.index.GetLocked(1), &core.Write{Checkpoint: journaltest.CheckpointAt(2), Reclaim: &core.Reclaim{Below: 2}})
	})
	f.clean(0)
	expect(t, "what arrived while the log was flushed", fmt.Sprint(f.j.index.GetLocked(1).Checkpoint.Index, f.j.index.GetLocked(1).Reclaim.Below), "2 2")
}

func TestLargeCheckpointsAreLoggedInSeveralWrites(t *testing.T) {
	f := newFixture(t, largeFiles)
	for id, size := range []int{wal.SplitBytes, 1, 1} {
		w := f.appending(core.StreamID(id+1), journaltest.Unsynced, 200)
		w.Checkpoint = &core.Checkpoint{Index: 1, Machine: make([]byte, size)}
		f.write(w)
	}
	writes := f.fs.trace(func() { f.did(f.j.flusher.FlushDue(0, false)) }, "write wal")
	if len(writes) != 2 || writes[1].size > 1000 || len(f.j.flusher.QueuedLocked()) > 0 || f.j.index.GetLocked(3).Checkpoint.Index != 1 {
		t.Errorf("writes of %v bytes%s", sizesOf(writes), dump(f.j))
	}
	f.checkInvariants()
}

func TestSegmentsAreFlushedInParallel(t *testing.T) {
	for name, c := range map[string]struct {
		flush   func(*Journal) error
		atOnce  int
		seconds float64
	}{
		"Close":         {(*Journal).Close, 2, 3},
		"one at a time": {(*Journal).Close, 0, 5},
		"flush limit":   {func(j *Journal) error { return j.FlushOverdue(1) }, 8, 1},
		"cleaner":       {func(j *Journal) error { return j.Clean(0, 0) }, 8, 1},
	} {
		for _, cause := range []error{nil, syscall.EIO} {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t, func(o *Options) { o.FlushesAtOnce, o.FilesMax = c.atOnce, 10 })
				for id := core.StreamID(1); id <= 5; id++ {
					f.j.SetLocalRules(id, core.LocalRules{FlushMs: 1})
					f.write(core.Write{Stream: id, Entries: journaltest.EntriesAt(1), Checkpoint: journaltest.CheckpointAt(1)})
				}
				f.fs.hook = func(call diskCall) error {
					if call.String() != "sync seg" {
						return nil
					}
					time.Sleep(time.Second)
					return cause
				}
				start := time.Now()
				if err := c.flush(f.j); cause != nil {
					expectError(t, name, err, cause.Error())
					return
				}
				expect(t, name, time.Since(start).Seconds(), c.seconds)
				for id := core.StreamID(1); id <= 5; id++ {
					expect(t, "durable entries", lastIndex(f.afterPowerCut(id)), 1)
				}
			})
		}
	}
}

func TestFlushLimitsCountFromTheFirstUnflushedWrite(t *testing.T) {
	f := newFixture(t, largeFiles, func(o *Options) { o.FilesMax = 10 })
	flushed := func(fn func()) (names []string) {
		for _, c := range f.fs.trace(fn, "sync seg") {
			names = append(names, c.name[len(c.name)-5:][:1])
		}
		return names
	}
	overdue := func(now core.Stamp) []string { return flushed(func() { f.ok(f.j.FlushOverdue(now)) }) }
	f.j.SetLocalRules(1, core.LocalRules{FlushMs: 100})
	f.j.SetLocalRules(2, core.LocalRules{FlushRecords: 3})
	f.j.SetLocalRules(3, core.LocalRules{MaxCompactionLagMs: 1})
	overdue(1000)
	f.write(f.appending(1, journaltest.Unsynced, 200), f.appending(2, journaltest.Unsynced, 200), f.appending(3, journaltest.Unsynced, 200))
	expect(t, "at the same time", overdue(1000), "[]")
	expect(t, "before the limit", overdue(1099), "[]")
	f.append(1, journaltest.Unsynced, 200)
	expect(t, "streams with a backlog", f.j.flusher.BacklogsLocked(), 2)
	expect(t, "at the limit", overdue(1100), "[1]")
	expect(t, "without new writes", overdue(1300), "[]")
	f.append(1, journaltest.Unsynced, 200)
	expect(t, "after the clock went back", overdue(1299), "[1]")

	expect(t, "fill", flushed(func() { f.write(core.Write{Stream: 2, Fill: true, Entries: journaltest.EntriesAt(1, 2, 3)}) }), "[]")
	expect(t, "two writes at the limit", flushed(func() {
		f.write(core.Write{Stream: 2, Entries: journaltest.EntriesAt(2, 3)}, core.Write{Stream: 2, Entries: journaltest.EntriesAt(4)})
	}), "[2]")
	expect(t, "after that", flushed(func() { f.append(2, journaltest.Unsynced, 200, 200) }), "[]")
	f.j.SetLocalRules(2, core.LocalRules{})
	expect(t, "rules and backlogs", fmt.Sprint(f.j.index.RuleCountLocked(), f.j.flusher.BacklogsLocked()), "2 0")

	f.append(1, journaltest.Unsynced, 200)
	f.write(core.Write{Stream: 1, Remove: true})
	expect(t, "removed stream", overdue(2000), "[]")
	f.append(1, journaltest.Unsynced, 200)
	reopenSegments(f.j)
	f.fs.fail(syscall.EMFILE, "open seg")
	expectError(t, "segment that cannot be opened", f.j.FlushOverdue(3000), "writes are disabled")
}

func TestOpenSegmentIsClosedWhenItIsOld(t *testing.T) {
	const hour = 3_600_000
	for name, c := range map[string]struct {
		keep      *core.Keep
		lag       int64
		recordAge core.Stamp // when the cleaner first sees it
		trim      core.Offset
		after     core.Stamp // 0: never
	}{
		"no rules":            {nil, 0, hour, 0, 0},
		"segment age":         {&core.Keep{SegmentMs: 1000}, 0, 0, 0, 1000},
		"compaction lag":      {&core.Keep{SegmentMs: 1000, Compact: true}, 500, 0, 0, 500},
		"no compaction lag":   {&core.Keep{SegmentMs: 1000, Compact: true}, 0, 0, 0, 1000},
		"lag, not compacted":  {&core.Keep{SegmentMs: 1000}, 500, 0, 0, 1000},
		"old record":          {&core.Keep{SegmentMs: hour}, 0, hour, 0, flusher.RollGraceMs},
		"record gets old":     {&core.Keep{SegmentMs: hour}, 0, hour / 2, 0, hour / 2},
		"has deleted records": {nil, 0, 0, 1, flusher.RollGraceMs},
	} {
		f := newFixture(t)
		f.j.SetLocalRules(1, core.LocalRules{MaxCompactionLagMs: c.lag})
		f.write(core.Write{Stream: 1, Keep: c.keep, Entries: []core.Entry{journaltest.SizedEntry(1, 200, f.now-c.recordAge), journaltest.SizedEntry(2, 200, f.now)}, Trim: c.trim})
		s := f.j.index.GetLocked(1)
		for _, elapsed := range []core.Stamp{1, 0, max(c.after-1, 0)} { // the clock goes back at first
			expect(t, fmt.Sprint(name, " after ", elapsed), f.did(f.j.flusher.RollAged(s, f.now+elapsed)), false)
		}
		if c.after == 0 {
			expect(t, name, f.did(f.j.flusher.RollAged(s, f.now+100*hour)), false)
			continue
		}
		s.Corruption = "text"
		expect(t, name+", damaged", f.did(f.j.flusher.RollAged(s, f.now+c.after)), false)
		s.Corruption = ""
		expect(t, name, fmt.Sprint(f.did(f.j.flusher.RollAged(s, f.now+c.after)), ", ", f.layout(1), ", ", lastIndex(f.afterPowerCut(1))), "true, segment 1-2, 2")
		f.append(1, journaltest.Unsynced, 200, 200)
		expect(t, name+", next segment", fmt.Sprint(f.did(f.j.flusher.RollAged(s, f.now+c.after)), ", ", f.layout(1)), "false, segment 1-2, segment 3-4 open")
		f.verify()
	}
}

func TestOldSegmentThatIsBeingWrittenIsClosedByItsWriter(t *testing.T) {
	roll := func(f *fixture) { f.did(f.j.flusher.RollAged(f.j.index.GetLocked(1), f.now+1)) }
	write := func(f *fixture) { f.append(1, journaltest.Unsynced, 200) }
	for name, c := range map[string]struct {
		call        string
		outer, next func(*fixture)
		want        string
	}{
		"write during the flush": {"sync seg", roll, write, "segment 1-2, segment 3-3 open"},
		"roll during a write":    {"write seg", write, roll, "segment 1-2, segment 3-3 open"},
		"segment was replaced":   {"sync seg", roll, func(f *fixture) { f.checkpoint(1, 1); write(f) }, "segment 1-1, segment 2-3 open"},
		"segment was closed":     {"sync seg", roll, func(f *fixture) { f.checkpoint(1, 1) }, "segment 1-1, segment 2-2 open"},
		"all is deleted": {"", func(f *fixture) {
			f.write(core.Write{Stream: 1, Checkpoint: journaltest.CheckpointAt(1), Trim: 1})
			f.did(f.j.flusher.FlushDue(0, false))
			roll(f)
		}, nil, "segment 2-2 open"},
	} {
		f := newFixture(t)
		f.keep(1, core.Keep{SegmentMs: 1})
		write(f)
		f.did(f.j.flusher.RollAged(f.j.index.GetLocked(1), f.now))
		f.fs.during(c.call, func() {
			defer suspendFlushes(f.j)()
			c.next(f)
		})
		c.outer(f)
		write(f)
		expect(t, name, f.layout(1), c.want)
		f.verify()
	}
}

func TestSegmentEndsWhenItReachesItsSize(t *testing.T) {
	f := newFixture(t, func(o *Options) { o.SegmentBytes = 400 })
	f.keep(1, core.Keep{})
	f.append(1, journaltest.Unsynced, 200, 200, 200, 199, 200, 200)
	f.keep(1, core.Keep{SegmentBytes: 600})
	f.append(1, journaltest.Unsynced, 200, 200, 200)
	expect(t, "parts", f.layout(1), "segment 1-2, segment 3-5, segment 6-8, segment 9-9 open")
}

func TestUnwantedOpenSegmentIsRemovedIfItIsLargeEnough(t *testing.T) {
	for name, c := range map[string]struct {
		size       int
		checkpoint core.Index
		trim       core.Offset
		writing    bool
		want       string
	}{
		"a quarter":      {824, 2, 2, false, ""},
		"less":           {823, 2, 2, false, "segment 1-2 open"},
		"in the tail":    {824, 1, 2, false, "segment 1-2 open"},
		"wanted":         {824, 2, 1, false, "segment 1-2 open"},
		"during a write": {824, 2, 2, true, "segment 1-3 open"},
	} {
		f := newFixture(t)
		f.append(1, journaltest.Unsynced, 200, c.size)
		f.write(core.Write{Stream: 1, Checkpoint: journaltest.CheckpointAt(c.checkpoint), Trim: c.trim})
		f.did(f.j.flusher.FlushDue(0, false))
		s := f.j.index.GetLocked(1)
		if f.fs.fail(syscall.ENOSPC, "write wal"); c.want == "" {
			_, err := f.j.flusher.DropTrimmed(s)
			expect(t, "without space", fmt.Sprint(core.KindOf(err) == core.Full, ", ", f.layout(1)), "true, segment 1-2 open")
		}
		f.fs.during("write wal", func() {
			expect(t, "state during the change", fmt.Sprint(slices.Contains(f.j.flusher.Locks.Held(), 1), s.OpenSegment(false)), "true <nil>")
		})
		if c.writing {
			f.fs.during("write seg", func() { f.did(f.j.flusher.DropTrimmed(s)) })
			f.append(1, journaltest.Unsynced, 200)
		}
		expect(t, name, f.did(f.j.flusher.DropTrimmed(s)), c.want == "")
		expect(t, name, f.layout(1), c.want)
		f.verify()
	}
}

// expiring returns streams with two closed segments, of which the rules keep only one.
func expiring(t *testing.T, streams core.StreamID, configure ...func(*Options)) *fixture {
	f := newFixture(t, configure...)
	for id := streams; id > 0; id-- {
		f.keep(id, core.Keep{BytesMax: 1, SegmentBytes: 1})
		f.append(id, journaltest.Unsynced, 200, 200)
		f.checkpoint(id, 2)
	}
	return f
}

func TestCleanerVisitsEachStreamOncePerRound(t *testing.T) {
	f := expiring(t, 4)
	f.unchecked = true
	step := func(elapsed core.Stamp) string {
		f.now, f.began = f.now+elapsed, nil
		return fmt.Sprint(f.did(f.j.cleaner.VisitStreams(f.now)), f.began)
	}
	expect(t, "first step", step(0), "true [1@1]")
	f.j.index.DeleteLocked(2)
	expect(t, "second step", step(0), "true [3@1]")
	expect(t, "third step", step(0), "true [4@1]")
	expect(t, "after the round", step(0), "false []")
	expect(t, "before the next round", step(cleaner.RoundMs-1), "false []")
	expect(t, "next round", step(1), "true []")
	expect(t, "after the clock went back", step(-1), "true []")
	expect(t, "rounds of verification", f.j.reader.Period(), 1)
	step(-cleaner.RoundMs)
	expect(t, "rounds of verification after the clock went back", f.j.reader.Period(), 2)

	for _, id := range f.j.index.IDsLocked() {
		f.j.index.DeleteLocked(id)
	}
	for id := range core.StreamID(cleaner.StreamsPerStep + 3) {
		f.j.index.PutLocked(&index.Stream{ID: id, Stored: id != 0, Removed: id == 1, Parts: make([]format.Part, 1)})
	}
	f.j.index.GetLocked(2).Parts = nil
	expect(t, "step over many streams", step(cleaner.RoundMs), "true []")
	expect(t, "no streams are left", step(0), "false []")
	for _, id := range f.j.index.IDsLocked() {
		f.j.index.DeleteLocked(id)
	}
	expect(t, "round without streams", step(cleaner.RoundMs), "false []")
}

func TestRetentionWaitsForConfirmedRulesUnlessTheDiskIsFull(t *testing.T) {
	f := expiring(t, 2, func(o *Options) { o.ConfirmRules = true })
	f.restart(closed)
	f.clean(cleaner.RoundMs)
	expect(t, "before the rules are written", f.began, "[]")
	f.keep(2, core.Keep{BytesMax: 1})
	f.fs.fail(syscall.ENOSPC, "write wal")
	f.clean(cleaner.RoundMs)
	expect(t, "without space for the note", f.began, "[]")
	f.fs.heal()
	f.clean(cleaner.RoundMs)
	f.fs.free = 1
	f.clean(cleaner.RoundMs)
	expect(t, "new starts", f.began, "[2@1 1@1]")
	f.verify()
}

// reclaimed has closed segments of 600 bytes. The middle one of each three entries is still wanted.
func reclaimed(t *testing.T, checkpoint core.Index) *fixture {
	f := newFixture(t, func(o *Options) { o.SegmentBytes = 600 })
	f.append(1, journaltest.Unsynced, slices.Repeat([]int{200}, 12)...)
	f.write(core.Write{Stream: 1, Checkpoint: journaltest.CheckpointAt(checkpoint),
		Reclaim: &core.Reclaim{Below: 12, Keep: []core.OffsetRange{{From: 1, To: 1}, {From: 4, To: 4}, {From: 7, To: 7}, {From: 10, To: 10}}}})
	f.did(f.j.flusher.FlushDue(0, false))
	return f
}

func TestReclaimRewritesClosedSegmentsWithinTheBudget(t *testing.T) {
	for _, c := range []struct {
		checkpoint core.Index
		budget     int64
		rewritten  int64
	}{{12, 599, 1}, {12, 600, 2}, {12, 1199, 2}, {12, 9000, 3}, {9, 9000, 3}, {8, 9000, 2}} {
		f := reclaimed(t, c.checkpoint)
		expect(t, "work", f.did(f.j.cleaner.Reclaimer.Shrink(f.j.index.GetLocked(1), f.now, c.budget)), true)
		expect(t, fmt.Sprintf("bytes copied with %+v", c), f.j.Stats().CopiedBytes, 200*c.rewritten)
		expect(t, "records held by the first segment", f.j.index.GetLocked(1).Parts[0].LiveOffsets, 1)
		f.verify()
	}

	f := reclaimed(t, 3)
	f.corrupt(firstSegment, format.FileHeaderBytes+550)
	f.clean(0)
	expect(t, "corrupt segment", fmt.Sprint(f.damaged, f.j.index.GetLocked(1).Parts[0].File), "[1] 1")
	f.checkFiles()
}

func TestRewriteDoesNotRestoreEntriesThatAnInstallHasRemoved(t *testing.T) {
	f := reclaimed(t, 3)
	f.write(core.Write{Stream: 1, Fill: true, Entries: journaltest.EntriesAt(2, 3)})
	f.fs.during("syncdir seg", func() { f.write(core.Write{Stream: 1, Install: journaltest.CheckpointAt(3), Above: 1}) })
	f.did(f.j.cleaner.Reclaimer.Shrink(f.j.index.GetLocked(1), f.now, 1))
	f.verify()
}
