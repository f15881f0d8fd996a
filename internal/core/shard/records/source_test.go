package records_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/queue"
	"trine/internal/core/record"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/records"
	"trine/internal/core/shard/shardtest"
)

var equal = shardtest.Equal

// fixture is a queue whose batches are all on the disk. It implements records.Deliveries.
type fixture struct {
	*shardtest.Node
	loader   records.Loader
	source   records.Source
	r        *shardtest.Replica
	stored   []core.Entry // batch i is at the position i MiB
	upcoming []core.Offset
	lost     []core.OffsetRange
	loads    string // "b" for each load of a batch, "r" for each of single records
	retry    bool
}

func (f *fixture) Upcoming(missing core.Offset) []core.Offset {
	return append([]core.Offset{missing}, f.upcoming...)
}
func (f *fixture) Discard(from, end core.Offset) {
	f.lost = append(f.lost, core.OffsetRange{From: from, To: end - 1})
}

// newFixture stores batches in which each record's value is its offset, and its priority that offset modulo 4.
func newFixture(t *testing.T, batches, size, limit int) *fixture {
	return newPaddedFixture(t, batches, size, limit, 0)
}

// newPaddedFixture also gives each record a key of so many bytes.
func newPaddedFixture(t *testing.T, batches, size, limit, padding int) *fixture {
	f := &fixture{Node: shardtest.NewNode(t, 1)}
	f.r = f.Leader(core.Definition{Policy: core.Single(core.FlushEach), Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1, Priorities: 3}}, 1)
	for i := range batches {
		var b record.Builder
		b.Reset(f.Meta.Session, int32(i*size), 1)
		for o := i * size; o < (i+1)*size; o++ {
			b.Add(&core.Record{Stamp: -1, Key: make([]byte, padding), Value: fmt.Append(nil, o), Priority: uint8(o % 4)})
		}
		e := []core.Entry{{Kind: core.EntryBatch, Count: int32(size), Data: b.Finish()}}
		_ = f.r.Propose(e...)
		f.stored = append(f.stored, e[0])
	}
	f.r.Commit()
	f.r.DropTail()
	f.r.Queue.Lead(f.Loop.Now)
	f.loader = records.NewLoader(limit, func(*local.Replica, error) bool { return f.retry })
	f.source = f.loader.Open(f.r.Base(), f, nil)
	return f
}

// commit applies the queue's decisions.
func (f *fixture) commit() {
	var effects queue.Effects
	if f.r.Queue.Turn(f.Loop.Now, &effects); effects.Propose != nil {
		_ = f.r.Propose(core.Entry{Kind: core.EntryQueue, Data: effects.Propose})
		f.r.Commit()
	}
}

// block requests a record that is not in memory, and returns the resulting load.
func (f *fixture) block(o core.Offset) core.Load {
	equal(f.T, "in memory", f.source.Take(o, new(core.Record)), false)
	f.source.Load()
	return f.Take().Loads[0]
}

// take returns records as a queue's leader would, and checks their values.
func (f *fixture) take(offsets ...core.Offset) {
	for _, o := range offsets {
		var r core.Record
		for !f.source.Take(o, &r) {
			var found []core.Entry
			l := f.block(o)
			for _, s := range l.Records {
				found = append(found, core.Entry{Base: s.Offset, Data: f.stored[s.Position>>20].Data[s.Position%(1<<20):][:s.Length]})
			}
			if i := int(o) / int(f.stored[0].Count); l.Records == nil {
				found, *l.Positions = f.stored[i:i+1], []int64{int64(i) << 20}
			}
			f.loads += map[bool]string{true: "b", false: "r"}[l.Records == nil]
			f.Loop.Loaded(l.ID, found, nil)
		}
		equal(f.T, "value and blocked", fmt.Sprint(string(r.Value), f.source.Blocked), fmt.Sprint(o, "false"))
	}
}

func TestRecordsInOrderNeedNoIndex(t *testing.T) {
	f := newFixture(t, 3, 2, 1<<20)
	f.r.Add("6")
	f.take(0, 1, 2, 3, 4, 5, 6, 0)
	equal(t, "loads and index", fmt.Sprint(f.loads, f.loader.IndexBytes), "bbb0")
	f.source.Shrink()
	f.take(0)
	equal(t, "loads after shrinking", f.loads, "bbbb")
}

func TestSkippedRecordsAreLoadedSingly(t *testing.T) {
	f := newFixture(t, 8, 4, 1<<20)
	f.take(3, 7, 11, 15, 19, 23, 27, 31)
	f.upcoming = []core.Offset{10, 6, 6, 31}
	f.take(2, 6, 10, 1)
	equal(t, "loads", f.loads, "bbbbbbbbrr")
	f.Loop.Loaded(f.block(0).ID, nil, nil) // the record has moved
	f.take(0)
	equal(t, "loads with an outdated entry", f.loads, "bbbbbbbbrrb")
}

