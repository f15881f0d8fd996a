package health

import "trine/internal/core"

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
		}
		if o.up = !down; down {
			o.downAt = now
		}
	}
}

// Unstable reports whether a peer has been fenced repeatedly, and has not stayed up for a probation since.
func (d *Detector) Unstable(now core.Time, n core.NodeID) bool {
	p := d.lookup(n)
	return p != nil && p.outages.count >= unstableFrom && now-p.outages.downAt < probationFirst
}
