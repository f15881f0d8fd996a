package monitor

import (
	"cmp"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front/counters"
)

// handed is how many messages this node's clients had been given of each stream, at one moment.
type handed struct {
	at int64
	of []given // in order of their ids
}

type given struct {
	id core.StreamID
	n  uint64
}

func (h *handed) count(id core.StreamID) (n uint64, any bool) {
	i, any := slices.BinarySearchFunc(h.of, id, func(c given, id core.StreamID) int { return cmp.Compare(c.id, id) })
	if any {
		n = h.of[i].n
	}
	return n, any
}

// note remembers a sample of the traffic. Lock held.
func (s *sampler) note(at int64, traffic map[core.StreamID]counters.Stream) {
	h := handed{at: at}
	for id, t := range traffic {
		if n := t.All().Out.Messages; n > 0 {
			h.of = append(h.of, given{id, n})
		}
	}
	slices.SortFunc(h.of, func(a, b given) int { return cmp.Compare(a.id, b.id) })
	most := min(pointsMax, max(pointsMin, pointsAll/max(1, len(h.of))))
	s.handed = append(s.handed, h)
	s.handed = slices.Delete(s.handed, 0, max(0, len(s.handed)-most))
}

// givenNow tells how many messages a second clients are given of each stream, over about so long before the last sample.
func (s *sampler) givenNow(over time.Duration) map[core.StreamID]float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[core.StreamID]float64{}
	i := len(s.handed) - 1
	if i < 1 {
		return all
	}
	last := &s.handed[i]
	for i--; i > 0 && s.handed[i].at > last.at-over.Milliseconds(); i-- {
	}
	first := &s.handed[i]
	for _, c := range last.of {
		was, _ := first.count(c.id)
		if c.n > was {
			all[c.id] = round(float64(c.n-was) * 1000 / float64(last.at-first.at))
		}
	}
	return all
}

// givenThen tells the same of one stream, a moment for each sample since clients were given some.
func (s *sampler) givenThen(id core.StreamID) (all []Moment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := 1; i < len(s.handed); i++ {
		a, b := &s.handed[i-1], &s.handed[i]
		n, any := b.count(id)
		if !any || a.at%sampleEvery.Milliseconds() != 0 {
			continue
		}
		was, _ := a.count(id)
		out := round(float64(n-was) * 1000 / float64(b.at-a.at))
		all = append(all, Moment{At: b.at, Out: &out})
	}
	return all
}
