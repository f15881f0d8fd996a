package journal

import (
	"fmt"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/pack"
	"trine/internal/journal/wal"
)

// The log knows nothing of the two entries before the damage, because their segment was never flushed.
func TestEntriesBeforeACorruptEndOfASegmentSurviveLaterRestarts(t *testing.T) {
	for _, road := range writePaths {
		for _, how := range []shutdown{closed, killed, powerCut} {
			f := newFixture(t)
			f.append(1, journaltest.Unsynced, 200, 200, 200)
			f.stop(killed)
			file, err := f.mem.Open(firstSegment)
			f.ok(err)
			_, err = file.WriteAt(corruptHeader, format.FileHeaderBytes+400) // not flushed
			f.ok(err)
			f.start()
			f.append(1, road, 200)
			f.did(f.j.flusher.FlushDue(0, true))
			f.restart(how)
			expect(t, fmt.Sprint("entries with path ", road, ", ", how), f.indexes(1), "[1 2 3]")
		}
	}
}

func TestRecordedEndOfASegmentDoesNotRestoreLostEntries(t *testing.T) {
	for name, harm := range map[string]func(*fixture){
		"missing file":        func(f *fixture) { f.ok(f.mem.Remove(firstSegment)) },
		"short file":          func(f *fixture) { truncateTo(t, f.mem, firstSegment, format.FileHeaderBytes+300) },
		"two corrupt entries": func(f *fixture) { f.corrupt(firstSegment, format.FileHeaderBytes+350, format.FileHeaderBytes+750) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.append(1, journaltest.Unsynced, 200, 200, 200)
			f.write(core.Write{Stream: 1, Checkpoint: journaltest.CheckpointAt(1)})
			f.did(f.j.flusher.FlushDue(0, true))
			f.append(1, journaltest.Unsynced, 200)
			f.stop(killed)
			harm(f)
			for range 2 {
				f.start()
				expect(t, "end", fmt.Sprint(lastIndex(&f.report.Streams[0]), f.j.index.GetLocked(1).Last, " ", f.layout(1)), "1 1 segment 1-1")
				f.stop(killed)
			}
			f.start()
			f.append(1, journaltest.Synced, 200)
			f.restart(killed)
			expect(t, "after an append", fmt.Sprint(lastIndex(&f.report.Streams[0]), " ", f.layout(1)), "2 segment 1-1, log 2-2")
		})
	}
}

// TestIOErrorInOpenIsReportedAndLosesNothing covers an intact disk. Recovery from damage makes further calls.
func TestIOErrorDuringRecoveryFromDamageIsReportedAndLosesNothing(t *testing.T) {
	for name, harm := range map[string]func(f *fixture, pack string, size int64){
		"log headers": func(f *fixture, _ string, _ int64) {
			for _, name := range f.files(".wal") {
				f.corrupt(name, 10, wal.SecondHeaderPos+10)
			}
		},
		"pack footers": func(f *fixture, file string, size int64) {
			f.corrupt(file, size-pack.FooterBytes, size-2*pack.FooterBytes)
		},
		"segment end": func(f *fixture, _ string, _ int64) {
			f.start()
			f.append(4, journaltest.Unsynced, 200)
			f.stop(killed)
			f.overwrite(f.files(".seg")[0], format.FileHeaderBytes+200, corruptHeader)
		},
	} {
		f, pack, _, size := packedStreams(t)
		harm(f, pack, size)
		traced := newTracedFS(f.mem.Clone())
		_, want := open(t, traced, tiny())
		for n, call := range traced.calls {
			mem := f.mem.Clone()
			fs := newTracedFS(mem)
			fs.failCall(n, syscall.EIO)
			_, report, err := Open(fs, "d", tiny())
			if err != nil {
				expectError(t, name+": "+call.String(), err, "input/output error")
				_, report = open(t, mem.Kill(), tiny())
			} else if call.modifies() {
				t.Errorf("%s: the failure of call %d (%v) is ignored", name, n, call)
			}
			// A stream that is damaged already keeps its first cause, and adds the entries that it could not read.
			text := fmt.Sprint(report)
			if !strings.Contains(text, "input/output error") && !strings.Contains(text, "are lost") && !reflect.DeepEqual(report.Streams, want.Streams) {
				t.Errorf("%s: the failure of call %d (%v) changes the streams, but is not reported: %q", name, n, call, report.Damage)
			}
		}
	}
}
