package recovery_test

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
	"trine/internal/journal/recovery"
)

func TestInvalidWriteIsCorruptOnlyIfItsFlushIsRecorded(t *testing.T) {
	for _, recorded := range []bool{false, true} {
		r := rig.New(t)
		r.Write(core.Write{Stream: 1, Road: core.FlushEach, Entries: journaltest.EntriesAt(1)})
		second := r.Log.Active().End
		r.Write(core.Write{Stream: 1, Road: core.FlushEach, Entries: journaltest.EntriesAt(2)})
		if recorded {
			r.Must(r.Pipeline.RecordFlush())
		}
		r.Must(r.Faults.FlipAtRest(r.Log.Active().Name, second+200, 0))
		r = r.AfterPowerFailure()
		journaltest.Expect(t, "tail", r.Recovered.Streams[0].Tail, journaltest.EntriesAt(1))
		journaltest.Expect(t, "corrupt", r.Recovered.Streams[0].Damage != "", recorded)
		journaltest.Expect(t, "torn", slices.ContainsFunc(r.Dir.TakeWarnings(), recovery.IsTornWrite), !recorded)
	}
}
