package catalog

import "trine/internal/core"

// A leader can lack committed entries without knowing it, for example after a start from a disk snapshot. Followers then
// keep these entries, and report a conflict.

// protection determines which committed entries the followers of a stream refuse to discard.
type protection struct {
	from     core.Epoch // the first epoch after the last election that was allowed to lose entries
	conflict bool       // an out-of-sync follower keeps entries that the leader lacks
}

// ProtectedFrom returns replica.Assignment.ProtectedFrom for a stream.
func (c *Catalog) ProtectedFrom(id core.StreamID) core.Epoch {
	st := c.streams[id]
	if !c.has(ruleEligibleLeaders) || st == nil || st.Policy.Commit != core.CommitInSync || st.Policy.Election == core.ElectAny {
		return 0
	}
	return max(1, st.protection.from)
}

// conflictPreventsModeChange reports whether a new generation would discard the entries that a follower keeps.
func (el elections) conflictPreventsModeChange(id core.StreamID) bool {
	st := el.streams[id]
	return el.has(ruleSafeModeChanges) && st != nil && st.protection.conflict
}

// allowTruncation lets followers discard committed entries of the epochs before the given one.
func (el elections) allowTruncation(st *stream, before core.Epoch) {
	if el.has(ruleEligibleLeaders) {
		st.protection = protection{from: max(st.protection.from, before)}
	}
}

// nextEpoch returns the epoch that a stream's next election begins.
func (st *stream) nextEpoch() core.Epoch { return min(st.Epoch, epochMax-1) + 1 }

// resolveConflict handles a follower's report that the leader lacks committed entries. If the leader cannot have
// committed anything without that follower, the follower replaces it. Otherwise both logs may have acknowledged entries
// that the other lacks, and only an operator can choose.
func (el elections) resolveConflict(st *stream, follower core.Member) {
	switch d := follower.Disk; {
	case st.hasCommitted(d):
		el.onlyInSync(st, d)
		el.resumeUnder(st, d)
	case st.ReceivedAll(follower):
		el.crown(st, d, Loss{Cause: core.LossAllReplicas})
	case !st.protection.conflict:
		st.protection.conflict = true
		el.lossRecords().noteLoss(st, d, core.LossConflict)
	}
}
