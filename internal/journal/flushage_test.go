package journal

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/flusher"
	"trine/internal/journal/journaltest"
)

const tickMs = 100

// tick advances the time, and returns the number of segments that FlushOverdue flushes.
func (f *fixture) tick() int {
	f.now += tickMs
	return len(f.fs.trace(func() { f.ok(f.j.FlushOverdue(f.now)) }, "sync seg"))
}

func TestSteadyProducerLosesOnlyItsLastSeconds(t *testing.T) {
	const ticks = flusher.FlushAgeMs / tickMs
	f := newFixture(t, largeFiles)
	flushes := f.tick()
	for written := core.Index(1); written <= 3*ticks+1; written++ {
		f.append(1, journaltest.Unsynced, 200)
		if written == ticks+10 {
			f.now -= 3_600_000 // a clock step costs one tick
		}
		flushes += f.tick()
		if lost := written - lastIndex(f.afterPowerCut(1)); lost > ticks {
			t.Fatalf("a power cut loses %d of %d entries, want at most %d", lost, written, ticks)
		}
	}
	expect(t, "flushes", flushes, 3)
}

func TestStreamThatIsFlushedAnywayIsNotFlushedByAge(t *testing.T) {
	for name, write := range map[string]func(*fixture){
		"full segments": func(f *fixture) { f.append(1, journaltest.Unsynced, 500) },
		"cleaner": func(f *fixture) {
			f.ok(f.j.flusher.FlushAll())
			f.keep(1, core.Keep{SegmentBytes: 1 << 20})
			f.append(1, journaltest.Unsynced, 200)
		},
	} {
		f := newFixture(t)
		for range 2 * flusher.FlushAgeMs / tickMs {
			write(f)
			expect(t, "flushes with "+name, f.tick(), 0)
		}
	}
}

func TestFlushesByAgeAreSpreadOutAndContinueAfterAKill(t *testing.T) {
	const perTick = tickMs / flusher.AgedFlushEveryMs
	f := newFixture(t)
	for id := range core.StreamID(2*perTick + 1) {
		f.append(id+1, journaltest.Unsynced, 200)
	}
	f.restart(killed)
	for range flusher.FlushAgeMs / tickMs {
		expect(t, "early flushes", f.tick(), 0)
	}
	for _, want := range []int{perTick, perTick, 1, 0} {
		expect(t, "flushes", f.tick(), want)
	}
}
