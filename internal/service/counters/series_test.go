package counters

import (
	"slices"
	"testing"
	"time"
)

func TestRatesAreThoseOfTheLastSeconds(t *testing.T) {
	var s Series[uint64]
	for i, c := range []struct {
		count       uint64
		short, long float64 // over 5 and 20 seconds
	}{{0, 0, 0}, {50, 10, 10}, {50, 0, 5}, {50, 0, 50.0 / 15}, {50, 0, 2.5}, {50, 0, 0}, {50, 0, 0}, {150, 20, 5}} {
		s.Add(int64(i)*5000, c.count, time.Minute)
		if short, long := Rate(s, Interval), Rate(s, 4*Interval); short != c.short || long != c.long {
			t.Errorf("sample %d: rates are %v and %v, want %v and %v", i, short, long, c.short, c.long)
		}
	}
}

func TestIdleSeriesStoresTwoSamplesAndExpandsToAll(t *testing.T) {
	var s, whole Series[uint64]
	for i, n := range []uint64{0, 1, 4, 4, 4, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 12, 12, 15} {
		at := int64(i+100) * 5000
		s.Add(at, n, time.Minute)
		whole = append(whole, Sample[uint64]{at, n})
		if got, want := s.Expand(time.Minute), whole[max(0, len(whole)-13):]; !slices.Equal(got, want) {
			t.Fatalf("after sample %d: got %v, want %v", i, got, want)
		}
		if i == 18 && (len(s) != 2 || cap(s) != 2) {
			t.Errorf("an idle series has length %d and capacity %d", len(s), cap(s))
		}
	}
}

func TestSeriesMapHoldsOnlyCountersThatExistAndAreNotZero(t *testing.T) {
	var m SeriesMap[string, uint64]
	for i, counts := range []map[string]uint64{{"gone": 1}, {"gone": 2, "late": 0}, {"late": 0}, {"late": 30, "idle": 0}} {
		m.Sample(int64(i+100)*5000, time.Minute, func(add func(string, uint64)) {
			for k, n := range counts {
				add(k, n)
			}
		})
	}
	if late := m.Series["late"]; len(m.Series) != 1 || Rate(late, Interval) != 6 || Rate(late, time.Minute) != 2 {
		t.Errorf("got %v, want only a counter that rose by 30 in the last interval", m.Series)
	}
}
