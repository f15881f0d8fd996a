package journal

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/journal/cleaner"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/wal"
	"trine/internal/journal/writer"
)

// bulkLimits lets a stream bypass the log once it retains 16,000 bytes, and its calls have exceeded 250 bytes by 4,000.
func bulkLimits(o *Options) { o.LargeBytes, o.SegmentBytes = 2000, 8000 }

// forceDirect makes a stream's next entries bypass the log if they can, whatever it has received before.
func forceDirect(j *Journal, id core.StreamID) {
	if s := j.index.GetLocked(id); s != nil && (s.Bulk == nil || !s.Bulk.Direct) {
		s.Bulk = &index.BulkState{Direct: true, Credit: 1 << 20}
	}
}

// beginDirect stores stream 1 with entry 1 in the log, and entries 2 and 3 in a segment that the writer will extend.
func (f *fixture) beginDirect() {
	f.Helper()
	f.append(1, journaltest.Synced, 200)
	forceDirect(f.j, 1)
	f.append(1, journaltest.Synced, 600, 600)
	expect(f, "layout", f.layout(1), "log 1-1, segment 2-3")
}

// skipRetentionCheck keeps stream 1 on the direct path after a checkpoint, although it retains too little.
func (f *fixture) skipRetentionCheck(checkpoint core.Index) {
	f.j.index.GetLocked(1).Bulk.CheckedAt = checkpoint
}

// produce makes calls with two entries that total size bytes for each stream, and a checkpoint in every fourth.
// reclaim may be nil.
func (f *fixture) produce(calls, size int, reclaim func(next core.Offset) *core.Reclaim, ids ...core.StreamID) {
	f.Helper()
	for range calls {
		var ws []core.Write
		for _, id := range ids {
			w := f.appending(id, journaltest.Synced, size/2, size/2)
			if last := w.Entries[1].Index; last%8 == 0 {
				w.Checkpoint = journaltest.CheckpointAt(last)
				if reclaim != nil {
					w.Reclaim = reclaim(w.Checkpoint.Next)
				}
			}
			ws = append(ws, w)
		}
		f.write(ws...)
	}
}

// keepBelow returns the reclaims of a queue that still has the records below an offset, and no others.
func keepBelow(end core.Offset) func(core.Offset) *core.Reclaim {
	return func(next core.Offset) *core.Reclaim {
		return &core.Reclaim{Below: next, Keep: []core.OffsetRange{{From: 0, To: min(next, end) - 1}}}
	}
}

func (f *fixture) segmentFlushes(fn func()) int { return len(f.fs.trace(fn, "sync seg")) }

func TestRetainedDataIsWrittenOnce(t *testing.T) {
	for name, reclaim := range map[string]func(core.Offset) *core.Reclaim{"stream": nil, "backlog": keepBelow(2000)} {
		f := newFixture(t, bulkLimits)
		f.produce(24, 1000, reclaim, 1)
		f.recycleLog()
		before, segments := f.j.Stats(), len(f.files(".seg"))
		f.produce(80, 1000, reclaim, 1)
		f.recycleLog()
		after := f.j.Stats()
		expect(t, name+": bytes appended to segments", after.SegmentBytes-before.SegmentBytes, 80_000)
		expect(t, name+": copied bytes", after.CopiedBytes-before.CopiedBytes, 0)
		expect(t, name+": new segments", len(f.files(".seg"))-segments, 10)
		f.verify()
		if f.afterPowerCut(1).Unflushed {
			t.Errorf("%s: it is reported as possibly truncated", name)
		}
	}
}

func TestOtherDataStaysInTheLog(t *testing.T) {
	consumed := func(next core.Offset) *core.Reclaim { return &core.Reclaim{Below: next} }
	for name, load := range map[string]func(f *fixture){
		"small calls":    func(f *fixture) { f.produce(200, 250, nil, 1) },
		"consumed queue": func(f *fixture) { f.produce(60, 1000, consumed, 1) },
		"consumed queue with old messages": func(f *fixture) {
			f.produce(160, 250, keepBelow(200), 1)
			f.produce(60, 1000, keepBelow(200), 1)
		},
		"single messages": func(f *fixture) {
			f.append(1, journaltest.Synced, slices.Repeat([]int{1000}, 20)...)
			f.checkpoint(1, 20)
			f.append(1, journaltest.Synced, slices.Repeat([]int{1000}, 20)...)
		},
		"compacted stream": func(f *fixture) {
			f.keep(1, core.Keep{Compact: true})
			f.produce(60, 1000, nil, 1)
		},
		"nearly full disk": func(f *fixture) {
			f.j.dir.Reserve, f.fs.free = 1000, 1400
			f.produce(60, 1000, nil, 1)
		},
	} {
		f := newFixture(t, bulkLimits)
		expect(t, name+": flushes of segments", f.segmentFlushes(func() { load(f) }), 0)
	}
}

