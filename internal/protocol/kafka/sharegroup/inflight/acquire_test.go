package inflight

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
)

// From half the delivery limit on, each further delivery halves the part of a batch that a member gets. The last
// delivery is of a single record.
func TestRedeliveriesAreThrottled(t *testing.T) {
	for _, c := range []struct {
		limit  int
		stored []Range
		want   string
	}{
		{2, []Range{{0, 15, Available, 1}}, "0-15x2 16-19x1"},
		{3, []Range{{0, 15, Available, 1}}, "0-15x2 16-19x1"},
		{3, []Range{{0, 15, Available, 2}}, "0x3, 1x3, 2x3"},
		{3, []Range{{0, 15, Available, 3}}, "0x4, 1x4, 2x4"}, // the limit was lowered
		{9, []Range{{0, 15, Available, 4}}, "0-15x5 16-19x1"},
		{9, []Range{{0, 15, Available, 5}}, "0-7x6, 8-15x6, 16-19x1"},
		{9, []Range{{0, 15, Available, 6}}, "0-3x7, 4-7x7, 8-11x7"},
		{9, []Range{{0, 0, Available, 7}}, "0x8, 1-19x1"},
		{9, []Range{{0, 3, Available, 1}, {4, 11, Available, 5}}, "0-3x2, 4-7x6, 8-11x6"},
		{9, []Range{{4, 11, Available, 5}}, "0-3x1, 4-7x6, 8-11x6"},
	} {
		p := New(Limits{Deliveries: c.limit, InFlight: 100}, 0, c.stored)
		var got []string
		for range strings.Count(c.want, ",") + 1 {
			got = append(got, fetch(p, "a", 100, false, log(4, 12, 4)))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("limit %d, %v: got %q, want %s", c.limit, c.stored, got, c.want)
		}
	}
}

func TestThrottlingCoversTheRecordsThatWereAcquiredTogether(t *testing.T) {
	for _, c := range []struct {
		deliveries []int16 // of the records of one batch; 0: accepted
		want       string
	}{
		{[]int16{1, 1, 3, 3, 3, 3, 3, 3}, "0-1x2 2-3x4"},
		{[]int16{3, 0, 3, 3, 3, 3, 3, 3}, "0x4 2-4x4"},
		{[]int16{3, 1, 1, 1, 1, 1, 1, 1}, "0x4 1-3x2"},
		{[]int16{1, 4, 1, 1, 1, 1, 1, 1}, "0x2"},
		{[]int16{4, 1, 1, 1, 1, 1, 1, 1}, "0x5"},
	} {
		p := New(limits, 0, nil)
		for i, n := range c.deliveries {
			r := run{first: core.Offset(i), last: core.Offset(i), deliveries: n, size: 8}
			if n == 0 {
				r.state = Accepted
			}
			p.runs = append(p.runs, r)
		}
		if got := fetch(p, "a", 100, false, log(8, 1)); got != c.want {
			t.Errorf("%v: got %s, want %s", c.deliveries, got, c.want)
		}
	}
}

