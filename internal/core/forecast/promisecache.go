package forecast

import (
	"slices"

	"trine/internal/core"
)

// PromiseCache computes the promises of many streams. Most streams of a cluster have the same policy and placement
// as many others, so it reuses recent results. It is not safe for concurrent use.
type PromiseCache struct {
	*Outlook
	recent  [128]*cachedPromise
	scratch []replicaView
}

type cachedPromise struct {
	set     replicaSet
	promise Promise
}

// NewPromiseCache returns an empty cache for an outlook.
func NewPromiseCache(o *Outlook) *PromiseCache { return &PromiseCache{Outlook: o} }

// Promise returns the same result as Outlook.Promise.
func (c *PromiseCache) Promise(s *core.Stream, leader *core.Survey) Promise {
	set := c.replicaSet(s, leader, c.scratch[:0])
	c.scratch = set.replicas
	hash := uint(s.Policy.Commit)*31 + uint(s.Leader)
	for _, m := range s.Members {
		hash = hash*31 + uint(m.Node)
	}
	slot := &c.recent[hash%uint(len(c.recent))]
	if *slot == nil || !(*slot).set.equivalent(&set) {
		entry := &cachedPromise{set: set}
		entry.set.replicas = slices.Clone(set.replicas)
		entry.promise = c.promise(&entry.set)
		*slot = entry
	}
	p := (*slot).promise
	p.WaitsFor = slices.Clone(p.WaitsFor)
	return p
}

// equivalent reports whether two sets have the same promise. It must compare every field of the stream that this
// package reads.
func (s *replicaSet) equivalent(t *replicaSet) bool {
	return s.groupState == t.groupState && slices.Equal(s.replicas, t.replicas) &&
		s.Policy == t.Policy && s.Leader == t.Leader && s.Home == t.Home && s.Changing == t.Changing && s.Witness == t.Witness &&
		s.ComparingLogs == t.ComparingLogs && (s.Queue == nil) == (t.Queue == nil) && s.Keep.Tier.Upload == t.Keep.Tier.Upload && slices.Equal(s.Members, t.Members) &&
		slices.Equal(s.Eligible, t.Eligible) && slices.Equal(s.LastKnownEligible, t.LastKnownEligible)
}
