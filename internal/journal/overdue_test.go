package journal

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/cleaner"
	"trine/internal/journal/journaltest"
)

func TestRetentionContinuesDuringEachLongJob(t *testing.T) {
	for name, job := range map[string]struct {
		prepare func(*fixture)
		call    string // that the job makes
	}{
		"compaction": {func(f *fixture) {
			f.addRecords("a=1 a=2 b=1")
			f.keep(1, core.Keep{Compact: true})
		}, "read seg"},
		"recycling": {func(f *fixture) {
			f.append(1, journaltest.Synced, 200)
			f.endLog()
		}, "read wal"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, func(o *Options) { o.SegmentBytes = 1 })
			f.keep(2, core.Keep{BytesMax: 1})
			f.clean(cleaner.RoundMs)
			job.prepare(f)
			f.ok(f.j.EnforceOverdue(f.now))
			reached := false
			f.fs.during(job.call, func() {
				reached = true
				f.append(2, journaltest.Unsynced, 200, 200, 200)
				f.write(core.Write{Stream: 2, Checkpoint: journaltest.CheckpointAt(2)}) // stored only by a flush
				f.ok(f.j.EnforceOverdue(f.now + cleaner.OverdueMs - 1))
				expect(t, "trims before the round is overdue", f.began, "[]")
				removals := f.fs.trace(func() { f.ok(f.j.EnforceOverdue(f.now + cleaner.OverdueMs)) }, "remove seg")
				expect(t, "trims", f.began, "[2@2]")
				expect(t, "removed segments", len(removals), 2)
			})
			f.clean(0)
			expect(t, "job has run", reached, true)
			f.checkInvariants()
		})
	}
}

func TestCompactionContinuesAfterRetentionHasDeletedItsFirstSegment(t *testing.T) {
	f := compactedLog(t, core.Keep{}, "a=1 b=1 c=1 c=2")
	f.fs.during("read seg", func() { f.write(core.Write{Stream: 1, Road: journaltest.Synced, Trim: 1}) })
	expect(t, "records", f.compact(), "1 b=1, 3 c=2")
}
