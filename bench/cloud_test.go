package main

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/launch/cloud"
)

func TestSummaryHasMediansButHidesNoEvent(t *testing.T) {
	got := summarize([]figures{
		{figureP99: 90, figureDemotions: 0, figureLateness: 1, figureIOPS: 10},
		{figureP99: 5, figureDemotions: 2, figureLateness: 40},
		{figureP99: 7, figureDemotions: 1, figureLateness: 2, figureIOPS: 20},
	})
	want := figures{figureP99: 7, figureDemotions: 3, figureLateness: 40, figureIOPS: 15}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRatesAndCostsFollowFromUsage(t *testing.T) {
	usage := cloud.Usage{BytesWritten: 200 * mebibyte, BytesRead: 50 * mebibyte, Writes: 600, Reads: 200, Flushes: 30}
	got := figures{}
	got.setRates(1600, bulkBytes, usage, 2*time.Second)
	got.setCosts(1600, bulkBytes, usage)
	want := figures{figureMessageRate: 800, figureThroughput: 50, figureIOPS: 400, figureFlushRate: 15,
		figureBytesPerMessage: 2 * bulkBytes, figureWrittenPerByte: 2, figureReadPerByte: 0.5, figureOperationsPerMessage: 0.5}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestLedgerReportsLostAndReplacedRecords(t *testing.T) {
	record := func(offset int64, number uint64) *kgo.Record {
		return &kgo.Record{Offset: offset, Key: binary.BigEndian.AppendUint64(nil, number), Value: make([]byte, bulkBytes)}
	}
	for name, test := range map[string]struct {
		acked, read []*kgo.Record
		want        int
	}{
		"all present":         {[]*kgo.Record{record(0, 1), record(1, 2)}, []*kgo.Record{record(0, 1), record(1, 2), record(2, 3)}, 0},
		"truncated":           {[]*kgo.Record{record(0, 1), record(1, 2)}, []*kgo.Record{record(0, 1)}, 1},
		"replaced":            {[]*kgo.Record{record(0, 1)}, []*kgo.Record{record(0, 2)}, 1},
		"offset reused later": {[]*kgo.Record{record(0, 1), record(0, 2)}, []*kgo.Record{record(0, 2)}, 1},
	} {
		l := &ledger{numbers: map[recordPosition]int64{}}
		for _, r := range test.acked {
			l.add(r)
		}
		for _, r := range test.read {
			l.found(r)
		}
		if got := l.missing(); got != test.want {
			t.Errorf("%s: %d records are missing, want %d", name, got, test.want)
		}
	}
}

func TestFillFailsIfAMessageIsRejected(t *testing.T) {
	f := &flow{window: 2, send: func(n int64, done func(error)) {
		if n == 5 {
			done(errors.New("rejected by the test"))
		} else {
			done(nil)
		}
	}}
	if err := f.fill(context.Background(), 5); err != nil {
		t.Errorf("five accepted messages: %v", err)
	}
	if err := f.fill(context.Background(), 6); err == nil {
		t.Error("fill succeeded although the sixth message was rejected")
	}
}

func TestShapesAreRepeatableAndCoverBothRanges(t *testing.T) {
	shapes := drawShapes(7)
	if !slices.Equal(shapes, drawShapes(7)) || slices.Equal(shapes, drawShapes(8)) {
		t.Error("the shapes do not depend on the seed alone")
	}
	var streams, sizes []int
	for _, s := range shapes {
		streams, sizes = append(streams, s.streams), append(sizes, s.size)
	}
	got := []int{slices.Min(streams), slices.Max(streams), slices.Min(sizes), slices.Max(sizes)}
	if want := []int{1, 3000, 200, mebibyte}; !slices.Equal(got, want) {
		t.Errorf("ranges of streams and sizes: got %v, want %v", got, want)
	}
}

func TestSkewedLoadFavorsTheFirstStreams(t *testing.T) {
	pick, counts := workload{streams: 3, skewed: true}.picker(), make([]int, 3)
	for n := range int64(11_000) {
		counts[pick(n)]++
	}
	for stream, want := range []int{6000, 3000, 2000} {
		if got := counts[stream]; got < want-200 || got > want+200 {
			t.Errorf("stream %d: got %d messages, want about %d", stream, got, want)
		}
	}
}

func TestExactNameOfACloudRowIsNotAPrefix(t *testing.T) {
	for name, want := range map[string]int{"wide-30": 1, "wide": 2, "shape": shapeCount} {
		if rows, err := chooseCloudRows(cloudRows(1), []string{name}); err != nil || len(rows) != want {
			t.Errorf("%s: got %d rows and error %v, want %d rows", name, len(rows), err, want)
		}
	}
}

func TestTrineFlushesOnlyIfThePeerDoesOrDefaultsAreRequested(t *testing.T) {
	for name, test := range map[string]struct {
		row           *row
		trineDefaults bool
		want          flushMode
	}{
		"usual row":             {&row{}, false, unflushed},
		"synchronous flush":     {&row{layout: flushingBroker}, false, flushed},
		"defaults":              {&row{layout: oneBroker}, true, defaultFlush},
		"row with its own mode": {&row{flush: unflushed}, true, unflushed},
	} {
		if got := (&options{trineDefaults: test.trineDefaults}).flushMode(test.row); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
