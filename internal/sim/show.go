package sim

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard"
)

// notifyFrontEnd passes a turn's metadata changes and dead letters to the world's hooks.
func (n *Node) notifyFrontEnd(t *shard.Turn) {
	if n.w.onView == nil {
		return
	}
	n.w.onView(n, &t.View)
	for _, f := range t.Forwards {
		n.w.onForward(n, f)
	}
}

// show takes what the node can answer at once.
func (n *Node) show(v *shard.View) {
	for _, s := range v.Gone { // in the node's order
		if at := n.Streams[s.Name]; at != nil && at.ID == s.ID {
			delete(n.Streams, s.Name)
		}
	}
	for _, s := range v.Streams {
		n.w.leads(n, s)
		n.checkModeChange(n.Streams[s.Name], s)
		n.Streams[s.Name] = s
		if n.w.light && n.w.Trace != nil {
			n.w.trace("node %d shows %s: epoch %d, leader %d, replicas %v", n.ID, s.Name, s.Epoch, s.Leader, placement(s))
		}
		if !slices.ContainsFunc(s.Members, func(m core.Member) bool { return m.Disk == n.self.Disk }) {
			delete(n.done, s.ID) // if it comes back it begins anew
		}
	}
	for _, d := range v.Documents {
		if d.Value == nil {
			delete(n.Docs, d.Key)
		} else {
			n.Docs[d.Key] = d
		}
	}
	if v.Nodes != nil {
		n.Infos = n.w.lies.nodes(v.Nodes)
	}
	n.Version = max(n.Version, v.Version)
	if v.Freshness != nil {
		n.order.freshness = *v.Freshness
		n.checkOrder()
	}
	for _, i := range v.Nodes {
		of := n.w.Nodes[i.Node-1]
		if !i.Alive && i.Incarnation == of.self.Incarnation {
			of.apart = n.w.now
		}
		if i.Node == n.ID {
			n.outdates(&i)
			n.Member = i.Alive && i.Incarnation == n.self.Incarnation
		}
	}
	if run := n.run; n.Member && v.Nodes != nil {
		n.w.After(restAfter, func() {
			if n.run == run && n.up {
				if i := n.info(n.ID); i.DiskRun == 0 || i.DiskRun == n.runsKnown.Now() {
					n.j.MarkRegistered()
				}
			}
		})
	}
}
