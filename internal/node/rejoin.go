package node

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard"
)

// rejoin collects what this process loses while it is declared failed. Only the control loop uses it.
type rejoin struct {
	failed   bool
	lost     core.Lost
	watchers []func(core.Lost)
}

// OnRejoin calls rejoined on the control loop each time this process has registered again after it was declared failed.
func (n *Node) OnRejoin(rejoined func(core.Lost)) {
	n.onLoop(func() { n.view.rejoin.watchers = append(n.view.rejoin.watchers, rejoined) })
}

// collect records the losses in a change that v does not have yet. It reports whether the process has rejoined.
func (r *rejoin) collect(self core.Peer, v *view, c *shard.View) (rejoined bool) {
	if i := slices.IndexFunc(c.Nodes, func(n core.NodeInfo) bool { return n.Peer == self }); i >= 0 {
		rejoined = r.failed && c.Nodes[i].Alive
		r.failed = !c.Nodes[i].Alive
	}
	if !r.failed && !rejoined {
		return false
	}
	owned := func(o core.Owner) bool { return o.Node == self.Node && o.Incarnation == self.Incarnation }
	for _, s := range c.Gone {
		if owned(s.Owner) {
			r.lost.Streams = append(r.lost.Streams, s)
		}
	}
	for _, d := range c.Documents {
		if old, _ := v.document(d.Key); owned(old.Owner) && !owned(d.Owner) && d.Key != core.SuspensionKey(self.Node) {
			r.lost.Documents = append(r.lost.Documents, old)
		}
	}
	return rejoined
}

// report passes the losses to the watchers.
func (r *rejoin) report() {
	lost := r.lost
	r.lost = core.Lost{}
	for _, w := range r.watchers {
		w(lost)
	}
}
