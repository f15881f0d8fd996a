package node

import (
	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// Tiered reports the tiered streams that this node leads.
func (n *Node) Tiered(poll core.TierPoll, done func([]*core.TierFigures)) {
	n.ask(&request.ListTiered{Args: &poll, Done: func(all []*core.TierFigures) {
		for _, f := range all {
			n.addPending(f)
		}
		done(all)
	}})
}

// Tier changes or reads the manifest of a stream that this node leads.
func (n *Node) Tier(r core.TierRequest, done func(*core.TierFigures, error)) {
	n.ask(&request.Tier{Args: &r, Done: func(f *core.TierFigures, err error) {
		n.addPending(f)
		done(f, err)
	}})
}

// LimitWrites replaces the write limit of a stream that this node leads. done learns whether the previous limit has
// delayed an acknowledgment.
func (n *Node) LimitWrites(l core.WriteLimit, done func(delayed bool)) {
	n.ask(&request.Limit{Args: &l, Done: done})
}

// addPending adds the figures that only the disk knows. f may be nil.
func (n *Node) addPending(f *core.TierFigures) {
	if f != nil {
		f.PendingBytes, f.PendingBytesMin = n.disk.BytesFrom(f.Stream.ID, f.NextUpload())
	}
}
