package timeseries

import (
	"math"
	"runtime"
	"testing"
	"time"
)

var (
	start = time.Unix(1_800_000_000, 0) // a multiple of every step
	queue = Key{Kind: 1, ID: 7}
)

const tick = 5 * time.Second

// record adds the samples with the numbers from to to-1.
func record(s *Store, from, to int, value func(int) float32) {
	for i := from; i < to; i++ {
		s.Record(start.Add(time.Duration(i)*tick), map[Key]Values{queue: {value(i), 3: 1}})
	}
}

func query(s *Store, key Key, resolution int) []Average {
	return s.Query([]Key{key}, resolution, 0, math.MaxUint32-1)
}

func (s *Store) points() (n int) {
	for key, one := range s.series {
		for _, t := range one.tracks {
			if key != countsKey {
				n += len(t.points)
			}
		}
	}
	return n
}

func TestCoarseIntervalsAverageTheirSamples(t *testing.T) {
	s := New()
	record(s, 0, 90, func(i int) float32 { return float32(i) })
	for _, c := range []struct {
		resolution, intervals int
		first, last, samples  float32
	}{{0, 90, 0, 89, 1}, {1, 8, 5.5, 86.5, 6}, {2, 2, 29.5, 74.5, 30}} {
		got := query(s, queue, c.resolution)
		if first, last := got[0], got[len(got)-1]; len(got) != c.intervals || first.Values[0] != c.first ||
			last.Values != (Values{c.last, 3: 1}) || last.Samples != c.samples {
			t.Errorf("%+v: got %d intervals from %v to %v", c, len(got), first, last)
		}
	}
}

func TestDowntimeIsAGapAndAnOmittedSeriesIsZero(t *testing.T) {
	s := New()
	record(s, 0, 2, func(int) float32 { return 4 })
	record(s, 30, 31, func(int) float32 { return 4 })
	s.Record(start.Add(31*tick), nil)
	got := query(s, queue, 0)
	if len(got) != 4 || got[2].Interval-got[1].Interval != 29 || got[2].Values[0] != 4 || got[3].Values != (Values{}) {
		t.Errorf("got %v", got)
	}
	if got := query(s, queue, 1); len(got) != 2 || got[0].Values[0] != 4 || got[1].Values != (Values{2, 3: 0.5}) {
		t.Errorf("by minute: got %v", got)
	}
}

func TestOldSamplesExpire(t *testing.T) {
	const day = 24 * 720
	s := New()
	record(s, 0, day+720, func(i int) float32 { return float32(i) })
	for i, r := range Resolutions {
		if got := len(query(s, queue, i)); got != r.Intervals+1 {
			t.Errorf("step %v: got %d intervals", r.Step, got)
		}
	}
	if s.points() > 471 {
		t.Errorf("a busy series has %d points", s.points())
	}
	record(s, day+720, 2*day+1440, func(int) float32 { return 1234.5 })
	if s.points() != len(Resolutions) {
		t.Errorf("a constant series has %d points", s.points())
	}
	for i := range day + 720 {
		s.Record(start.Add(time.Duration(2*day+1440+i)*tick), nil)
		s.appendBlock(nil, false)
	}
	if s.series[queue] != nil {
		t.Error("a series that ended a day ago is still stored")
	}
}

func TestFullStoreShortensOnlyLongSeries(t *testing.T) {
	s := New()
	s.pointsMax = 1000
	idle, pinned := Key{Kind: 1, Name: "idle"}, Key{Kind: 2}
	for i := range 100 {
		values := map[Key]Values{idle: {1}, pinned: {float32(i + 1)}}
		for id := range uint64(30) {
			values[Key{Kind: 1, ID: id + 1}] = Values{float32(i + 1)}
		}
		if s.Record(start.Add(time.Duration(i)*tick), values); s.points() > s.pointsMax {
			t.Fatalf("%d points after sample %d", s.points(), i)
		}
	}
	if a, b := len(query(s, idle, 0)), len(query(s, pinned, 0)); a != 100 || b != 100 {
		t.Errorf("the idle series has %d intervals, the pinned one %d", a, b)
	}
	busy := query(s, queue, 0)
	if len(busy) < 10 || len(busy) > 30 || busy[0].Values[0] != float32(101-len(busy)) {
		t.Errorf("dropped intervals must be omitted, not zero: got %v", busy)
	}
}

func TestClockThatIsSetBackDiscardsTheFuture(t *testing.T) {
	s := New()
	record(s, 0, 10, func(i int) float32 { return float32(i) })
	record(s, 3, 5, func(int) float32 { return 50 })
	if got := query(s, queue, 0); len(got) != 5 || got[2].Values[0] != 2 || got[4].Values[0] != 50 {
		t.Errorf("got %v", got)
	}
}

// BenchmarkRecordIdle measures the work that 10,000 idle queues cause every five seconds.
func BenchmarkRecordIdle(b *testing.B) {
	s, values, at := New(), map[Key]Values{}, start
	for id := range uint64(10_000) {
		values[Key{Kind: 1, ID: id + 1}] = Values{3: 1}
	}
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	before := heap()
	for b.Loop() {
		at = at.Add(tick)
		s.Record(at, values)
	}
	b.ReportMetric(heap()-before, "heap-bytes")
	runtime.KeepAlive(values)
	b.ReportMetric(float64(len(s.appendBlock(nil, true))), "file-bytes")
}
