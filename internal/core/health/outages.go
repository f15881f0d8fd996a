package health

import (
	"slices"

	"trine/internal/core"
)

// A node that keeps crashing cannot put itself on probation, because each run starts without a
// history. Its peers count its outages instead.
const (
	unstableFrom = 3           // consecutive outages
	outageMemory = core.Minute // a node that stays up for so long starts with a clean record
)

// outages is the history of a peer's fences.
type outages struct {
	count  int
	up     bool      // false also before it has first registered
	downAt core.Time // when it was last seen fenced

	duringCut bool // this node was partially connected when the last outage began
}

func (d *Detector) countOutages(now core.Time, c Cluster) {
	for i := range c.Nodes {
		p := d.lookup(c.Nodes[i].Node)
		if p == nil {
			continue
		}
		o, down := &p.outages, !c.Nodes[i].Alive
		if now-o.downAt > outageMemory {
			o.count = 0
		}
		if down && o.up {
			o.count++
			// A cut is no longer reported once the only node that hears both sides has fallen silent.
			o.duringCut = slices.ContainsFunc(d.peers, func(q *Peer) bool { return q.lostAt != 0 && now-q.lostAt < 3*d.timeout })
		}
		if o.up = !down; down {
			o.downAt = now
		}
	}
}

// Unstable reports whether a peer has been fenced repeatedly, and has not stayed up for a probation since.
//
// When a link of this node breaks, the peer gets one more chance. It may be the only node that reaches all others, and
// transactions stop while their partitions are led on both sides of that link.
func (d *Detector) Unstable(now core.Time, n core.NodeID) bool {
	p := d.lookup(n)
	if p == nil || len(d.report.Unreachable) > 0 && !p.outages.duringCut {
		return false
	}
	return p.outages.count >= unstableFrom && now-p.outages.downAt < probationFirst
}
