package storage_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/shardtest"
)

func TestCongestedFollowerIgnoresEntriesAndRarelyRequestsThem(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Follower(mirror, 2, 1, 3)
	withEntry, afterGap := &core.Replicate{Entries: make([]core.Entry, 1)}, &core.Replicate{Index: 1}
	n.Disk.SetCongested(true)
	for range 2 {
		equal(t, "entries", r.AdmitAppend(withEntry), false)
		equal(t, "first probe", r.AdmitAppend(afterGap), true)
		equal(t, "second probe", r.AdmitAppend(afterGap), false)
		equal(t, "commit index", r.AdmitAppend(&core.Replicate{}), true)
		n.Advance(5 * core.Second)
	}
	n.Disk.SetCongested(false)
	equal(t, "entries after the stall", r.AdmitAppend(withEntry), true)
}

func TestFollowerWithAFullDiskIgnoresEntriesBeyondTheLimitForTails(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	blocked, other := n.Follower(mirror, 2, 1, 3), n.Follower(mirror, 2, 1, 3)
	withEntry := &core.Replicate{Entries: make([]core.Entry, 1)}
	blocked.Submit(entries(1))
	n.Writer.Failed(n.Take().Writes[0].ID, full)
	for _, r := range []*shardtest.Replica{blocked, other} {
		grow(r, 100_000)
		r.CheckpointIfDue()
	}
	equal(t, "within the limit", blocked.AdmitAppend(withEntry), true)
	crowd(n, 100, 1<<20)
	equal(t, "beyond the limit", blocked.AdmitAppend(withEntry), false)
	equal(t, "replica that can write", other.AdmitAppend(withEntry), true)
}