func TestIndexKeepsTheHighestPrioritiesWithinItsLimit(t *testing.T) {
	const batches, size, limit = 40, 100, 48 << 10
	f := newFixture(t, batches, size, limit+1000)
	f.loader.SetNodeBytes(1000)
	var loads []int
	for priority := core.Offset(3); priority >= 0; priority-- {
		for o := priority; o < batches*size; o += 4 {
			f.take(o)
			if f.loader.IndexBytes > limit+10<<10 {
				t.Fatalf("the index has %d bytes", f.loader.IndexBytes)
			}
			f.r.Queue.Missing(o)
			f.commit()
		}
		loads, f.loads = append(loads, strings.Count(f.loads, "b")), ""
	}
	equal(t, "loads of batches for each priority", loads, "[40 0 39 0]") // only one priority fits into the index
}

func TestIndexIsFreedWhenItIsUnusedOrClosed(t *testing.T) {
	for closed, lifetime := range map[bool]core.Time{false: core.Minute, true: 10 * core.Second} {
		f := newFixture(t, 2, 2, 1<<20)
		if f.take(0, 2); closed {
			f.source.Close()
		}
		f.Advance(lifetime - 1)
		equal(t, "before", f.loader.IndexBytes > 0, true)
		f.Advance(1)
		equal(t, "after", f.loader.IndexBytes, 0)
	}
}

func TestFailedLoadIsRetriedAndAMissingRecordSkipped(t *testing.T) {
	for retry, delay := range map[bool]core.Time{true: core.Second / 10, false: core.Second} {
		f := newFixture(t, 3, 2, 1<<20)
		f.retry = retry
		f.Loop.Loaded(f.block(0).ID, nil, &core.Error{})
		f.Marked()
		f.Advance(delay - 1)
		equal(t, "blocked before the retry, and log", []any{f.source.Blocked, f.Logged()}, "[true [failed to read message from disk]]")
		f.Advance(1)
		equal(t, "blocked and marked afterward", []bool{f.source.Blocked, f.Marked()}, "[false true]")
		f.Loop.Loaded(f.block(0).ID, f.stored[1:], nil)
		f.r.SetCorrupt(true)
		f.Loop.Loaded(f.block(1).ID, f.stored[2:], nil)
		f.source.Shrink()
		f.Loop.Loaded(f.block(4).ID, nil, nil)
		f.source.Close()
		f.Loop.Loaded(f.block(0).ID, nil, nil)
		equal(t, "lost", f.lost, "[{0 0} {1 3} {4 5}]")
	}
}

// indexed returns which of some offsets would be loaded singly.
func (f *fixture) indexed(offsets ...core.Offset) (found []core.Offset) {
	f.source.Shrink()
	for _, o := range offsets {
		if f.block(o).Records != nil {
			found = append(found, o)
		}
	}
	return found
}

func TestSweepRemovesExactlyTheSettledRecords(t *testing.T) {
	f := newFixture(t, 3, 1000, 1<<20)
	f.take(1000, 0, 2000)
	before := f.loader.IndexBytes
	for o := core.Offset(2); o < 2000; o++ {
		if !slices.Contains([]core.Offset{1023, 1024, 1500, 1502}, o) {
			f.r.Queue.Missing(o)
		}
	}
	f.commit()
	f.Advance(10 * core.Second)
	equal(t, "indexed", f.indexed(1, 2, 1022, 1023, 1024, 1025, 1500, 1501, 1502, 1999), "[1 1023 1024 1500 1502]")
	equal(t, "two full pages before, and almost nothing after", fmt.Sprint(before, f.loader.IndexBytes < 512), fmt.Sprint(2*(64+1024*32), true))
}

func TestLoadedRecordsCountTowardTheLimitUntilTheNextLoad(t *testing.T) {
	f := newFixture(t, 2, 4, 1<<20)
	f.take(0, 4)
	f.source.Shrink()
	pages := f.loader.IndexBytes
	equal(t, "one page with room for eight records", pages, 64+8*32)
	for _, o := range []core.Offset{1, 2} {
		length := int(f.block(o).Records[0].Length)
		f.take(o)
		equal(t, "bytes", f.loader.IndexBytes, pages+length+128)
	}
}

func TestIndexesOfOtherShardsCountTowardTheLimit(t *testing.T) {
	for others, want := range map[int]int{999: 1, 1000: 0} {
		f := newFixture(t, 2, 4, 1000)
		f.loader.SetNodeBytes(others)
		f.take(3, 4)
		equal(t, "indexed", len(f.indexed(0, 1, 2, 3)), want)
	}
}

func TestOnlyLostMessagesAreGivenUpAndOnlyCorruptOnesReported(t *testing.T) {
	f := newFixture(t, 2, 2, 1<<20)
	f.Loop.Loaded(f.block(0).ID, nil, nil)
	f.commit()
	equal(t, "unsettled", []bool{f.r.Queue.IsUnsettled(0), f.r.Queue.IsUnsettled(1)}, "[false true]")
	equal(t, "logged range", f.Take().Log[0].Args[2:], "[from 0 to 0]")
	f.Loop.Loaded(f.block(1).ID, f.stored[:1], nil)
	equal(t, "intact", len(f.Take().Undecodable), 0)
	f.stored[1].Data = f.stored[1].Data[:10]
	f.Loop.Loaded(f.block(2).ID, f.stored[1:], nil)
	equal(t, "truncated", f.Take().Undecodable[0].Offset, 3)
}

