package lease

import "trine/internal/core"

// Timeout is one node's use of the cluster's failure timeout.
//
// Nodes apply a change at different times, and some not at all. These rules keep every lease safe:
//
//  1. Each answer states how long its support lasts, so a holder never relies on its own copy of the setting.
//  2. A node promises no longer than it waits (Promise ≤ Wait).
//  3. It promises a longer time only once the setting is on its disk, and after a restart it waits for the
//     longest time that it finds there.
//  4. It promises more than the minimum only while its own lease is current. A node that was fenced, or has
//     just started, may have an outdated setting.
//  5. A change advances only when every node that is not fenced has applied its first step. Before the wait
//     is shortened, the longer promises must also have expired.
type Timeout struct {
	setting  core.FailureTimeout
	revision core.Revision
	stored   core.Time // the longest promise that this node would keep after a restart

	inherited      core.Time // the longest promise that an earlier run may have made
	inheritedUntil core.Time

	unanimous  bool      // all nodes have applied this revision
	promisesTo core.Time // if so: when the promises under earlier revisions have expired
}

// NewTimeout returns the timeout of a run that starts now. longest is the longest wait on the node's disk.
func NewTimeout(now, longest core.Time) Timeout {
	return Timeout{setting: core.DecodeFailureTimeout(nil), stored: core.FailureTimeoutMin,
		inherited: longest, inheritedUntil: now + longest}
}

// Update records the setting as this node has applied it, and reports whether it has changed.
func (t *Timeout) Update(setting core.FailureTimeout, revision core.Revision) bool {
	if revision == t.revision {
		return false
	}
	t.setting, t.revision, t.unanimous = setting, revision, false
	t.stored = min(t.stored, setting.Lease)
	return true
}

// Wait returns how long a peer must be silent before this node may declare it failed.
func (t *Timeout) Wait(now core.Time) core.Time {
	if now < t.inheritedUntil {
		return max(t.setting.Wait, t.inherited)
	}
	return t.setting.Wait
}

// Promise returns how long this node may support a peer. flushed is the index up to which committed metadata
// is on its disk, and current is the result of [Holder.Current].
func (t *Timeout) Promise(flushed core.Index, current bool) core.Time {
	if flushed >= core.Index(t.revision) {
		t.stored = t.setting.Lease
	}
	if !current {
		return core.FailureTimeoutMin
	}
	return t.stored
}

// Changing reports whether a change is in progress.
func (t *Timeout) Changing() bool { return t.setting.Changing() }

// MayAdvance reports whether the next step of a change is safe, and returns the revision that it follows.
// Call it regularly while a change is in progress, with the nodes as the metadata shows them and the
// metadata index that each has applied.
func (t *Timeout) MayAdvance(now core.Time, nodes []core.NodeInfo, applied func(core.NodeID) core.Index) (core.Revision, bool) {
	if !t.unanimous {
		for i := range nodes {
			if n := &nodes[i]; n.Alive && applied(n.Node) < core.Index(t.revision) {
				return 0, false
			}
		}
		// The margin is for clocks that run at slightly different rates.
		t.unanimous, t.promisesTo = true, now+t.setting.Wait+t.setting.Wait/100
	}
	return t.revision, t.setting.Lease < t.setting.Target || t.setting.Wait > t.setting.Target && now >= t.promisesTo
}
