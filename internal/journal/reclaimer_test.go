package journal

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/journal/cleaner"
	"trine/internal/journal/cleaner/reclaim"
	"trine/internal/journal/journaltest"
)

// publish appends a batch with values of the given sizes.
func (f *fixture) publish(id core.StreamID, road core.Flush, sizes ...int) {
	var records [][2]string
	for _, size := range sizes {
		records = append(records, [2]string{"k", strings.Repeat("v", size)})
	}
	m := f.model(id)
	f.write(core.Write{Stream: id, Road: road, Entries: []core.Entry{journaltest.RecordsEntry(m.last+1, m.next, f.now, records...)}})
}

// consumeExcept writes the checkpoint of a queue in which only the given messages are left.
func (f *fixture) consumeExcept(id core.StreamID, road core.Flush, waiting ...core.Offset) {
	m := f.model(id)
	reclaim := &core.Reclaim{Below: m.next}
	for _, o := range waiting {
		reclaim.Keep = append(reclaim.Keep, core.OffsetRange{From: o, To: o})
	}
	f.write(core.Write{Stream: id, Road: road, Reclaim: reclaim, Checkpoint: &core.Checkpoint{Index: m.last, Epoch: 1, Gen: 1, Next: m.next}})
}

func (f *fixture) offsets(id core.StreamID) (offsets []core.Offset) {
	es, err := loadAll(f.j, id)
	f.ok(err)
	for _, e := range es {
		f.ok(record.Each(e.Data, record.UnpackedMax, func(o core.Offset, _ *core.Record) bool {
			offsets = append(offsets, o)
			return true
		}))
	}
	return offsets
}

func TestConsumedSegmentsAreDeletedAtOnceWithoutBeingRead(t *testing.T) {
	f := newFixture(t, largeFiles, func(o *Options) { o.LargeBytes = 500 })
	f.clean(0) // the next round is not due
	for id := core.StreamID(1); id <= 10; id++ {
		f.append(id, journaltest.Synced, 600, 600, 600, 600)
		f.consumeExcept(id, journaltest.Synced, 1)
		f.append(id, journaltest.Synced, 600)
	}
	calls := f.fs.trace(func() { f.ok(f.j.Clean(f.now, 1)) }, "read seg", "sync wal")
	expect(t, "reads and flushes", calls, "[sync wal]")
	expect(t, "parts", f.layout(10), "segment 2-2, segment 5-5")
	expect(t, "segments", len(f.files(".seg")), 20)
	f.verify()
}

func TestWaitingMessagesDoNotKeepTheirBatches(t *testing.T) {
	for _, road := range writePaths {
		f := newFixture(t)
		var waiting []core.Offset
		for i := range core.Offset(20) {
			f.publish(1, road, slices.Repeat([]int{200}, 30)...)
			waiting = append(waiting, 31*i)
		}
		f.consumeExcept(1, road, waiting...)
		f.endLog()
		f.ok(f.j.Clean(f.now, 1)) // the writes have raised the budget
		expect(t, fmt.Sprint("records on path ", road), f.offsets(1), waiting)
		f.verify()
	}
}

func TestManySmallMessagesDoNotKeepFewLargeOnes(t *testing.T) {
	f := newFixture(t, largeFiles)
	f.publish(1, journaltest.Unsynced, 10, 10, 10, 10, 10, 50_000)
	f.consumeExcept(1, journaltest.Unsynced, 1, 2, 3, 4, 5)
	rounds := func() { f.clean(cleaner.RoundMs); f.clean(cleaner.RoundMs) }
	rounds()
	expect(t, "records while most bytes are wanted", f.offsets(1), "[0 1 2 3 4 5]")
	expect(t, "reads of an unchanged segment", f.fs.trace(rounds, "read seg"), "[]")
	f.consumeExcept(1, journaltest.Unsynced, 1, 2, 3, 4)
	rounds()
	expect(t, "records", f.offsets(1), "[1 2 3 4]")
	f.verify()
}

func TestOpenSegmentOfABusyQueueIsClosedWhenItIsOldOrSpaceIsLow(t *testing.T) {
	for name, c := range map[string]struct {
		elapsed core.Stamp
		free    int64
		want    string
	}{
		"young":     {reclaim.ReclaimRollMs - 1, 1 << 30, "segment 1-2 open"},
		"old":       {reclaim.ReclaimRollMs, 1 << 30, "segment 1-2"},
		"low space": {cleaner.RoundMs, 20_000, "segment 1-2"},
	} {
		f := newFixture(t, largeFiles)
		f.publish(1, journaltest.Unsynced, 5000)
		f.consumeExcept(1, journaltest.Unsynced)
		f.publish(1, journaltest.Unsynced, 10)
		f.clean(0)
		f.fs.free = c.free
		f.clean(c.elapsed)
		expect(t, name, f.layout(1), c.want)
		f.verify()
	}
}

func TestFastWriterDoesNotStarveTheCleaner(t *testing.T) {
	f := newFixture(t, largeFiles, func(o *Options) { o.LargeBytes = 500 })
	f.append(2, journaltest.Synced, 600)
	f.consumeExcept(2, journaltest.Synced)
	const writesMax = 50
	write := func() {
		f.publish(1, journaltest.Unsynced, 10)
		f.consumeExcept(1, journaltest.Unsynced)
	}
	write()
	f.fs.hook = func(c diskCall) error {
		if c.String() == "sync seg" && f.model(1).last < writesMax {
			write()
		}
		return nil
	}
	f.clean(0)
	f.fs.heal()
	last := f.model(1).last
	expect(t, "Clean returned before the writer stopped", last < writesMax, true)
	expect(t, "stored checkpoint", f.j.index.GetLocked(1).Checkpoint.Index, last-1)
	expect(t, "parts of the other queue", f.layout(2), "")
	f.verify()
}