func TestStreamReturnsToTheLog(t *testing.T) {
	f := newFixture(t, bulkLimits)
	f.produce(40, 1000, nil, 1)
	expect(t, "flushes for one small call", f.segmentFlushes(func() { f.produce(1, 220, nil, 1) }), 1)
	f.produce(140, 220, nil, 1)
	expect(t, "flushes after many small calls", f.segmentFlushes(func() { f.produce(1, 220, nil, 1) }), 0)
	expect(t, "flushes for a few large calls", f.segmentFlushes(func() { f.produce(4, 1000, nil, 1) }), 0)
	f.produce(4, 1000, nil, 1)
	expect(t, "flushes after many large calls", f.segmentFlushes(func() { f.produce(4, 1000, nil, 1) }), 4)
	f.produce(4, 1000, keepBelow(1), 1)
	expect(t, "flushes after the backlog was consumed", f.segmentFlushes(func() { f.produce(20, 1000, keepBelow(1), 1) }), 0)
	f.verify()
}

func TestOnlyAFewStreamsBypassTheLogInOneCall(t *testing.T) {
	f := newFixture(t, bulkLimits, largeFiles, func(o *Options) { o.FlushesAtOnce = 4 })
	var ids []core.StreamID
	for id := range core.StreamID(writer.DirectStreamsMax + 3) {
		ids = append(ids, id+1)
	}
	f.produce(28, 1000, nil, ids...)
	expect(t, "flushes", f.segmentFlushes(func() { f.produce(1, 1000, nil, ids...) }), writer.DirectStreamsMax)
	expect(t, "segments", len(f.files(".seg")), writer.DirectStreamsMax)
	for _, id := range ids {
		forceDirect(f.j, id)
	}
	expect(t, "flushes if all are selected", f.segmentFlushes(func() { f.produce(1, 1000, nil, ids...) }), writer.DirectStreamsMax)
	f.verify()
}

func TestDirectSegmentRespectsTheSegmentAge(t *testing.T) {
	f := newFixture(t, bulkLimits)
	f.keep(1, core.Keep{SegmentMs: 1})
	f.beginDirect()
	f.now += core.MinSegmentSpanMs + 1
	f.append(1, journaltest.Synced, 600)
	expect(t, "layout", f.layout(1), "log 1-1, segment 2-3, log 4-4")
}

func TestDirectWritesSurviveACrashAtEachDiskCall(t *testing.T) {
	f := newFixture(t, bulkLimits, func(o *Options) { o.SegmentBytes = 3000 })
	f.produce(1, 400, nil, 1, 2, 3)
	seed := uint64(0)
	for range 6 {
		forceDirect(f.j, 1)
		forceDirect(f.j, 2)
		ws := []core.Write{f.appending(1, journaltest.Synced, 700, 700), f.appending(2, journaltest.Synced, 900),
			f.appending(3, journaltest.Synced, 200)}
		f.fs.hook = func(diskCall) error {
			f.uncertain = ws
			f.checkRecovery(f.mem.Clone(), false)
			for range 4 {
				seed++
				f.checkRecovery(f.mem.Torn(drawTear(seed)), true)
			}
			f.uncertain = nil
			return nil
		}
		f.write(ws...)
		f.fs.heal()
		f.verify()
	}
	expect(t, "layout", f.layout(1), "log 1-2, segment 3-8, segment 9-14")
}

// segmentCleanups make the cleaner remove or replace the segment of beginDirect at its next run.
var segmentCleanups = map[string]func(f *fixture){
	"drop": func(f *fixture) {
		f.write(core.Write{Stream: 1, Road: journaltest.Synced, Reclaim: &core.Reclaim{Below: 3}})
	},
	"shrink": func(f *fixture) {
		f.append(1, journaltest.Synced, 600)
		f.checkpoint(1, 4)
		f.skipRetentionCheck(4)
		f.write(core.Write{Stream: 1, Road: journaltest.Synced,
			Reclaim: &core.Reclaim{Below: 4, Keep: []core.OffsetRange{{From: 1, To: 1}}}})
	},
	"retention": func(f *fixture) {
		f.keep(1, core.Keep{MsMax: 1000})
		f.now += 2000
	},
}

func TestCleanerAndWriterNeverChangeTheSameSegment(t *testing.T) {
	for name, prepare := range segmentCleanups {
		for _, writerFirst := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", writer first: ", writerFirst), func(t *testing.T) {
				f := newFixture(t, bulkLimits)
				f.beginDirect()
				f.checkpoint(1, 3)
				f.skipRetentionCheck(3)
				prepare(f)
				w, reached := f.appending(1, journaltest.Synced, 600), false
				clean := func() { f.clean(cleaner.RoundMs) }
				if writerFirst {
					f.fs.during("sync seg", func() { reached = true; clean() })
					f.write(w)
				} else {
					reached = f.writeBeforeCleanerCommits(clean, w)
				}
				expect(t, "overlap", reached, true)
				f.verify()
			})
		}
	}
}

