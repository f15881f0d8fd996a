package journal

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
)

func TestTruncationDoesNotOvertakeARefusedWrite(t *testing.T) {
	for _, road := range []core.Flush{core.FlushEach, core.FlushLazy} {
		opt := tiny()
		opt.ReserveBytes = 100 << 10
		disk := vfs.NewMemFS()
		disk.SetQuota(90 << 10)
		j, _ := open(t, disk, opt)
		write := func(attempt uint64, ws ...core.Write) int {
			for i := range ws {
				ws[i].Stream, ws[i].Road, ws[i].Attempt = 5, road, attempt
			}
			call := j.WriteEach
			if road == core.FlushLazy {
				call = j.WriteLazy
			}
			refused, err := call(ws)
			if err != nil {
				t.Fatal(err)
			}
			return len(refused)
		}
		batch := core.Write{Entries: []core.Entry{batchEntry(1, 0, 1, 1, 500)}}
		cut, replacement := core.Write{Cut: 1}, core.Write{Entries: []core.Entry{journaltest.LedgerEntry(1, 0, 2, 50)}}
		if write(1, batch, cut) != 2 || write(1, cut) != 1 || write(1, replacement) != 1 {
			t.Fatalf("road %d: a write has overtaken the refused batch", road)
		}
		if write(1, core.Write{State: &core.HardState{Epoch: 2}}) != 1 || write(1, core.Write{Reclaim: &core.Reclaim{}}) != 0 {
			t.Errorf("road %d: a vote must be refused, and a write that frees space must not", road)
		}
		disk.SetQuota(1 << 20)
		refused := write(2, batch, cut, replacement)
		if log, err := loadAll(j, 5); refused != 0 || err != nil || len(log) != 1 || log[0].Epoch != 2 {
			t.Errorf("road %d: the next attempt has %d refusals, and leaves %+v, %v", road, refused, log, err)
		}
	}
}

func TestCheckpointIsAcceptedOnlyWithItsEntries(t *testing.T) {
	for name, c := range map[string]struct {
		firstBytes, wantRefused int
	}{"first entry fits": {500, 1}, "first entry does not fit": {200 << 10, 3}} {
		opt := tiny()
		opt.ReserveBytes = 100 << 10
		disk := vfs.NewMemFS()
		disk.SetQuota(90 << 10)
		j, _ := open(t, disk, opt)
		ws := []core.Write{
			{Entries: []core.Entry{batchEntry(1, 0, 1, 1, c.firstBytes)}, Reserve: core.ReserveThreeQuarters},
			{Checkpoint: &core.Checkpoint{Index: 1, Epoch: 1, Next: 1}},
			{Entries: []core.Entry{batchEntry(2, 1, 1, 1, 500)}},
		}
		for i := range ws {
			ws[i].ID, ws[i].Stream, ws[i].Road = uint64(1+i), 5, core.FlushLazy
		}
		refused, err := j.WriteLazy(ws)
		if log, _ := loadAll(j, 5); err != nil || len(refused) != c.wantRefused || len(log) != (3-c.wantRefused)/2 {
			t.Errorf("%s: refusals %v, error %v, and %d entries", name, refused, err, len(log))
		}
	}
}

func TestInstallOnTheUnsyncedPathTakesEffectTogetherWithItsEntries(t *testing.T) {
	disk := vfs.NewMemFS()
	j, _ := open(t, disk, tiny())
	log := []core.Entry{batchEntry(1, 0, 1, 1, 100), batchEntry(2, 1, 1, 1, 100)}
	for _, w := range []core.Write{
		{Entries: log},
		{Fill: true, Anew: true, Entries: log[:1]},
		{Install: &core.Checkpoint{Index: 1, Epoch: 1, Next: 1}, Entries: log[1:]},
	} {
		w.Stream, w.Road = 5, core.FlushLazy
		refused, err := j.WriteLazy([]core.Write{w})
		must(t, refused, err)
	}
	j, _ = open(t, disk.Crashed(1, 0), tiny())
	if got, err := loadAll(j, 5); err != nil || len(got) != len(log) {
		t.Errorf("%d of %d entries remain after a power failure: %v", len(got), len(log), err)
	}
}
