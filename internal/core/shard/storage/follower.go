package storage

import "trine/internal/core"

const (
	// blockedFactor is the multiple of Config.TailsBytes at which the tails stop growing in front of a full disk.
	blockedFactor = 2
	// resendInterval is how often a follower that ignores entries makes its leader send them again. It is shorter than
	// the time after which a leader stops contacting a silent follower.
	resendInterval = 5 * core.Second
)

// AdmitAppend reports whether a follower processes an append. It ignores entries while too many are waiting for a stalled
// or full disk, because each stream would add its replication window to them. The leader sends them again.
func (r *Replica) AdmitAppend(m *core.Replicate) bool {
	backlogged := r.writer.disk.Congested || r.Blocked() && r.overLimit(blockedFactor, r.tailBytes)
	switch {
	case !backlogged || r.Def == nil:
		return true
	case r.Raft || len(m.Entries) > 0:
		return false
	case m.Index <= r.Log.Tail().Last():
		return true
	case r.Now() < r.resendAt:
		return false
	}
	r.resendAt = r.Now() + resendInterval // the log rejects this append, which shows the leader what is missing
	return true
}
