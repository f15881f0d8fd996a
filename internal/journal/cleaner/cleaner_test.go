package cleaner_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/cleaner"
	"trine/internal/journal/cleaner/collect"
	"trine/internal/journal/cleaner/compaction"
	"trine/internal/journal/cleaner/reclaim"
	"trine/internal/journal/cleaner/recycle"
	"trine/internal/journal/cleaner/retention"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
)

func TestOnePassStoresACheckpointAndFreesWhatItCovers(t *testing.T) {
	r := rig.New(t)
	stages := cleaner.Stages{
		Flusher: r.Flusher, Reader: r.Reader, Rewriter: r.Rewriter,
		Compactor: compaction.New(r.Index, r.Pipeline, r.Reader, r.Rewriter, compaction.Config{}),
		Reclaimer: reclaim.New(r.Dir, r.Index, r.Pipeline, r.Flusher, r.Rewriter, reclaim.Config{}),
		Collector: collect.New(r.Dir, r.Files, r.Index, r.Reader, r.Rewriter, collect.Config{}),
		Retention: retention.New(r.Dir, r.Index, r.Pipeline, retention.Config{Clock: rig.Clock}),
	}
	stages.Recycler = recycle.New(r.Dir, r.Log, r.Files, r.Index, r.Pipeline, r.Reader, stages.Compactor,
		recycle.Config{PurgeMs: 1000})
	c := cleaner.New(r.Dir, &r.Log.Files, r.Files, r.Index, stages, cleaner.Config{TakeWritten: r.Writers.TakeWritten,
		Unclean: func() bool { return false }})
	r.Write(core.Write{Stream: 1, Entries: journaltest.EntriesAt(1, 2), Checkpoint: journaltest.CheckpointAt(2),
		Reclaim: &core.Reclaim{Below: 2}})
	r.Must(c.Clean(cleaner.RoundMs, 0))
	journaltest.Expect(t, "remaining bytes", r.Index.Bytes(1), 0)
	journaltest.Expect(t, "copied bytes", c.CopiedBytes(), 0)
}
