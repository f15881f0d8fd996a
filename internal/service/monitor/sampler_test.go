package monitor

import (
	"slices"
	"testing"
	"time"

	"trine/internal/core"
)

// said gives what a sampler knows of a stream after samples 5 s apart; of a queue that takes in and gives.
func said(t *testing.T, all ...core.Figures) (*sampler, *track) {
	t.Helper()
	s := &sampler{led: map[core.StreamID]*track{}}
	for i, f := range all {
		f.Stream = 7
		s.take(int64(i+100)*sampleEvery.Milliseconds(), []core.Figures{f}, func(core.StreamID) bool { return false })
	}
	return s, s.led[7]
}

func queue(entered, ready, lent int64) core.Figures {
	return core.Figures{Queue: true, Committed: core.Offset(entered), Ready: ready, Lent: lent}
}

func TestRatesCoverTheLastFifteenSeconds(t *testing.T) {
	for _, c := range []struct {
		what string
		all  []core.Figures
		want rates
	}{
		{"one sample", []core.Figures{queue(50, 50, 0)}, rates{}},
		{"two samples", []core.Figures{queue(0, 0, 0), queue(50, 40, 5)}, rates{10, 1, 9, true}},
		{"a peak long ago", []core.Figures{queue(0, 0, 0), queue(900, 900, 0), queue(900, 900, 0), queue(900, 900, 0), queue(900, 900, 0),
			queue(900, 900, 0)}, rates{known: true}},
		{"messages after a rest", []core.Figures{queue(0, 0, 0), queue(0, 0, 0), queue(0, 0, 0), queue(0, 0, 0), queue(0, 0, 0),
			queue(0, 0, 0), queue(150, 150, 0)}, rates{10, 0, 10, true}},
		{"a log", []core.Figures{{Committed: 100}, {Committed: 150, Start: 100}}, rates{10, 0, -10, true}},
	} {
		if _, track := said(t, c.all...); track.rates(rateOver) != c.want {
			t.Errorf("%s: %+v, should be %+v", c.what, track.rates(rateOver), c.want)
		}
	}
}

func TestRestingStreamsAreRememberedByTwoPoints(t *testing.T) {
	all := make([]core.Figures, 300)
	if _, track := said(t, all...); len(track.points) != 2 || cap(track.points) != 2 {
		t.Errorf("%d points", len(track.points))
	}
	for i := range all {
		all[i].Committed = core.Offset(i)
	}
	if _, track := said(t, all...); len(track.points) != pointsMax {
		t.Errorf("%d points, should be %d", len(track.points), pointsMax)
	}
}

func TestAQueueGrowsSinceItWasShortest(t *testing.T) {
	_, track := said(t, queue(0, 9, 0), queue(0, 3, 0), queue(0, 5, 0), queue(0, 4, 0), queue(0, 70, 0))
	if want := 101 * sampleEvery.Milliseconds(); track.low != 3 || track.since != want {
		t.Errorf("%d at %d, should be 3 at %d", track.low, track.since, want)
	}
}

func TestGrowthStartsAfterTheBacklogWasLastSteady(t *testing.T) {
	steady := func(ready int64, samples int) []int64 { return slices.Repeat([]int64{ready}, samples) }
	for name, c := range map[string]struct {
		ready []int64
		start int // the index of the sample
	}{
		"old messages":     {slices.Concat([]int64{0}, steady(2, 12), []int64{100, 200}), 12},
		"partly drained":   {slices.Concat([]int64{0, 900, 700, 500}, steady(400, 6), []int64{450, 500}), 9},
		"growth in bursts": {slices.Concat([]int64{0}, steady(50, 4), steady(100, 4), steady(150, 4)), 0},
	} {
		var all []core.Figures
		for _, ready := range c.ready {
			all = append(all, queue(0, ready, 0))
		}
		_, track := said(t, all...)
		if start := int(track.since/sampleEvery.Milliseconds()) - 100; start != c.start || track.low != c.ready[c.start] {
			t.Errorf("%s: the growth starts at sample %d with %d messages, want sample %d", name, start, track.low, c.start)
		}
	}
}

func TestHistoryOutlivesANode(t *testing.T) {
	at := func(s int64, in float64) Moment { return Moment{At: s * 1000, In: in} }
	type reports = map[core.NodeID][]Moment
	nodes := []core.NodeInfo{{Peer: core.Peer{Node: 1}, Alive: true}, {Peer: core.Peer{Node: 2}, Alive: true}}
	check := func(when string, cache *historyCache, r reports, now int64, want ...Moment) {
		t.Helper()
		byNode := cache.merge(r, time.Unix(now, 0))
		got := total(byNode, r, time.Unix(now, 0))
		if markPartial(got, byNode, nodes); !slices.Equal(got, want) {
			t.Errorf("%s: got %+v, want %+v", when, got, want)
		}
	}
	partial := func(m Moment) Moment { m.Partial = true; return m }
	own, cache := []Moment{at(5, 1), at(10, 2), at(15, 3), at(20, 4)}, &historyCache{}
	check("node 2 has not taken the last sample", cache, reports{1: own[:3], 2: {at(5, 10), at(10, 20)}}, 15, at(5, 11), at(10, 22))
	nodes[1].Alive, nodes[1].Since = false, 12_000
	check("node 2 is down", cache, reports{1: own[:3]}, 16, at(5, 11), at(10, 22), at(15, 3))
	check("first request after the failure", &historyCache{}, reports{1: own[:3]}, 16, partial(at(5, 1)), partial(at(10, 2)), at(15, 3))
	nodes[1].Alive = true
	check("node 2 is back", cache, reports{1: own, 2: {at(20, 40)}}, 21, at(5, 11), at(10, 22), partial(at(15, 3)), at(20, 44))
}

func TestHistoryOfAQueueOutlivesItsLeadership(t *testing.T) {
	s, _ := said(t, queue(0, 0, 0), queue(50, 50, 0), queue(100, 100, 0))
	s.take(103*sampleEvery.Milliseconds(), nil, nil)
	if got := s.history(7); len(got) != 2 || got[1].Waiting != 100 {
		t.Errorf("after the leadership has moved: %+v", got)
	}
	s.take((104+momentsMax)*sampleEvery.Milliseconds(), nil, nil)
	if len(s.former) != 0 {
		t.Errorf("samples older than %v are kept", historyFor)
	}
}
