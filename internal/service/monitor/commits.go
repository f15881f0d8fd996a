package monitor

import (
	"context"
	"slices"
	"sync"
	"time"

	"trine/internal/front"
	"trine/internal/service/counters"
	"trine/internal/util/uptime"
)

// commitRate describes how a group advances. The node that coordinates the group measures it.
type commitRate struct {
	PerSecond  *float64 `json:"commit_rate,omitempty"`        // messages; nil until there are two samples
	IntervalMs int64    `json:"commit_interval_ms,omitempty"` // between the last two samples in which it had advanced
}

// groupReport is what a node tells another about a group.
type groupReport struct {
	Group
	commitRate
}

// commitSampler samples the committed offsets of this node's groups, so that their rates are known
// at the first request.
type commitSampler struct {
	mu     sync.Mutex // guards all below
	series map[groupKey]*commitSeries
	last   []Group // of the last sample; shared
}

type commitSeries struct {
	partitions int                    // that have an offset
	samples    counters.Series[int64] // sum of the offsets, minus skipped
	skipped    int64                  // unused offsets that the group has passed
	advanced   int64                  // time of the last sample that was ahead of the one before
	intervalMs int64
}

// samplingShare limits sampling to one part in this many of the time, for nodes with very many groups.
const samplingShare = 50

// sampleCommits starts to sample the groups.
func (s *Survey) sampleCommits() (stop func()) {
	var resume time.Time
	return counters.StartSampler(s.core.Cluster(), func(ctx context.Context, now time.Time) {
		began := uptime.Now()
		if resume.IsZero() { // the first call is not at a whole interval
			resume = began
			return
		}
		if began.Before(resume) {
			return
		}
		asking, cancel := context.WithTimeout(ctx, sampleEvery/2)
		groups, err := told(s, func(from Source) ([]Group, error) {
			if local, is := from.(Local); is {
				return local.KnownGroups(), nil
			}
			return from.Groups(asking)
		})
		cancel()
		if err == nil {
			s.discountGaps(ctx, groups)
			s.commits.take(now.UnixMilli(), groups)
		}
		resume = uptime.Now().Add(min(samplingShare*uptime.Since(began), changeMax/2))
		if err == nil {
			s.measureLags(ctx, now, groups)
		}
	})
}

// take adds a sample of all groups, and forgets those that are gone.
func (c *commitSampler) take(at int64, groups []Group) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make(map[groupKey]*commitSeries, len(groups))
	for i := range groups {
		g := &groups[i]
		partitions, position := 0, int64(0)
		for k := range g.Partitions {
			if p := &g.Partitions[k]; p.Offset != nil {
				partitions, position = partitions+1, position+int64(*p.Offset)+p.Settled
			}
		}
		series := c.series[g.key()]
		if series == nil || series.partitions != partitions { // sums over different partitions cannot be compared
			series = &commitSeries{partitions: partitions}
		}
		series.add(at, position-series.skipped)
		all[g.key()] = series
	}
	c.series, c.last = all, groups
}

func (s *commitSeries) add(at, position int64) {
	if n := len(s.samples); n > 0 && position > s.samples[n-1].Value {
		if s.advanced != 0 {
			s.intervalMs = at - s.advanced
		}
		s.advanced = at
	}
	s.samples.Add(at, position, rateOver)
}

// rate returns how a group advanced over about rateOver.
func (c *commitSampler) rate(g *Group) commitRate {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.series[g.key()]
	if s == nil || len(s.samples) < 2 {
		return commitRate{}
	}
	perSecond := round(counters.Rate(s.samples, rateOver))
	return commitRate{&perSecond, s.intervalMs}
}

// lastGroups returns a copy of one source's groups as they were last sampled.
func (c *commitSampler) lastGroups(from Source) (all []Group) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, g := range c.last {
		if g.Protocol == from.Protocol() {
			g.Members, g.Partitions, g.Topics = slices.Clone(g.Members), slices.Clone(g.Partitions), slices.Clone(g.Topics)
			all = append(all, g)
		}
	}
	return all
}

// Local is a Source that can list its groups without contacting other nodes, at the price of missing the latest commits.
type Local interface{ KnownGroups() []Group }

// groupsOf asks a source for its groups. Without a majority its coordinators do not answer, so it returns
// what this node knew last.
func (s *Survey) groupsOf(ctx context.Context, from Source) ([]Group, error) {
	groups, err := front.WithMajority(ctx, s.core.Cluster(), from.Groups)
	if !front.IsAlone(err) {
		return groups, err
	}
	if local, is := from.(Local); is {
		return local.KnownGroups(), nil
	}
	return s.commits.lastGroups(from), nil
}
