package core

import (
	"math"
	"slices"
	"strings"
	"testing"
)

func TestDurationsAreCheckedAtTheirLimits(t *testing.T) {
	const month = 720 * 3_600_000
	for ms, want := range map[int64]string{-1: "out of range", 0: "", 999: "(use 1 s to 720 h", 1000: "", month: "", month + 1: "out of range"} {
		expectError(t, CheckRepairDelay(ms), want)
	}
	for ms, want := range map[int64]string{0: "out of range", 999: "(use 1 s to 20 s)", 1000: "", 20_000: "", 20_001: "out of range"} {
		expectError(t, CheckFailureTimeout(ms), want)
	}
	for timeout, want := range map[FailureTimeout]bool{{2, 2, 2}: false, {2, 1, 2}: true, {2, 2, 3}: true} {
		expect(t, timeout.Changing(), want)
	}
	for ms, want := range map[int64]Stamp{-1: ExpiresAtOnce, 0: ExpiresAtOnce, 1: 501} {
		expect(t, ExpiresIn(500, ms), want)
	}
}

func TestEntrySizeIsLimited(t *testing.T) {
	expectError(t, CheckEntrySize("append", EntryBytesMax), "")
	expect(t, CheckEntrySize("append", EntryBytesMax+1).Detail, "135266305 bytes exceed the limit of 135266304")
}

func TestSizesIncludeEveryPart(t *testing.T) {
	e := Entry{Base: 10, Count: 3, Data: make([]byte, 5)}
	expect(t, e.Next(), 13)
	expect(t, e.Size(), 5+EntryOverhead)
	expect(t, StoredRecord{Position: 10, Length: 3}.End(), 13)
	expect(t, (&Lend{Returned: 1, Requeued: 2}).Acquired(), 3)
	expect(t, (&QueueInfo{Ready: 1, Lent: 2, Delayed: 4, Forwarding: 8}).Messages(), 15)
	r := Record{Key: make([]byte, 1000), Value: make([]byte, 2000), Headers: []Header{{strings.Repeat("k", 400), make([]byte, 800)}}}
	if overhead := r.SizeBound() - 4200; overhead <= new(Record).SizeBound() || overhead > 200 {
		t.Errorf("a record with one header has an overhead of %d bytes", overhead)
	}
}

func TestSegmentSpansAQuarterOfTheShortestRetention(t *testing.T) {
	for keep, want := range map[Keep]int64{
		{}: math.MaxInt64, {SegmentMs: 1}: 1, {MsMax: 1}: MinSegmentSpanMs, {MsMax: 400_000}: 100_000,
		{MsMax: 400_000, SegmentMs: 90_000}:                             90_000,
		{MsMax: 400_000, Tier: Tiering{Upload: true}}:                   100_000,
		{MsMax: 400_000, Tier: Tiering{LocalMs: 200_000}}:               100_000,
		{MsMax: 400_000, Tier: Tiering{LocalMs: 200_000, Upload: true}}: 50_000,
	} {
		expect(t, keep.SegmentAgeMs(), want)
	}
}

func TestTieringIsRefusedForQueuesAndCompaction(t *testing.T) {
	upload, discard, queue := Tiering{Upload: true}, Tiering{Discard: true}, &QueueSettings{}
	for _, c := range []struct {
		keep  Keep
		queue *QueueSettings
		want  string
	}{
		{Keep{Compact: true}, queue, ""},
		{Keep{Tier: discard, Compact: true}, queue, ""},
		{Keep{Tier: upload}, nil, ""},
		{Keep{Tier: upload, Compact: true}, nil, "compaction"},
		{Keep{Tier: upload}, queue, "queues"},
	} {
		expectError(t, CheckTiering([]Change{{Key: "k"}, {Define: &Definition{Keep: c.keep, Queue: c.queue}}}), c.want)
		expectError(t, CheckTiering([]Change{{Alter: &Alteration{}}, {Alter: &Alteration{Keep: &c.keep, Queue: c.queue}}}), c.want)
	}
}

func TestTrackedNamesAndIDsAreValidated(t *testing.T) {
	longest := strings.Repeat("n", TrackedNameMax)
	for _, c := range []struct {
		name  string
		count int
		want  string
	}{{longest, TrackedMax, ""}, {"n", StoredOffsetsBytesMax/storedOffsetOverhead + 1, "too many names"},
		{longest + "n", 1, "256 bytes"}, {"", 1, "0 bytes"}} {
		table := slices.Repeat([]Tracked{{Name: c.name}}, c.count)
		for _, update := range []Tracking{{Producers: table}, {Offsets: table}} {
			expectError(t, (&TrackRequest{Update: update}).Validate(), c.want)
			expect(t, update.Empty(), false)
		}
	}
	expect(t, new(Tracking).Empty(), true)
	for batch, want := range map[NamedBatch]string{{"p", HighestID{}, 0}: "", {"p", HighestID{5, true}, 6}: "",
		{"p", HighestID{5, true}, 5}: "not above 5", {"", HighestID{}, 1}: "0 bytes"} {
		expectError(t, batch.Validate(), want)
	}
}
