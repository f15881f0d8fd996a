package sim

import "trine/internal/core"

// One in olderEvery seeds begins with nodes of the previous release. A node that restarts runs the current one, and once all
// do, the cluster version is raised amid the faults.
const olderEvery = 10

// release gives the version with which a cluster of the node's program begins, and the one that it knows.
func (n *Node) release() (born, knows int) {
	switch {
	case n.w.older == 0:
		return core.ClusterVersion, core.ClusterVersion
	case n.was.Incarnation == 0:
		return n.w.older, n.w.older
	}
	return n.w.older, core.ClusterVersion
}

// raised starts every node again, after which the version must be the newer one everywhere.
func (r *runner) raised() {
	if r.w.older == 0 || len(r.broken) > 0 {
		return
	}
	for _, n := range r.w.Nodes {
		n.Kill("it is upgraded")
		r.start(n)
		if !r.w.Until(10*core.Second, r.allMembers) {
			r.fail(Stuck, "node %d is no member after its upgrade", n.ID)
			return
		}
	}
	r.w.fired("cluster raised")
	if !r.w.Until(10*core.Second, func() bool {
		for _, n := range r.w.Nodes {
			if n.Version != core.ClusterVersion {
				return false
			}
		}
		return true
	}) {
		r.fail(Stuck, "the cluster's version is not raised")
		return
	}
	for _, n := range r.w.Nodes {
		r.w.check(n)
	}
	r.probe(r.subjects[0], "probe.3")
}