// writeBeforeCleanerCommits starts a write while the cleaner appends its first note, so that the write's own notes follow
// that one in the log. It reports whether the cleaner has written a note.
func (f *fixture) writeBeforeCleanerCommits(clean func(), w core.Write) (reached bool) {
	done := make(chan struct{})
	f.unchecked = true
	f.fs.during("write wal", func() {
		reached = true
		go func() {
			defer close(done)
			if refused, err := f.j.WriteEach([]core.Write{w}); err != nil || len(refused) > 0 {
				f.Errorf("write: %v, refused %v", err, refused)
			}
		}()
		waitForLogAppends(f.T, 2)
	})
	clean()
	if reached {
		<-done
		f.model(w.Stream).apply(&w)
	}
	return reached
}

func TestWriterDoesNotExtendASegmentThatTheRecyclerAppendsTo(t *testing.T) {
	f := newFixture(t, bulkLimits)
	f.beginDirect()
	f.recycleLog()
	s := f.j.index.GetLocked(1)
	bulk := s.Bulk
	s.Bulk = nil
	f.append(1, journaltest.Synced, 1200)
	s.Bulk = bulk // as if another writer had put that entry in the log
	f.fs.during("write seg", func() {
		f.write(core.Write{Stream: 1, Cut: 4}) // unlike the synced writer, this one leaves the stream selected
		f.append(1, journaltest.Synced, 700)
	})
	f.recycleLog()
	f.verify()
}

func TestSegmentIsNotExtendedAfterATrimInTheSameCall(t *testing.T) {
	trimming := journaltest.CheckpointAt(4)
	trimming.Start = 4
	for _, trim := range []core.Write{{Checkpoint: journaltest.CheckpointAt(4), Trim: 4}, {Checkpoint: trimming}} {
		f := newFixture(t, bulkLimits)
		f.beginDirect()
		trim.Stream, trim.Road, trim.Entries = 1, journaltest.Synced, journaltest.EntriesAt(4)
		f.write(trim, core.Write{Stream: 1, Road: journaltest.Synced, Entries: journaltest.EntriesAt(5)})
		expect(t, "layout", f.layout(1), "log 5-5")
		f.verify()
	}
}

func TestRejectedDirectWriteFreesItsSpace(t *testing.T) {
	for _, full := range []string{"write seg", "write wal"} {
		f := newFixture(t, bulkLimits)
		f.beginDirect()
		f.fs.fail(syscall.ENOSPC, full)
		expect(t, full, core.KindOf(f.try(f.appending(1, journaltest.Synced, 600, 600))), core.Full)
		f.fs.heal()
		expect(t, full+": size of the segment", len(f.read(f.files(".seg")[0])), format.FileHeaderBytes+1200)
		f.verify()
	}
}

func TestWriteToARemovedSegmentStopsTheJournal(t *testing.T) {
	f := newFixture(t, bulkLimits)
	f.beginDirect()
	f.ok(f.mem.Remove(f.files(".seg")[0]))
	expectError(t, "write", f.try(f.appending(1, journaltest.Synced, 600)), "not being persisted")
}

func TestLostEndOfADirectSegmentIsCorruption(t *testing.T) {
	f := newFixture(t, bulkLimits)
	f.beginDirect()
	file, err := f.mem.Open(f.files(".seg")[0])
	f.ok(err)
	f.ok(file.Truncate(format.FileHeaderBytes + 600))
	f.ok(file.Sync())
	if damage := f.afterPowerCut(1).Damage; !strings.Contains(damage, "the last 600 bytes are missing") {
		t.Errorf("recovery reports %q", damage)
	}
}

func TestCorruptNoteDoesNotLoseADirectSegment(t *testing.T) {
	f := newFixture(t, bulkLimits)
	f.append(1, journaltest.Synced, 200)
	forceDirect(f.j, 1)
	begin := f.fs.trace(func() { f.append(1, journaltest.Synced, 600, 600) }, "write wal")[0]
	f.ok(f.j.RecordFlush())
	f.corrupt(begin.name, begin.pos+wal.WriteHeaderBytes+format.HeaderBytes) // the note that begins the segment
	r := f.afterPowerCut(1)
	if r.Damage == "" || !slices.Equal(indexesOf(r.Tail), []core.Index{1, 2, 3}) {
		t.Errorf("recovered the entries %v, with the report %q", indexesOf(r.Tail), r.Damage)
	}
}

// waitForLogAppends waits until so many goroutines are appending to the log, or waiting to do so.
func waitForLogAppends(t *testing.T, n int) {
	stacks := make([]byte, 1<<20)
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if bytes.Count(stacks[:runtime.Stack(stacks, true)], []byte("wal.(*Log).Append(")) >= n {
			return
		}
	}
	t.Fatalf("fewer than %d goroutines are appending to the log", n)
}
