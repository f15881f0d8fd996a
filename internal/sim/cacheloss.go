package sim

import (
	"slices"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

// Remount ends the process and drops unflushed writes as a power cut does, but keeps the boot ID.
func (n *Node) Remount() {
	n.end("remount", func() *vfs.MemFS { return n.fs.Remount(n.w.rng.Uint64(), 50*n.w.rng.IntN(2)) })
}

func (r *runner) remount(n *Node, restartWithin core.Time) {
	r.noteCacheLoss(n)
	n.Remount()
	r.restart(n, restartWithin)
}

// noteCacheLoss must be called before a node loses unflushed writes. A stream that acknowledges with two replicas may lose
// messages only if that happens to a second node before the first is in sync again.
func (r *runner) noteCacheLoss(n *Node) {
	r.recovering = slices.DeleteFunc(r.recovering, func(o *Node) bool { return o == n || r.inSyncAgain(o) })
	r.cacheLossesOverlap = r.cacheLossesOverlap || len(r.recovering) > 0
	r.cuts[n.ID], r.recovering = true, append(r.recovering, n)
}

// inSyncAgain reports whether a node has registered, and is an in-sync replica of all streams that do not flush.
func (r *runner) inSyncAgain(n *Node) bool {
	return n.up && n.Member && !slices.ContainsFunc(r.subjects, func(s *subject) bool {
		v, self := n.Streams[s.name], core.Member{Node: n.ID, Disk: n.self.Disk, InSync: true}
		return v == nil || v.Policy.Flush == core.FlushLazy && (v.Leader == 0 || !slices.Contains(v.Members, self))
	})
}

// cascade kills the followers of a stream that does not flush, one after the other. Once the metadata knows of both
// failures, the leader loses its cache. The follower that has all acknowledged messages returns last.
func (r *runner) cascade(observer *Node) bool {
	for _, s := range r.subjects {
		v := observer.Streams[s.name]
		if v == nil || v.Policy.Flush != core.FlushLazy || v.Leader == 0 || v.InSyncCount() != 3 {
			continue
		}
		followers := slices.DeleteFunc(slices.Clone(v.Members), func(m core.Member) bool { return m.Node == v.Leader })
		leader, first, second := r.w.Nodes[v.Leader-1], r.w.Nodes[followers[0].Node-1], r.w.Nodes[followers[1].Node-1]
		return r.alone(func() {
			first.Kill("fault")
			r.w.After(200*core.Millisecond, func() {
				if !r.calm {
					second.Kill("fault")
					r.restart(second, 50*core.Millisecond) // the metadata needs its vote to remove it from the in-sync set
					r.failLastInSync(s, leader, first, second, r.w.now+2*core.Second)
				}
			})
		})
	}
	return false
}

func (r *runner) failLastInSync(s *subject, leader, first, second *Node, deadline core.Time) {
	v := leader.Streams[s.name]
	switch {
	case r.calm:
	case v != nil && v.InSyncCount() == 1 || second.up && second.Member:
		second.Kill("fault")
		if r.w.chance(50) {
			r.remount(leader, 50*core.Millisecond)
		} else {
			r.powerCut(leader, 50*core.Millisecond)
		}
		r.start(first)
		r.w.After(2500*core.Millisecond, func() { r.start(second) })
	case r.w.now < deadline:
		r.w.After(core.Millisecond/4, func() { r.failLastInSync(s, leader, first, second, deadline) })
	default:
		r.start(first)
	}
}
