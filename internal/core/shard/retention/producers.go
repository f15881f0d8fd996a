package retention

import (
	"trine/internal/core"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/rpc"
)

const (
	expiryOp = "expire producers"

	// expiryWait limits the wait for an election or a commit, because the caller visits one stream after another.
	expiryWait = 250 * core.Millisecond
)

// ExpireProducers removes idle producers from a stream that this node leads. If the stream cannot accept the entry now,
// that is left to the next call.
func (m *Manager) ExpireProducers(req *core.ProducerExpiry, done func()) {
	r := m.Replicas.Get(req.Stream)
	if r == nil || !r.Leads {
		done()
		return
	}
	m.expireProducers(r, req.IdleMs, r.Now()+expiryWait, done)
}

func (m *Manager) expireProducers(r *Replica, idleMs int64, until core.Time, done func()) {
	state := r.Memory
	if r.Applied < r.Log.Tail().Last() { // do not repeat an entry that is not committed yet
		state = r.Appended()
	}
	entries := state.ExpiryEntries(m.Loop.Now, idleMs)
	if r.Role == core.RoleFollowing && r.ShortOfMemory() {
		entries = state.CopiedExpiryEntries(m.Loop.Now, idleMs)
	}
	if len(entries) == 0 || r.Dropped || r.Now() > until || r.Sealing || r.Role == core.RoleFenced || r.RolePending ||
		m.Meta.Paused(r.Base()) || r.CheckAppend(false) != nil || !r.Raft && !r.Log.Status().MinOK {
		done()
		return
	}
	if r.Steady() {
		err := r.ProposeUrgent(entries)
		if err == nil {
			r.WhenCommitted(local.CommitWait{Op: expiryOp, Index: entries[0].Index, Timeout: expiryWait,
				Done: func(*core.Error) { done() }})
			return
		}
	}
	// A quiesced Raft group holds an election before it accepts an entry.
	m.Loop.After(rpc.RetryDelay, func() { m.expireProducers(r, idleMs, until, done) })
}
