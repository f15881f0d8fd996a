package queue

import (
	"math/rand/v2"
	"slices"
	"testing"

	"trine/internal/core"
)

func TestSpansOfAShortQueueAreExact(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	var s spans
	var want []core.Stamp // for each offset
	for range 200 {
		from, stamp := core.Offset(len(want)), oneOf[core.Stamp](r, 1, 1, 2)
		want = append(want, slices.Repeat([]core.Stamp{stamp}, 1+r.IntN(3))...)
		s.append(span{from, core.Offset(len(want) - 1), stamp})
	}
	equal(t, "spans", len(s.list), len(slices.Compact(slices.Clone(want))))
	for low := 0; low < len(want); low += oneOf(r, 0, 0, 1, 3, len(want)/3*r.IntN(40)/39) {
		s.trim(core.Offset(low))
		if s.list[0].to < core.Offset(low) {
			t.Fatalf("%+v remains below offset %d", s.list[0], low)
		}
		o := low + r.IntN(min(oneOf(r, 5, 500), len(want)-low))
		n, _ := s.find(core.Offset(o))
		equal(t, "stamp", n.stamp, want[o])
	}
	_, found := s.find(core.Offset(len(want)))
	equal(t, "found an offset above all spans", found, false)
}

func TestSharesOfASpanAddUpToItsSize(t *testing.T) {
	const third = 1 << 62 / 3
	for sum, want := range map[int64][]int64{9: {3, 3, 3}, 10: {3, 3, 4}, 1<<62 + 1: {third, third + 1, third + 1}} {
		n := sizedSpan{span{from: 5, to: 7}, sum}
		equal(t, "shares", []int64{n.bytes(5, 5), n.bytes(6, 6), n.bytes(7, 7)}, want)
	}
}

// fullSpans returns spans of two messages each, one more than the limit.
func fullSpans(stamp func(i int) core.Stamp) *spans {
	s := new(spans)
	for i := range spansMax + 1 {
		s.list = append(s.list, span{core.Offset(2 * i), core.Offset(2*i + 1), stamp(i)})
	}
	return s
}

func TestMergeOnlyDropsSettledSpansIfThatIsEnough(t *testing.T) {
	s := fullSpans(func(int) core.Stamp { return 1 })
	var live ranges
	for i := range core.Offset(spansMax / 2) {
		live.add(4*i+i%2, 4*i+i%2)
	}
	s.merge(&live)
	equal(t, "spans", len(s.list), spansMax/2)
	for i, n := range s.list {
		if want := (span{core.Offset(4 * i), core.Offset(4*i + 1), 1}); n != want {
			t.Fatalf("got %+v, want %+v", n, want)
		}
	}
}

func TestMergeMakesStampsSlightlyLateAndNeverEarly(t *testing.T) {
	// The stamps are 4,096 ms apart at most, so those within 4 ms are joined.
	for name, c := range map[string]struct {
		stamp func(i int) core.Stamp
		spans int
	}{
		"ascending":  {func(i int) core.Stamp { return core.Stamp(10_000 + i) }, 820},
		"descending": {func(i int) core.Stamp { return core.Stamp(20_000 - i) }, 820},
		"outliers":   {func(i int) core.Stamp { return core.Stamp(10_000 + i%16/15*4096) }, 513},
	} {
		s := fullSpans(c.stamp)
		var live ranges
		live.add(0, 2*spansMax+1)
		s.merge(&live)
		equal(t, name+": spans", len(s.list), c.spans)
		live.eachOffset(0, offsetMax, func(o core.Offset) {
			n, _ := s.find(o)
			if late := n.stamp - c.stamp(int(o/2)); late < 0 || late > 4 {
				t.Fatalf("%s: the stamp of offset %d is %d ms late", name, o, late)
			}
		})
	}
}
