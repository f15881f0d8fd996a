package group

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/statemachine"
	"trine/internal/journal"
	"trine/internal/journal/vfs"
)

const (
	commitEvery = 5 * time.Second
	daysOfYear  = 365
)

// TestAGroupThatCommitsAllYearStaysSmall commits the offsets of 10 partitions every 5 s of
// a simulated clock, into a real journal that cleans itself. make year does a whole year,
// with files as large as a node's; here it is three days, with smaller ones.
func TestAGroupThatCommitsAllYearStaysSmall(t *testing.T) {
	if os.Getenv("YEAR") != "" {
		y := newYear(t, journal.Options{}, 0)
		y.pass(t, daysOfYear)
		y.check(t, 352<<20) // five files of the log, which all streams share, and a segment
		return
	}
	small := journal.Options{LogBytes: 1 << 20, LogFiles: 1}
	for name, other := range map[string]int{"alone": 0, "beside a busy stream": 16 << 10} {
		t.Run(name, func(t *testing.T) {
			y := newYear(t, small, other)
			y.pass(t, 3)
			y.check(t, 6<<20)
		})
	}
}

// year is a coordinator whose partition is a stream of a journal.
type year struct {
	dir     string
	opt     journal.Options
	j       *journal.Journal
	r       *statemachine.Runner
	builder record.Builder
	now     core.Now
	entries []core.Entry
	bytes   int
	index   core.Index
	next    core.Offset
	records int
	peak    int64

	other     int // bytes that another stream gets with each write
	otherNext core.Index
}

func newYear(t *testing.T, opt journal.Options, other int) *year {
	y := &year{dir: t.TempDir(), opt: opt, r: statemachine.NewRunner(New(Config{})), now: core.Now{Mono: 1, Wall: 1_700_000_000_000},
		index: 1, other: other, otherNext: 1}
	y.opt.NewDiskID = func() core.DiskID { return 7 }
	var err error
	if y.j, _, err = journal.Open(vfs.OSFS(), y.dir, y.opt); err != nil {
		t.Fatal(err)
	}
	y.write(t, core.Write{Stream: 3, Keep: &core.Keep{Compact: true, DirtyRatio: 0.5,
		SegmentBytes: 100 << 20, TombstoneMs: 24 * 3600 * 1000}})
	if other > 0 {
		y.write(t, core.Write{Stream: 4, Keep: &core.Keep{BytesMax: 1 << 20, SegmentBytes: 1 << 20}})
	}
	return y
}

func (y *year) write(t *testing.T, ws ...core.Write) {
	t.Helper()
	for i := range ws {
		ws[i].Road = core.FlushEach
	}
	if refused, err := y.j.WriteEach(ws); err != nil || len(refused) > 0 {
		t.Fatal(err, refused)
	}
}

func (y *year) pass(t *testing.T, days int) {
	q := kmsg.NewPtrOffsetCommitRequest()
	q.SetVersion(8)
	q.Group = "a-group-of-consumers"
	topic := kmsg.NewOffsetCommitRequestTopic()
	topic.Topic = "a-topic-of-the-year"
	for p := range int32(10) {
		topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p})
	}
	q.Topics = append(q.Topics, topic)
	for i := range days * 24 * int(time.Hour/commitEvery) {
		y.now.Mono += core.Time(commitEvery)
		y.now.Wall += core.Stamp(commitEvery / time.Millisecond)
		for p := range topic.Partitions {
			topic.Partitions[p].Offset = int64(i*10 + p)
		}
		y.r.Take(y.now, Request{Request: q}.Event(q.Group))
		y.keep()
		if i%1200 == 0 {
			y.flush(t)
		}
	}
	y.flush(t)
}

// keep makes entries of what the coordinator writes.
func (y *year) keep() {
	for _, b := range y.r.Turn().Batches {
		data, base := b.Bytes(), y.next
		record.SetBase(data, base, 1)
		h, _ := record.Parse(data)
		e := core.Entry{Index: y.index, Epoch: 1, Gen: 1, Kind: core.EntryBatch, Base: base, Count: h.Span(), Data: data}
		y.entries, y.index, y.next = append(y.entries, e), y.index+1, e.Next()
		y.bytes, y.records = y.bytes+len(data), y.records+int(h.Count)
		y.r.Appended(y.now, b, base, nil)
	}
	y.r.Turn()
}

// flush writes the entries, with a checkpoint as often as a node makes one, and lets the
// cleaner run.
func (y *year) flush(t *testing.T) {
	w := core.Write{Stream: 3, Entries: y.entries}
	if y.bytes > 4<<20 || y.other > 0 {
		w.Checkpoint, y.bytes = &core.Checkpoint{Index: y.index - 1, Next: y.next}, 0
	}
	ws := []core.Write{w}
	if y.other > 0 {
		y.builder.Reset(0, 0, y.now.Wall)
		y.builder.Add(&core.Record{Stamp: y.now.Wall, Value: make([]byte, y.other)})
		data := append([]byte(nil), y.builder.Finish()...)
		record.SetBase(data, core.Offset(y.otherNext-1), 1)
		ws = append(ws, core.Write{Stream: 4, Entries: []core.Entry{{Index: y.otherNext, Epoch: 1, Gen: 1,
			Kind: core.EntryBatch, Base: core.Offset(y.otherNext - 1), Count: 1, Data: data}},
			Checkpoint: &core.Checkpoint{Index: y.otherNext, Next: core.Offset(y.otherNext)}})
		y.otherNext++
	}
	y.write(t, ws...)
	y.entries = y.entries[:0]
	if err := y.j.Clean(y.now.Wall, 0); err != nil {
		t.Fatal(err)
	}
	y.peak = max(y.peak, y.size(t))
}

func (y *year) size(t *testing.T) (n int64) {
	err := filepath.WalkDir(y.dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		i, err := d.Info()
		if err == nil {
			n += i.Size()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// check opens the journal anew and loads another coordinator from it.
func (y *year) check(t *testing.T, most int64) {
	if err := y.j.Close(); err != nil {
		t.Fatal(err)
	}
	j, _, err := journal.Open(vfs.OSFS(), y.dir, y.opt)
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()
	c, began, read := New(Config{}), time.Now(), 0
	r := statemachine.NewRunner(c)
	var coder record.Coder
	defer coder.Close()
	for next := core.Offset(0); next < y.next; {
		es, err := j.Load(core.Load{Stream: 3, From: next, BytesMax: 4 << 20})
		if err != nil || len(es) == 0 {
			t.Fatalf("at %d of %d: %v", next, y.next, err)
		}
		for i := range es {
			next = es[i].Next()
			if es[i].Kind != core.EntryBatch {
				continue
			}
			if err := r.Load(&coder, es[i].Data, 0, y.next); err != nil {
				t.Fatal(err)
			}
			h, _ := record.Parse(es[i].Data)
			read += int(h.Count)
		}
	}
	r.Lead(y.now)
	took := time.Since(began)
	was, is := y.r.Machine().(*Coordinator).get("a-group-of-consumers").offsets, c.get("a-group-of-consumers").offsets
	for p, o := range was {
		if is[p].at != o.at {
			t.Errorf("%v: %d was committed, %d is there", p, o.at, is[p].at)
		}
	}
	said := fmt.Sprintf("%d records; on disk at most %.1f MB; %d read in %v", y.records,
		float64(y.peak)/1e6, read, took.Round(time.Millisecond))
	if t.Log(said); len(is) != 10 || y.peak > most || took > time.Second {
		t.Error("too much, or too slow: " + said)
	}
}
