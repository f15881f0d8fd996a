package replica

import "trine/internal/core"

// A Raft leader sends an append whenever a follower that lags answers a heartbeat. If a link needs longer than a
// heartbeat interval to carry those entries, the duplicates fill it faster than it drains. The functions here
// recognize such duplicates.

// repairRetry is how long a repair waits for progress before it sends the same message again.
const repairRetry = 4 * core.Second

// lastSend describes the last entries that a Raft leader sent to a follower.
type lastSend struct {
	disk       core.DiskID
	appendFrom core.Index // the first entry of Raft's own append
	repairFrom core.Index // the first entry that a repair had to restore
	repairAt   core.Time
}

func (c *group) lastSendTo(disk core.DiskID) *lastSend {
	for i := range c.lastSends {
		if c.lastSends[i].disk == disk {
			return &c.lastSends[i]
		}
	}
	c.lastSends = append(c.lastSends, lastSend{disk: disk})
	return &c.lastSends[len(c.lastSends)-1]
}

// repeatsProbe records an append with entries, and reports whether it repeats the previous probe of its follower.
// The caller then omits the entries: the follower accepts or rejects the probe just the same.
func (c *group) repeatsProbe(m *core.Replicate) bool {
	if last := c.lastSendTo(m.To); last.appendFrom != m.Index+1 {
		last.appendFrom = m.Index + 1
		return false
	}
	probing := false
	if c.leads && c.node != nil {
		c.eachPeer(func(p peerView) { probing = probing || p.disk == m.To && !p.flows })
	}
	return probing
}

// repeatsRepair reports whether a repair from this index was sent recently. If not, it records that one is sent now.
func (c *group) repeatsRepair(disk core.DiskID, from core.Index) bool {
	last := c.lastSendTo(disk)
	if last.repairFrom == from && c.now-last.repairAt < repairRetry {
		return true
	}
	last.repairFrom, last.repairAt = from, c.now
	return false
}
