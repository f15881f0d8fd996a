package sim

import (
	"slices"
	"trine/internal/core"
	"trine/internal/core/forecast"
)

// What the nodes say of the cluster is what operators go by: who lives, and what each stream does.

// nodes lies about who lives.
func (p *Plant) nodes(ns []core.NodeInfo) []core.NodeInfo {
	if !p.is(DeadShownAlive) {
		return ns
	}
	ns = append([]core.NodeInfo(nil), ns...)
	for i := range ns {
		if !ns[i].Reachable() {
			p.Times++
			ns[i].Alive, ns[i].Silent = true, false
		}
	}
	return ns
}

// honest looks whether every node that runs knows who else does, and says of the streams what
// is so while all nodes are well.
func (r *runner) honest() {
	// A node on probation is kept out of the in-sync sets, and must be back in them soon after it.
	demoted := func() bool {
		return slices.ContainsFunc(r.w.Nodes, func(n *Node) bool { return n.runs() && n.info(n.ID).Health.Demoted })
	}
	if demoted() {
		r.w.Until(11*core.Minute, func() bool { return !demoted() })
		r.w.Run(2 * core.Second)
	}
	away := 0
	for _, o := range r.w.Nodes {
		if !o.runs() {
			away++
		}
	}
	for _, n := range r.w.Nodes {
		if !n.runs() {
			continue
		}
		for _, o := range r.w.Nodes {
			if i := n.info(o.ID); i.Reachable() != o.runs() {
				r.fail(Misled, "node %d shows node %d, which runs: %v, as %+v", n.ID, o.ID, o.runs(), i)
			}
		}
		judge := forecast.NewOutlook(n.Infos)
		for _, s := range r.subjects {
			st := n.Streams[s.name]
			if st == nil || away > 0 {
				continue
			}
			if p := judge.Promise(st, nil); p.Now != forecast.Serving || p.Short > 0 {
				r.fail(Misled, "node %d says of %s, with all nodes well: %+v of %+v", n.ID, s.name, p, st)
			}
		}
	}
}

// staysAway: a node dies and does not come back for long.
func (r *runner) staysAway() bool {
	s := r.open("log", core.Majority(3), false, 1, 2, 3)
	if s == nil {
		return false
	}
	lead, _, _ := r.leader(s)
	lead.Kill("the leader ends for long")
	r.w.Run(3 * core.Second)
	r.honest()
	r.start(lead)
	return r.w.Until(5*core.Second, r.allMembers)
}
