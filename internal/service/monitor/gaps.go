package monitor

import (
	"context"
	"sync"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/util/background"
)

// Gap returns the offsets that a promotion left unused in a stream, from the cached figures of all leaders. It is empty
// if the stream's leader did not respond.
func (s *Survey) Gap(ctx context.Context, id core.StreamID) core.OffsetGap {
	all, _, err := s.figures.Get(ctx)
	if err != nil || all.of[id] == nil {
		return core.OffsetGap{}
	}
	return all.of[id].Gap
}

// findStart asks the leader of a stream for its first offset and its gap.
func (s *Survey) findStart(ctx context.Context, id core.StreamID) (core.Found, error) {
	return front.Await(ctx, func(done func(core.Found, error)) {
		s.core.Log().Find(core.Find{Stream: id, Kind: core.FindStart}, done)
	})
}

// gapLengths returns the number of skipped offsets of each stream that has a gap, according to the cluster metadata.
func (s *Survey) gapLengths() map[core.StreamID]core.Offset {
	lengths := map[core.StreamID]core.Offset{}
	for _, st := range background.All(s.core.Streams().List("")) {
		if st.Takeover != nil && st.Takeover.Skip > 0 {
			lengths[st.ID] = st.Takeover.Skip
		}
	}
	return lengths
}

// discountGaps keeps the gaps that groups have passed since the last sample out of their commit rates. Call it before
// commitSampler.take. It contacts the leaders only if an offset has moved far enough to have passed a gap.
func (s *Survey) discountGaps(ctx context.Context, groups []Group) {
	c := &s.commits
	c.mu.Lock()
	last := c.last
	c.mu.Unlock()
	previous := make(map[groupKey][]Progress, len(last))
	for i := range last {
		previous[last[i].key()] = last[i].Partitions
	}
	lengths := sync.OnceValue(s.gapLengths)
	ends := sync.OnceValue(func() *figures { return s.logEnds(ctx) })
	for i := range groups {
		g := &groups[i]
		before, skipped := previous[g.key()], int64(0)
		for k := range min(len(before), len(g.Partitions)) {
			a, b := &before[k], &g.Partitions[k]
			if a.Stream != b.Stream || a.Offset == nil || b.Offset == nil {
				continue
			}
			from, to := *a.Offset+core.Offset(a.Settled), *b.Offset+core.Offset(b.Settled)
			if from == to {
				continue
			}
			if length := lengths()[b.Stream]; length == 0 || max(to-from, from-to) < length/2 {
				continue // half the length, because the position of a share group can be slightly inside the gap
			}
			if f := ends().of[b.Stream]; f != nil {
				skipped += int64(to-from) - f.Gap.Count(from, to)
			}
		}
		c.mu.Lock()
		if series := c.series[g.key()]; series != nil {
			series.skipped += skipped
		}
		c.mu.Unlock()
	}
}