func TestAcquireReturnsRangesByTheLogAndTheLimits(t *testing.T) {
	hidden := func(first, last core.Offset) Extent { return Extent{first, last, true} }
	batch := func(first, last core.Offset) Extent { return Extent{First: first, Last: last} }
	for name, c := range map[string]struct {
		start  core.Offset
		stored []Range
		ask    Ask
		read   []Extent
		want   string // the ranges; the start, the end and the state; whether that has changed
	}{
		"no records are wanted":      {0, nil, Ask{}, log(5), "; 0-0 ; false"},
		"nothing was read":           {0, nil, Ask{Max: 9}, nil, "; 0-0 ; false"},
		"only settled records":       {5, nil, Ask{Max: 9}, log(5), "; 5-5 ; false"},
		"the start is in a batch":    {4, nil, Ask{From: 4, Max: 9, Split: 9}, log(5), "4x1; 4-5 ; false"},
		"the limit ends a batch":     {0, nil, Ask{Max: 5, Split: 9}, log(5, 5), "0-4x1; 0-5 ; false"},
		"the limit begins a batch":   {0, nil, Ask{Max: 6, Split: 9}, log(5, 3, 5), "0-7x1; 0-8 ; false"},
		"the limit is in a gap":      {0, nil, Ask{Max: 4, Split: 9}, []Extent{batch(0, 1), batch(8, 9)}, "0-3x1; 0-4 ; false"},
		"ranges of the wanted size":  {3, nil, Ask{From: 3, Max: 5, Split: 2}, log(3, 2, 2, 1, 1), "3-4x1 5-6x1 7x1; 3-8 ; false"},
		"one record more than that":  {3, nil, Ask{From: 3, Max: 9, Split: 2}, log(3, 2, 1), "3-4x1 5x1; 3-6 ; false"},
		"a gap at the start":         {0, nil, Ask{Max: 9, Split: 9}, []Extent{batch(6, 7)}, "6-7x1; 6-8 ; false"},
		"a gap at the end":           {0, []Range{{1, 1, Accepted, 1}}, Ask{From: 2, Max: 9, Split: 9}, []Extent{batch(6, 7)}, "6-7x1; 0-8 1/2x1 2-5/4x0; false"},
		"compacted released records": {0, []Range{{0, 3, Available, 1}}, Ask{Max: 2, Split: 9}, []Extent{batch(1, 9)}, "1-3x2; 1-4 1-3/0x1; true"},
		"compaction spares settled records": {0, []Range{{0, 1, Available, 1}, {2, 2, Accepted, 1}, {3, 3, Available, 1}},
			Ask{From: 1, Max: 1, Split: 9}, []Extent{batch(9, 9)}, "9x1; 0-10 0/0x1 1/4x1 2/2x1 3/4x1 4-8/4x0; true"},
		"a full window":               {0, []Range{{19, 19, Accepted, 1}}, Ask{From: 20, Max: 9}, []Extent{batch(20, 21)}, "; 0-20 19/2x1; false"},
		"a full window with a gap":    {0, []Range{{0, 17, Available, 1}, {19, 19, Accepted, 1}}, Ask{From: 18, Max: 9, Split: 9}, []Extent{batch(18, 29)}, "18x1; 0-20 0-17/0x1 19/2x1; false"},
		"stored ranges stay apart":    {0, []Range{{0, 1, Available, 1}, {2, 3, Available, 1}}, Ask{Max: 9, Split: 9}, log(4), "0-1x2 2-3x2; 0-4 0-3/0x1; false"},
		"the read ends in a range":    {0, []Range{{0, 5, Available, 1}}, Ask{Max: 9, Split: 9}, log(3), "0-2x2; 0-6 0-5/0x1; false"},
		"stored without a delivery":   {0, []Range{{0, 5, Available, 0}}, Ask{Max: 1, Split: 9}, log(3, 3), "0-2x1; 0-6 ; false"},
		"stored below the start":      {3, []Range{{0, 1, Available, 1}, {2, 3, Available, 2}, {4, 4, Accepted, 1}}, Ask{From: 3, Max: 1}, log(9), "3x3; 3-5 3/0x2 4/2x1; false"},
		"stored settled records":      {0, []Range{{0, 1, Accepted, 1}}, Ask{}, nil, "; 2-2 ; false"},
		"hidden batches":              {0, nil, Ask{Max: 9, Split: 9}, []Extent{hidden(0, 0), batch(1, 1), hidden(2, 3), batch(4, 4), hidden(5, 5)}, "1x1 4x1; 1-6 2-3/4x0 5/4x0; true"},
		"a hidden batch of one range": {0, nil, Ask{Max: 9, Split: 1}, []Extent{batch(0, 0), hidden(1, 1), batch(2, 2)}, "0x1 2x1; 0-3 1/4x0; true"},
		"a hidden batch is not read":  {0, nil, Ask{Max: 1, Split: 9}, []Extent{batch(0, 0), hidden(1, 1)}, "0x1; 0-1 ; false"},
	} {
		p := New(Limits{Deliveries: 5, InFlight: 20}, c.start, c.stored)
		ranges := p.Acquire(&c.ask, c.read)
		_, _, known, _ := p.State()
		if got := fmt.Sprintf("%s; %d-%d %s; %v", shown(ranges), p.Start(), p.End(), shown(known), p.Unsaved()); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestSettledNeighborsAreMerged(t *testing.T) {
	p, es := New(limits, 0, nil), log(5, 5)
	fetch(p, "a", 5, false, es)
	fetch(p, "a", 5, false, es)
	for o := core.Offset(1); o < 8; o++ {
		settle(t, p, "a", o, o, Accept)
	}
	settle(t, p, "a", 8, 8, Release)
	settle(t, p, "a", 9, 9, Release)
	if len(p.runs) != 3 {
		t.Errorf("got %+v, want one acquired, one accepted and one available run", p.runs)
	}
}

func TestOverlappingAcknowledgementsAreRefused(t *testing.T) {
	p := New(limits, 0, nil)
	fetch(p, "a", 5, false, log(5))
	accept := func(first, last core.Offset) Acknowledgement { return Acknowledgement{first, last, []int8{Accept}} }
	if f := Check([]Acknowledgement{accept(0, 2), accept(1, 3)}, false); f != Invalid {
		t.Errorf("overlapping ranges: got fault %d", f)
	}
	touching := []Acknowledgement{accept(0, 2), accept(2, 3)} // Kafka finds this only in the second range's state
	if _, f := p.Acknowledge("a", touching, 0); Check(touching, false) != OK || f != NotHolding || p.Acquired() != 5 {
		t.Errorf("ranges with one common offset: got fault %d", f)
	}
}

func TestOnlyChangesNeedAWrite(t *testing.T) {
	p := New(limits, 3, nil)
	p.Truncated(3)
	p.Release("a")
	if p.Unsaved() {
		t.Error("a write is needed without a change")
	}
	if p.Touch(); !p.Unsaved() {
		t.Error("no write is needed after Touch")
	}
}
