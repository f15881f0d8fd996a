package journal

import (
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"

	"trine/internal/core"
	"trine/internal/journal/cleaner"
	"trine/internal/journal/flusher"
	"trine/internal/journal/format"
	"trine/internal/journal/wal"
)

// idle runs rounds of the cleaner.
func (f *fixture) idle(rounds int) {
	f.Helper()
	for range rounds {
		f.clean(cleaner.RoundMs)
	}
}

// beforeIdleMark returns a journal whose next round marks stream 1 as idle.
func beforeIdleMark(t *testing.T) *fixture {
	f := newFixture(t, largeFiles)
	f.append(1, core.FlushLazy, 200)
	f.idle(flusher.IdleRoundsMin - 1)
	return f
}

func TestSparseWritesSoonStopWaitingForFlushes(t *testing.T) {
	for pause, want := range map[int]int{flusher.IdleRoundsMin - 1: 0, flusher.IdleRoundsMin: 2, flusher.IdleRoundsMax - 1: 6,
		flusher.IdleRoundsMax: 10} {
		f, flushes := newFixture(t, largeFiles), 0
		f.append(1, core.FlushLazy, 200)
		for range 10 {
			f.idle(pause)
			flushes += len(f.fs.trace(func() { f.append(1, core.FlushLazy, 200, 200) }, "sync wal", "sync seg", "syncdir seg"))
		}
		expect(t, fmt.Sprintf("flushes after pauses of %d rounds", pause), flushes, want)
		expect(t, "segments", len(f.files(".seg")), 1)

		f.idle(flusher.ResetRounds + 1)
		f.append(1, core.FlushLazy, 200)
		f.idle(flusher.IdleRoundsMin)
		expect(t, "possibly truncated after a long pause and a short one", f.afterPowerCut(1).Unflushed, false)
	}
}

func TestIdleStreamsShareTheirFlushes(t *testing.T) {
	f := newFixture(t, largeFiles)
	writeAll := func() {
		var ws []core.Write
		for id := range core.StreamID(600) {
			ws = append(ws, f.appending(id+1, core.FlushLazy, 200))
		}
		f.write(ws...)
	}
	writeAll()
	f.idle(flusher.IdleRoundsMin - 1)
	expect(t, "flushes for the marks", len(f.fs.trace(func() { f.idle(20) }, "sync wal", "sync seg")), 2)
	expect(t, "last stream is possibly truncated", f.afterPowerCut(600).Unflushed, false)
	expect(t, "flushes for their removal", len(f.fs.trace(writeAll, "sync wal", "sync seg")), 1)
}

func TestWriteDuringAnIdleMarkTakesEffectAfterIt(t *testing.T) {
	for _, road := range writePaths {
		for _, remove := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				f, done := beforeIdleMark(t), make(chan error, 1)
				f.unchecked = true
				w := f.appending(1, road, 200)
				if remove {
					w = core.Write{Stream: 1, Road: road, Remove: true}
				}
				f.fs.during("write wal", func() {
					go func() { done <- f.try(w) }()
					synctest.Wait()
				})
				f.idle(1)
				f.ok(<-done)
				f.verify()
			})
		}
	}
}

func TestStreamIsNotMarkedIdleDuringAWriteOrBeforeItsFlush(t *testing.T) {
	f := beforeIdleMark(t)
	f.fs.during("write seg", func() { f.idle(flusher.IdleRoundsMin) })
	f.append(1, core.FlushLazy, 200)
	f.ok(f.j.flusher.MarkIdle([]core.StreamID{1}))
	expect(t, "possibly truncated", f.afterPowerCut(1).Unflushed, true)
}

func TestFullDiskDelaysAnIdleMarkAndItsRemoval(t *testing.T) {
	f := beforeIdleMark(t)
	f.fs.fail(syscall.ENOSPC, "write wal")
	f.idle(1)
	f.fs.heal()
	f.idle(1)
	f.fs.fail(syscall.ENOSPC, "write wal")
	expect(t, "result of a write", core.KindOf(f.try(f.appending(1, core.FlushLazy, 200))), core.Full)
	expect(t, "possibly truncated after the rejection", f.afterPowerCut(1).Unflushed, false)
	f.fs.heal()
	f.append(1, core.FlushLazy, 200)
	expect(t, "possibly truncated after the retry", f.afterPowerCut(1).Unflushed, true)
}

func TestLaterEntriesDisproveAnIdleMark(t *testing.T) {
	f := beforeIdleMark(t)
	f.idle(1)
	removal := f.fs.trace(func() { f.append(1, core.FlushLazy, 200) }, "write wal")[0]
	f.corrupt(removal.name, removal.pos+wal.WriteHeaderBytes)
	f.restart(killed)
	expect(t, "possibly truncated", recoveredStream(f.report, 1).Unflushed, true)
	f.clean(0)
	f.clean(flusher.IdleMs)
	expect(t, "possibly truncated at the next start", f.afterPowerCut(1).Unflushed, true)
}

// Earlier releases would keep a mark in any other form while they append.
func TestIdleMarkIsStoredAsAThirdWritePath(t *testing.T) {
	f := beforeIdleMark(t)
	mark := f.fs.trace(func() { f.idle(1) }, "write wal")[0]
	h, err := format.ParseHeader(f.read(mark.name)[mark.pos+wal.WriteHeaderBytes:])
	f.ok(err)
	expect(t, "kind", h.Kind, format.NoteWritePath)
	expect(t, "path", h.Count, 2)
	expect(t, "recovered path", f.afterPowerCut(1).Road, core.FlushLazy)
}
