package rebuild

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/replica"
)

// sendLargeCheckpoint sends a message once its checkpoint is encoded. It drops the message if the follower no longer
// waits for it, because other messages may have overtaken it by then.
func (m *Manager) sendLargeCheckpoint(r *Replica, msg *core.Replicate) {
	_, encoding := r.unsent[msg.To]
	if r.unsent == nil {
		r.unsent = map[core.DiskID]*core.Replicate{}
	}
	to := msg.To
	r.unsent[to] = new(*msg)
	if encoding {
		return
	}
	state := msg.Checkpoint.State
	r.EncodeForPeer(msg.Checkpoint, func(encoded *core.Checkpoint) {
		latest := r.unsent[to]
		delete(r.unsent, to)
		if latest.Checkpoint.State == state {
			latest.Checkpoint = encoded
		}
		if r.awaited(latest) {
			m.Send(r, latest)
		}
	})
}

// awaited reports whether a message with a checkpoint is still current. Raft tolerates any delay within an epoch.
func (r *Replica) awaited(msg *core.Replicate) bool {
	if r.Dropped || r.Gen != msg.Gen || r.Log.Status().Epoch != msg.Epoch {
		return false
	}
	return r.Raft || slices.ContainsFunc(r.Log.Progress(r.Now()), func(p replica.Progress) bool { return p.Disk == msg.To && p.Restoring })
}

// decodeLargeCheckpoint decodes the checkpoint of a catch-up whose entries are complete, and then installs it.
func (m *Manager) decodeLargeCheckpoint(r *Replica) {
	c := r.catchUp
	r.Decode(c.message.Checkpoint, func(decoded *core.Checkpoint) {
		r.Loop.Exclusively(func() {
			if r.catchUp != c {
				return
			}
			msg := *c.message
			msg.Checkpoint = decoded
			c.message, c.decoded = &msg, true
			m.transferEnded(c.transfer, true)
		})
	})
}
