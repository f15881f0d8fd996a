package topology

import (
	"maps"
	"slices"
	"strings"
)

// scanBatch is how many queues a scan visits before it releases the view's lock, for which an event loop may be waiting.
const scanBatch = 256

// Snapshot returns all queues in no order. A queue that is declared or deleted meanwhile may be omitted.
func (v *View) Snapshot() (all []*Queue) {
	v.mu.RLock()
	hosts := slices.Collect(maps.Values(v.vhosts))
	v.mu.RUnlock()
	for _, h := range hosts {
		all = v.appendQueues(all, h)
	}
	return all
}

// appendQueues appends the queues of a virtual host, each name once. The caller must not hold the lock.
func (v *View) appendQueues(to []*Queue, h *vhost) []*Queue {
	v.mu.RLock()
	count, deletions := len(h.queues), h.deletions
	v.mu.RUnlock()
	to, first := slices.Grow(to, count), len(to)
	v.mu.RLock()
	for _, q := range h.queues {
		to = append(to, q)
		if len(to)%scanBatch == 0 {
			v.mu.RUnlock()
			v.mu.RLock()
		}
	}
	deleted := h.deletions != deletions
	v.mu.RUnlock()
	if !deleted {
		return to
	}
	// The iteration can repeat a name that was deleted and declared again.
	slices.SortFunc(to[first:], compareNames)
	unique := slices.CompactFunc(to[first:], func(a, b *Queue) bool { return a.Name == b.Name })
	return to[:first+len(unique)]
}

func compareNames(a, b *Queue) int { return strings.Compare(a.Name, b.Name) }
