package coordinator

import (
	"sync/atomic"
	"time"

	"trine/internal/util/uptime"
)

// verifiedFor is how long members may deliver after a check. It is shorter than any failure timeout, so a node that was
// paused cannot deliver after another node has activated a member.
const verifiedFor = 500 * time.Millisecond

// verification tracks until when the states of this node's members can be trusted. The Coordinator's lock guards the
// fields other than origin and until.
type verification struct {
	origin  time.Time
	until   atomic.Int64 // a time.Duration since origin
	syncing bool
	synced  time.Time // when the last successful synchronization began
}

func (v *verification) valid() bool { return int64(uptime.Since(v.origin)) < v.until.Load() }

func (v *verification) extend() { v.until.Store(int64(uptime.Since(v.origin) + verifiedFor)) }

// Verified reports whether an active member may deliver now. It is false after a pause of this node, until the node has
// updated its metadata and has deactivated the members that were replaced. It is cheap enough for each delivery.
func (m *Member) Verified() bool { return m.c.verification.valid() }

// verify extends the verification, or renews one that has expired. The caller holds the lock.
func (c *Coordinator) verify() {
	switch v := &c.verification; {
	case v.valid():
		v.extend()
	case c.running || v.syncing: // deactivations may be pending
	case uptime.Since(v.synced) < verifiedFor:
		v.extend()
	default:
		v.syncing = true
		began := uptime.Now()
		c.core.Cluster().SyncFor(0, func(err error) {
			c.mu.Lock()
			defer c.mu.Unlock()
			if v.syncing = false; err == nil {
				v.synced = began
			}
		})
	}
}
