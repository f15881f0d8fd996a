package txn

import (
	"testing"

	"trine/internal/core"
)

// ends are ways over the last epoch that clients see, of an id that stands at 200/32765.
var ends = map[string][]step{
	"commits": {{add(200, 32765, 2, 1), "0"}, {end(200, 32765, 2, true), "200/32766"}, {add(200, 32766, 2, 1), "0"},
		{end(200, 32766, 2, true), "269/0"}, {written, ""}, {end(200, 32766, 2, true), "51"}, {all, ""},
		{end(200, 32766, 2, true), "269/0"}, {end(200, 32766, 2, false), "48"}, {add(200, 32766, 2, 1), "49"},
		{add(269, 0, 2, 1), "0"}, {end(200, 32766, 2, true), "49"}, {end(269, 0, 2, true), "269/1"}},
	"aborts of nothing": {{end(200, 32765, 2, false), "200/32766"}, {end(200, 32766, 2, false), "269/0"},
		{end(200, 32766, 2, false), "269/0"}, {end(269, 0, 2, false), "269/1"}},
	"new clients": {{begin(), "200/32766"}, {begin(), "269/0"}, {begin(200, 32766), "90"}, {begin(), "269/1"}},
	"a client that begins again": {{begin(200, 32765), "200/32766"}, {begin(200, 32765), "200/32766"},
		{begin(200, 32766), "269/0"}, {begin(200, 32766), "269/0"}, {begin(200, 32766), "269/0"}, {begin(269, 0), "269/1"},
		{begin(200, 32766), "90"}},
	"fenced at 32765": {{add(200, 32765, 2, 1), "0"}, {begin(), "51"}, {all, ""}, {begin(), "269/0"}, {begin(200, 32765), "90"}},
	"fenced at 32766": {{begin(), "200/32766"}, {add(200, 32766, 2, 1), "0"}, {begin(), "51"}, {written, ""},
		{begin(), "51"}, {all, ""}, {begin(), "269/1"}, {begin(200, 32766), "90"}, {end(200, 32766, 2, true), "49"}},
	"too long at 32765": {{add(200, 32765, 2, 1), "0"}, {61 * core.Second, ""}, {all, ""},
		{end(200, 32765, 2, true), "48"}, {end(200, 32765, 2, false), "200/32766"}, {begin(200, 32765), "200/32766"},
		{add(200, 32766, 2, 1), "0"}, {end(200, 32766, 2, true), "269/0"}},
	"too long at 32766": {{begin(), "200/32766"}, {add(200, 32766, 2, 1), "0"}, {61 * core.Second, ""}, {all, ""},
		{end(200, 32766, 2, true), "48"}, {end(200, 32766, 2, false), "269/0"}, {begin(200, 32766), "269/0"},
		{add(269, 0, 2, 1), "0"}},
	"version 1": {{begin(), "200/32766"}, {add(200, 32766, 0, 1), "0"}, {end(200, 32766, 0, true), "0"},
		{add(200, 32766, 0, 1), "0"}, {end(200, 32766, 0, false), "0"}, {begin(200, 32766), "269/0"}, {begin(200, 32766), "269/0"}},
	"version 1, too long": {{begin(), "200/32766"}, {add(200, 32766, 0, 1), "0"}, {61 * core.Second, ""}, {all, ""},
		{end(200, 32766, 0, true), "49"}, {begin(200, 32766), "269/0"}},
}

// TestEpochsEndWhereNobodyNotices plays all ways, also with another coordinator for each request.
func TestEpochsEndWhereNobodyNotices(t *testing.T) {
	first := status{state: CompleteCommit, producer: 200, epoch: 32765, last: 32764, previous: 200, next: -1, nextEpoch: -1,
		timeoutMs: 60_000, updated: 1_000_000, started: 1_000_000}
	for name, story := range ends {
		t.Run(name, func(t *testing.T) {
			b := newBench(Config{})
			b.log = []core.Record{{Key: keyOf("x"), Value: first.append(nil)}}
			b.load(Config{})
			b.play(t, story)
		})
		t.Run(name+", while coordinators change", func(t *testing.T) {
			b := newBench(Config{})
			b.log = []core.Record{{Key: keyOf("x"), Value: first.append(nil)}}
			b.restless = true
			b.load(Config{})
			b.play(t, story)
		})
	}
}

// TestMarkersHaveTheEpochAfterTheData checks what partitions are told.
func TestMarkersHaveTheEpochAfterTheData(t *testing.T) {
	for _, c := range []struct {
		epoch, version int16
		marker         int16
	}{{5, 0, 5}, {5, 2, 6}, {32766, 0, 32766}, {32766, 2, 32767}} {
		b := newBench(Config{})
		s := status{producer: 200, epoch: c.epoch, last: -1, previous: 200, next: -1, nextEpoch: -1, timeoutMs: 60_000,
			updated: 1_000_000, started: -1}
		b.log = []core.Record{{Key: keyOf("x"), Value: s.append(nil)}}
		b.load(Config{})
		b.ask("x", add(200, c.epoch, c.version, 1, 2))
		b.write()
		b.ask("x", end(200, c.epoch, c.version, true))
		b.write()
		q := b.asks[0].What.(Markers)
		if q.Epoch != c.marker || q.Producer != 200 || !q.Commit || q.Version != c.version || len(q.Partitions) != 2 {
			t.Errorf("epoch %d, version %d: markers %+v", c.epoch, c.version, q)
		}
	}
}
