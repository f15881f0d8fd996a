package monitor

import (
	"maps"
	"slices"
	"sync"
	"time"

	"trine/internal/core"
)

// historyFor is the period that a history covers.
const historyFor = momentsMax * sampleEvery

// historiesMax is the number of histories, and of charts, whose samples are cached.
const historiesMax = 64

// recentlyUsed keeps a value for each of the last historiesMax keys. The caller synchronizes access.
type recentlyUsed[K comparable, V any] []keyedValue[K, V] // least recently used first

type keyedValue[K comparable, V any] struct {
	key   K
	value *V
}

// use returns the value of a key, which is zero at first.
func (r *recentlyUsed[K, V]) use(key K) *V {
	entry := keyedValue[K, V]{key, new(V)}
	if i := slices.IndexFunc(*r, func(e keyedValue[K, V]) bool { return e.key == key }); i >= 0 {
		entry = (*r)[i]
		*r = slices.Delete(*r, i, i+1)
	} else if len(*r) == historiesMax {
		*r = slices.Delete(*r, 0, 1)
	}
	*r = append(*r, entry)
	return entry.value
}

// historyCache keeps the samples that each node has reported, so that they outlive that node's failure or restart.
type historyCache struct {
	mu     sync.Mutex
	byNode map[core.NodeID][]Moment // oldest first; shared
}

// merge adds the nodes' latest reports, and returns the samples of the last historyFor by node.
func (c *historyCache) merge(reports map[core.NodeID][]Moment, now time.Time) map[core.NodeID][]Moment {
	c.mu.Lock()
	defer c.mu.Unlock()
	all, oldest := map[core.NodeID][]Moment{}, now.Add(-historyFor).UnixMilli()
	for node, cached := range c.byNode {
		fresh := reports[node]
		all[node] = slices.DeleteFunc(slices.Clone(cached), func(m Moment) bool {
			return m.At <= oldest || len(fresh) > 0 && m.At >= fresh[0].At
		})
	}
	for node, fresh := range reports {
		all[node] = append(all[node], fresh...)
	}
	c.byNode = all
	return all
}

// historyOf returns the cache for a queue or topic, evicting the least recently used one if necessary.
func (s *Survey) historyOf(o *Object) *historyCache {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := core.StreamID(0) // a new object of the same name starts a new history
	if parts := s.partsLocked(o); len(parts) > 0 {
		key = parts[0].ID
	}
	return s.histories.use(key)
}

// total adds up the samples of all nodes. It omits the newest samples until every reporting node has taken them.
func total(byNode, reports map[core.NodeID][]Moment, now time.Time) []Moment {
	complete := now.UnixMilli()
	for _, ms := range reports {
		if n := len(ms); n > 0 && now.UnixMilli()-ms[n-1].At <= 2*sampleEvery.Milliseconds() {
			complete = min(complete, ms[n-1].At)
		}
	}
	return sum(slices.Collect(maps.Values(byNode)), func(at int64, _ int) bool { return at <= complete })
}

// markPartial marks the sums that lack the sample of a node, unless that node is known to have been down then.
func markPartial(sums []Moment, byNode map[core.NodeID][]Moment, nodes []core.NodeInfo) {
	for i := range nodes {
		n := &nodes[i]
		if n.Witness || n.Removed {
			continue
		}
		sampled := map[int64]bool{}
		for _, m := range byNode[n.Node] {
			sampled[m.At] = true
		}
		for k := range sums {
			if m := &sums[k]; !sampled[m.At] && (n.Reachable() || m.At <= int64(n.Since)) {
				m.Partial = true
			}
		}
	}
}