func TestRecordsFromTheTailDoNotCountAsLoaded(t *testing.T) {
	f := newFixture(t, 2, 2, 1<<20)
	f.r.Add("4")
	f.take(2, 4, 0)
	equal(t, "indexed", f.indexed(3), "[3]")
}

func TestOnlyTheLastFewBatchesStayInMemory(t *testing.T) {
	f := newFixture(t, 5, 1, 1<<20)
	f.take(0, 1, 2, 3, 4)
	equal(t, "in memory", []bool{f.source.Take(2, new(core.Record)), f.source.Take(0, new(core.Record))}, "[true false]")
}

func TestLoadOfABatchKeepsTheRecordsThatWereLoadedSingly(t *testing.T) {
	f := newFixture(t, 3, 4, 1<<20)
	f.take(3, 7)
	f.source.Shrink()
	f.upcoming = []core.Offset{1}
	f.take(2, 8, 1)
	equal(t, "loads", f.loads, "bbrb")
}

func TestLoadOfSingleRecordsIsLimitedButHasAtLeastOne(t *testing.T) {
	for size, want := range map[int]int{1 << 10: 3, 100 << 10: 2, 300 << 10: 1} {
		f := newPaddedFixture(t, 2, 3, 1<<20, size)
		f.take(0, 3)
		f.source.Shrink()
		f.upcoming = []core.Offset{1, 2}
		equal(t, fmt.Sprint("records of ", size, " bytes"), len(f.block(0).Records), want)
	}
}

func TestIndexWastesAtMostAQuarterOfItsMemory(t *testing.T) {
	for count := 2; count < 200; count += 7 {
		f := newFixture(t, 2, count, 1<<20)
		f.take(0, core.Offset(count))
		equal(t, fmt.Sprint(f.loader.IndexBytes, " bytes for ", count, " records"), f.loader.IndexBytes <= 64+32*(count+count/4+8), true)
	}
}

func TestOwnIndexCountsOnceTowardTheLimitOfTheNode(t *testing.T) {
	f := newFixture(t, 3, 4, 700)
	f.take(0, 4)
	f.loader.SetNodeBytes(f.loader.IndexBytes)
	f.take(8)
	equal(t, "indexed", f.indexed(1, 5, 6, 7), "[1 5 6 7]")
}

func TestIndexIsFreedOnceAllItsMessagesAreSettled(t *testing.T) {
	f := newFixture(t, 2, 2, 1<<20)
	f.take(0, 2)
	f.source.Shrink()
	f.take(1)
	f.r.Queue.Missing(0)
	f.r.Queue.Missing(1)
	f.commit()
	f.Advance(10 * core.Second)
	equal(t, "bytes", f.loader.IndexBytes, 0)
}

func TestOldestOpenBatchIsEvicted(t *testing.T) {
	f := newFixture(t, 5, 1, 1<<20)
	f.take(0, 1, 2, 3, 4, 1, 2, 3, 4)
	equal(t, "loads", f.loads, "bbbbb")
}

func TestIndexLastsWhileItIsUsedAndIsBuiltAgainAfterward(t *testing.T) {
	f := newFixture(t, 3, 4, 1<<20)
	f.take(0, 4)
	f.Advance(50 * core.Second)
	f.source.Shrink()
	f.upcoming = []core.Offset{1, 1}
	equal(t, "records in one load", len(f.block(1).Records), 1)
	f.Advance(50 * core.Second)
	equal(t, "in use", f.loader.IndexBytes > 0, true)
	f.Advance(core.Minute)
	equal(t, "indexed after a pause", f.indexed(2), "[]")
	f.take(0, 4)
	f.Advance(2 * core.Minute)
	equal(t, "bytes after the second index", f.loader.IndexBytes, 0)
}

func TestMovedRecordIsIndexedAgainWithItsBatch(t *testing.T) {
	f := newFixture(t, 2, 4, 1<<20)
	f.take(0, 4)
	f.source.Shrink()
	f.Loop.Loaded(f.block(3).ID, nil, nil)
	equal(t, "outdated", f.indexed(2, 3), "[2]")
	f.take(3, 5)
	equal(t, "replaced", f.indexed(2, 3), "[2 3]")
}

func TestUndecodableRecordIsReported(t *testing.T) {
	f := newFixture(t, 1, 2, 1<<20)
	data := f.stored[0].Data
	data[record.HeaderSize] = 0x7f // the length of the first record
	record.SetProducer(data, -1, 0, 0, false)
	f.Loop.Loaded(f.block(0).ID, f.stored, nil)
	equal(t, "reports", len(f.Take().Undecodable), 1)
}
