package replica

import "trine/internal/core"

func (c *following) RefuseTruncation() bool {
	epoch, _ := c.tail.EpochAt(c.committed)
	if c.asg.ProtectedFrom == 0 || epoch < c.asg.ProtectedFrom || epoch >= c.asg.Epoch || c.hurt {
		return false
	}
	c.wishes = append(c.wishes[:0], InSyncChange{Epoch: c.asg.Epoch, Disk: c.cfg.Self, Conflict: true})
	return true
}

func (c *group) RefuseTruncation() bool { return false }

// lacksCommitted reports whether an append shows that the leader lacks an entry that was committed in an earlier epoch.
func (c *following) lacksCommitted(m *core.Replicate) bool {
	if epoch, _ := c.tail.EpochAt(c.committed); epoch >= m.Epoch {
		return false
	}
	for i := 0; i < len(m.Entries) && m.Entries[i].Index <= c.committed; i++ {
		if epoch, ok := c.tail.EpochAt(m.Entries[i].Index); ok && epoch != m.Entries[i].Epoch {
			return true
		}
	}
	return c.committed > m.Hint
}
