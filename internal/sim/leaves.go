package sim

import (
	"fmt"

	"trine/internal/core"
)

// The climates of nodes that leave: in a world of four, where one can be missed.

// operated has the cluster do something with a node and waits for it.
func (r *runner) operated(n *Node, o core.Operation) bool {
	done := false
	var err error
	r.operate(n, o, func(e error) { done, err = true, e })
	if !r.w.Until(5*core.Second, func() bool { return done }) || err != nil {
		r.fail(Stuck, "node %d: %+v: %v", n.ID, o, err)
		return false
	}
	return true
}

// leftBy waits until nothing is left on a node that is drained.
func (r *runner) leftBy(n *Node) bool {
	empty, asking := false, false
	return r.w.Until(15*core.Second, func() bool {
		if !asking && !empty {
			asking = true
			r.left(n, func(ok bool) { empty, asking = ok, false })
		}
		return empty
	})
}

// isRemoved: the node that has the only copy of a stream is drained and removed.
func (r *runner) isRemoved() bool {
	if r.open("log", core.Single(core.FlushEach), false, 3) == nil {
		return false
	}
	n := r.w.Nodes[2]
	if !r.operated(n, core.Operation{Drain: &core.Draining{Node: 3}}) {
		return false
	}
	force := r.w.lies.is(RemovedEarly)
	if force {
		r.w.lies.Times++
	} else if !r.leftBy(n) {
		r.fail(Stuck, "not everything leaves node 3")
		return false
	}
	r.remove(n, force)
	return r.w.Until(20*core.Second, func() bool { return n.disk != firstDisk(3) && r.allMembers() })
}

// handsOver: a leader is drained while what it sends arrives late. It then restarts, because a running node keeps the
// entries that it considers committed, and would take the leadership back.
func (r *runner) handsOver() bool {
	s := r.open("log", core.Mirror(2, core.FlushEach), false, 3, 1)
	if s == nil {
		return false
	}
	l := r.w.wire(1, 3)
	l.late = 150 * core.Millisecond
	r.w.Run(300 * core.Millisecond)
	if !r.operated(r.w.Nodes[2], core.Operation{Drain: &core.Draining{Node: 3}}) {
		return false
	}
	led := func() bool { return r.w.Nodes[0].Streams[s.name].Leader != 3 }
	if !r.w.Until(10*core.Second, led) {
		r.fail(Stuck, "node 3 is drained and leads on")
	}
	r.w.Nodes[2].Kill("the drained node is turned off")
	r.restart(r.w.Nodes[2], core.Second)
	l.late = 0
	r.w.Run(3 * core.Second)
	return r.operated(r.w.Nodes[2], core.Operation{Drain: &core.Draining{Node: 3, Back: true}})
}

// getsItsShare: a node that has nothing is given copies of streams that others have.
func (r *runner) getsItsShare() bool {
	n := r.w.Nodes[3]
	if !r.operated(n, core.Operation{Drain: &core.Draining{Node: 4}}) {
		return false
	}
	for i := range 4 {
		if r.open(fmt.Sprint("log-", i), core.Single(core.FlushEach), false) == nil {
			return false
		}
	}
	if !r.operated(n, core.Operation{Drain: &core.Draining{Node: 4, Back: true}}) {
		return false
	}
	led := func() bool {
		for _, s := range n.Streams {
			if s.Leader == 4 && s.From == nil {
				return true
			}
		}
		return false
	}
	if !r.w.Until(15*core.Second, led) {
		r.fail(Stuck, "node 4 is given nothing")
	}
	return true
}
