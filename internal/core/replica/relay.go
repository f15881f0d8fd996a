package replica

import "trine/internal/core"

// Relay returns a message that brings another member of a Raft group forward from the committed
// index after, and the index that it reaches. It returns nil if there is nothing to send, or no
// leader is known.
//
// The message is in the name of the leader and carries only committed entries. A leader has all of
// those, so it could have sent the same message, and the receiver's answer to it is true.
func Relay(from Copy, to core.DiskID, after core.Index) (*core.Replicate, core.Index) {
	c, ok := from.(*group)
	if !ok || c.lead == 0 || c.lead == to || after >= c.committed {
		return nil, 0
	}
	m := &core.Replicate{Stream: c.cfg.Stream, Gen: c.cfg.Gen, From: c.lead, To: to, Epoch: c.epoch()}
	if epoch, ok := c.tail.EpochAt(after); ok {
		m.Type, m.Index, m.LogEpoch = core.RepAppend, after, epoch
		m.Entries = c.tail.Slice(after+1, c.committed, c.cfg.MessageBytesMax)
		m.Commit = after + core.Index(len(m.Entries))
		return m, m.Commit
	}
	cp := c.checkpointFor(to)
	if cp == nil {
		return nil, 0
	}
	m.Type, m.Checkpoint, m.Index, m.LogEpoch = core.RepCheckpoint, cp, cp.Index, cp.Epoch
	return m, cp.Index
}
