package node

import (
	"slices"

	"trine/internal/core"
)

// writeAges records when the unfinished writes of a writer were queued. They complete in about that order.
type writeAges []writeGroup

// writeGroup is a number of writes that were queued within measureGap.
type writeGroup struct {
	at     core.Time
	writes int
}

func (a *writeAges) add(now core.Time, writes int) {
	if n := len(*a); n > 0 && now-(*a)[n-1].at < measureGap {
		(*a)[n-1].writes += writes
	} else if writes > 0 {
		*a = append(*a, writeGroup{now, writes})
	}
}

// complete removes the oldest writes.
func (a *writeAges) complete(writes int) {
	groups, done := *a, 0
	for ; done < len(groups) && groups[done].writes <= writes; done++ {
		writes -= groups[done].writes
	}
	if done < len(groups) {
		groups[done].writes -= writes
	}
	*a = slices.Delete(groups, 0, done)
}

// oldestWrite returns the value for core.DiskStats.Queued.
func (d *disks) oldestWrite(now core.Time) (age core.Time) {
	for _, r := range d.awaited {
		r.mu.Lock()
		if len(r.ages) > 0 {
			age = max(age, now-r.ages[0].at)
		}
		r.mu.Unlock()
	}
	return age
}
