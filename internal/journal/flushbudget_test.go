package journal

import (
	"slices"
	"syscall"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/flusher"
	"trine/internal/journal/journaltest"
)

const flushesPerSecond = 1000 / flusher.AgedFlushEveryMs

// second runs the flushes of one second as a node does, and returns the number of flushed segments.
func (f *fixture) second() (flushes int) {
	for range 1000 / tickMs {
		flushes += f.tick()
	}
	return flushes + len(f.fs.trace(func() { f.ok(f.j.Clean(f.now, 0)) }, "sync seg"))
}

// appendToEach appends an entry to the streams from first to last.
func (f *fixture) appendToEach(first, last core.StreamID) {
	var ws []core.Write
	for id := first; id <= last; id++ {
		ws = append(ws, f.appending(id, journaltest.Unsynced, 200))
	}
	f.write(ws...)
}

func TestIdleAndAgedFlushesShareOneBudget(t *testing.T) {
	const streams = 20 * flushesPerSecond
	f := newFixture(t, largeFiles)
	f.tick()
	f.appendToEach(1, streams)
	for range flusher.FlushAgeMs/1000 + 1 { // the cleaner spends what it has saved
		f.second()
	}
	for range 3 {
		expect(t, "flushes in a second", f.second(), flushesPerSecond)
	}
}

func TestRareWritesToManyStreamsShareTheirFlushes(t *testing.T) {
	const streams, seconds = 100, 4
	f := newFixture(t, largeFiles)
	f.tick()
	f.appendToEach(1, streams)
	for range seconds {
		expect(t, "flushes before the deadline", f.second(), 0)
	}
	f.appendToEach(1, streams)
	expect(t, "flushes at the deadline", f.second()+f.second(), streams)
	expect(t, "durable entries", lastIndex(f.afterPowerCut(streams)), 2)
}

func TestExhaustedBudgetDelaysNeitherDeadlinesNorNotes(t *testing.T) {
	const streams = 10 * flushesPerSecond
	f := newFixture(t, largeFiles)
	f.tick()
	f.appendToEach(1, streams)
	for range flusher.FlushAgeMs / 1000 {
		f.second()
	}
	// From now on, the flushes for age take the whole budget.
	f.second()
	f.appendToEach(1, 1)
	f.write(core.Write{Stream: 1, Checkpoint: journaltest.CheckpointAt(2)})
	expect(t, "flushes, with one for the checkpoint", f.second(), flushesPerSecond+1)
	expect(t, "stored checkpoint", f.j.index.GetLocked(1).Checkpoint.Index, 2)
	for _, s := range f.j.flusher.QueuedLocked() {
		if !s.Dirty {
			t.Fatalf("the flush of idle stream %d is not recorded", s.ID)
		}
	}
	for range streams/flushesPerSecond - 2 {
		f.second()
	}
	expect(t, "bytes whose flush is not recorded", f.j.flusher.UnflushedBytes(), 0)
}

func TestFlushForAgeIsRepeatedOnlyAfterAnotherWrite(t *testing.T) {
	f := newFixture(t, largeFiles)
	f.tick()
	f.appendToEach(1, 2)
	for range flusher.FlushAgeMs / tickMs {
		f.tick()
	}
	f.appendToEach(2, 2)
	flushes := f.fs.trace(func() { f.clean(0); f.clean(flusher.IdleMs) }, "sync seg")
	expect(t, "flushes", len(flushes), 1)
	expect(t, "bytes whose flush is not recorded", f.j.flusher.UnflushedBytes(), 0)
	expect(t, "durable entries of stream 1", lastIndex(f.afterPowerCut(1)), 1)
	expect(t, "durable entries of stream 2", lastIndex(f.afterPowerCut(2)), 2)
}

func TestStreamsThatAreNearlyDueAreFlushedTogether(t *testing.T) {
	f := newFixture(t, largeFiles)
	f.tick()
	for id := core.StreamID(1); id <= 10; id++ {
		f.appendToEach(id, id)
		f.tick()
	}
	var groups []int
	for range flusher.FlushAgeMs / tickMs {
		if flushes := f.tick(); flushes > 0 {
			groups = append(groups, flushes)
		}
	}
	expect(t, "flushes at a time", groups, []int{6, 4})
}

func TestDataOfAGroupIsWrittenBeforeItsFirstFlush(t *testing.T) {
	f := newFixture(t, largeFiles, func(o *Options) { o.FlushesAtOnce = 2 })
	f.appendToEach(1, 5)
	var calls []string
	for _, c := range f.fs.trace(func() { f.clean(0); f.clean(flusher.IdleMs) }, "writeback seg", "sync seg") {
		calls = append(calls, c.op)
	}
	group := []string{"writeback", "writeback", "sync", "sync"}
	expect(t, "calls", calls, slices.Concat(group, group, []string{"sync"}))
}

func TestFailedWritebackCountsAsAFailedFlush(t *testing.T) {
	f := newFixture(t, largeFiles, func(o *Options) { o.FlushesAtOnce = 2 })
	f.appendToEach(1, 2)
	f.clean(0)
	f.fs.fail(syscall.ENOSPC, "writeback seg")
	notes := f.fs.trace(func() { expectError(t, "Clean", f.j.Clean(f.now+flusher.IdleMs, 0), "failed to flush") }, "write wal")
	expect(t, "writes to the log", len(notes), 0)
}
