package health

import (
	"context"
	"slices"
	"time"

	"trine/internal/admin/await"
	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/monitor"
	"trine/internal/service/tier"
	"trine/internal/util/background"
	"trine/internal/util/uptime"
)

// NodeTier is the state of tiered storage on a node that has a bucket.
type NodeTier struct {
	tier.Status
	DiskFullInMs int64 `json:"disk_full_in_ms,omitempty"` // while the bucket is unavailable, if the disk is filling up
}

// BucketRisk is what a failure of the bucket would do.
type BucketRisk struct {
	Effect string `json:"effect"`
	monitor.TierSizes

	Unreadable      []RemoteHistory `json:"unreadable"` // the first of them
	UnreadableCount int             `json:"unreadable_count"`
	UnknownCount    int             `json:"unknown_count"` // tiered streams whose leaders have not reported
}

// RemoteHistory is the range of a stream's offsets that can be read only from the bucket.
type RemoteHistory struct {
	Stream string      `json:"stream"`
	First  core.Offset `json:"first_offset"`
	Last   core.Offset `json:"last_offset"`
	Bytes  int64       `json:"bytes"`
}

const bucketEffect = "History that exists only in the bucket depends on it: it cannot be read while the bucket is " +
	"unavailable, and is lost if the bucket is lost. Reads of recent records continue, and so do writes until the disks are full."

// tierFacts is what the leaders report on tiered streams.
type tierFacts struct {
	streams      []*core.Stream
	tiers        map[core.StreamID]*monitor.Tier
	transactions map[core.StreamID]monitor.Blocker // only if one of them blocks uploads
}

// localTier returns nil if this node has no bucket.
func (c *Checker) localTier() *NodeTier {
	if c.tier == nil {
		return nil
	}
	t := &NodeTier{Status: c.tier()}
	if t.URL == "" {
		return nil
	}
	t.DiskFullInMs = c.survey.DiskFullIn(time.Duration(t.FailingMs) * time.Millisecond).Milliseconds()
	return t
}

// startTierFacts asks the leaders, unless the cluster has never used tiered storage. The result waits until StatusWait
// after the start, and omits what has not arrived.
func (c *Checker) startTierFacts(ctx context.Context) func() *tierFacts {
	f := &tierFacts{streams: c.core.Streams().List("")}
	_, used := c.core.Cluster().Get(tier.DirectoryKey)
	if !used && !background.ContainsFunc(f.streams, func(st *core.Stream) bool { return st.Keep.Tier.Upload }) {
		return func() *tierFacts { return f }
	}
	deadline, tiers := uptime.Now().Add(StatusWait(len(f.streams))), await.Detach(c.survey.Tiers)
	return func() *tierFacts {
		ctx, cancel := context.WithTimeout(ctx, uptime.Until(deadline))
		defer cancel()
		f.tiers, _ = tiers.Result(ctx) // without them, the streams count as unknown
		return f
	}
}

// describeTiers adds the leaders' reports to streams.
func (f *tierFacts) describeTiers(all []Stream) {
	for i := range all {
		all[i].Tier = f.tiers[all[i].ID]
	}
}

// risk returns nil if the caller sees no tiered stream. It lists at most the given number of names.
func (f *tierFacts) risk(names int, sees func(sharing.Protocol, string, string) bool) *BucketRisk {
	var r *BucketRisk
	for _, st := range background.All(f.streams) {
		t := f.tiers[st.ID]
		if t == nil && !st.Keep.Tier.Upload {
			continue
		}
		if is := sharing.ObjectOf(st); !sees(is.Protocol, is.VHost, is.Name) {
			continue
		}
		if r == nil {
			r = &BucketRisk{Effect: bucketEffect, Unreadable: []RemoteHistory{}}
		}
		if t == nil {
			r.UnknownCount++
			continue
		}
		if r.Add(t.TierSizes); t.RemoteBytes == 0 || t.FirstLocal <= t.First {
			continue
		}
		if r.UnreadableCount++; len(r.Unreadable) < names {
			r.Unreadable = append(r.Unreadable, RemoteHistory{st.Name, t.First, t.FirstLocal - 1, t.RemoteOnlyBytes})
		}
	}
	return r
}

// addTier adds tiered storage to a report. said may be nil.
func (c *Checker) addTier(ctx context.Context, h *Report, said *told, f *tierFacts, names int) {
	if said == nil {
		return
	}
	for _, t := range said.buckets {
		if f.transactions == nil && slices.ContainsFunc(t.Problems, func(p tier.Problem) bool { return p.OpenTransaction != nil }) {
			ctx, cancel := context.WithTimeout(ctx, detailsWait)
			f.transactions, _ = await.Detach(c.survey.OldestTransactions).Result(ctx) // without them, the cause has only the offset
			cancel()
			break
		}
	}
	h.addTier(said, f, names)
}
