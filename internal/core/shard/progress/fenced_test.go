package progress_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/stream"
)

func TestOnlyAFencedQueueReportsAllItsGaps(t *testing.T) {
	const gaps = core.QueueStateRangesMax + 10
	for role, want := range map[core.Role]int{core.RoleOwn: core.QueueStateRangesMax, core.RoleFenced: gaps} {
		f, def := newFixture(t), mirror("q")
		def.Queue = &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}
		r, _ := f.add(f.Leader(def, 1, 2))
		var b record.Builder
		b.Reset(-1, 0, 1)
		state := &core.QueueState{Known: 2 * gaps}
		for o := range core.Offset(gaps) {
			b.Add(&core.Record{})
			b.Add(&core.Record{})
			state.Unsettled = append(state.Unsettled, core.OffsetRange{From: 2 * o, To: 2 * o})
		}
		_ = r.Propose(core.Entry{Kind: core.EntryBatch, Count: 2 * gaps, Data: b.Finish()})
		r.Commit()
		_ = r.Propose(r.Queue.Adopt(state)...)
		_ = r.Propose(stream.RoleEntry{Role: role, Revision: 1}.Entry())
		r.Commit()

		reported := 0
		f.tracker.Report(0, func(r core.ProgressReport) { reported = len(r.Streams[0].Queue.Unsettled) })
		f.tracker.Flush()
		equal(t, "waits for the ranges", f.tracker.Waiting(), role == core.RoleFenced)
		f.Compute()
		f.flush()
		equal(t, "reported ranges", reported, want)
	}
}
