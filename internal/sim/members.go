package sim

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	"trine/internal/journal/vfs"
)

// Every fourth world has four nodes. An operator drains one of them now and then, and uses it again or
// removes it; a node that was removed comes back with an empty disk.

const roomy = 4 // nodes, of which one can be missed

// settles is how long after nodes came or left copies are balanced here.
const settles = 300 * core.Millisecond

// nodesOf gives how many nodes a seed's world has.
func nodesOf(seed uint64) int {
	if seed%4 == 3 && seed%witnessEvery != 0 {
		return roomy
	}
	return 3
}

// nodesFor gives how many nodes a planted bug needs.
func nodesFor(plant string) int {
	switch plant {
	case RemovedEarly, HollowCopy, HastyHeir:
		return roomy
	case ForgottenEnd:
		return spacious
	}
	return 3
}

// operate has the cluster do something with a node, by any other that is there.
func (r *runner) operate(about *Node, o core.Operation, done func(error)) bool {
	for _, n := range r.w.Nodes {
		if n != about && n.runs() && n.Member {
			run := n.run
			r.answerLost = func() bool { return n.run != run }
			n.Ask(&request.Operate{Args: &o, Done: done})
			return true
		}
	}
	return false
}

// drain has everything leave a node for a while, or for good.
func (r *runner) drain(n *Node) bool {
	if len(r.w.Nodes) < roomy || r.drained != nil {
		return false
	}
	r.drained = n
	fewer := r.w.chance(30)
	return r.operate(n, core.Operation{Drain: &core.Draining{Node: n.ID, Fewer: fewer}}, func(err error) {
		r.w.trace("node %d is drained: %v", n.ID, err)
		until := r.w.now + r.w.between(core.Second, 5*core.Second)
		if r.w.chance(60) {
			r.removeWhenEmpty(n, until)
			return
		}
		r.w.After(until-r.w.now, func() { r.undrain(n) })
	})
}

// undrain has a node used again. Once all is calm that is tried until it is done.
func (r *runner) undrain(n *Node) {
	if r.drained != n {
		return
	}
	again := func(err error) {
		if err != nil && r.drained == n {
			r.w.After(100*core.Millisecond, func() { r.undrain(n) })
			return
		}
		r.drained = nil
	}
	if !r.operate(n, core.Operation{Drain: &core.Draining{Node: n.ID, Back: true}}, again) {
		again(core.Fail("undrain", core.Unavailable, "nobody is there"))
	}
}

// removeWhenEmpty removes a node as soon as all that live say that nothing of it is left.
func (r *runner) removeWhenEmpty(n *Node, until core.Time) {
	if r.calm || r.w.now > until {
		r.undrain(n)
		return
	}
	r.left(n, func(empty bool) {
		if !empty || r.calm {
			r.w.After(50*core.Millisecond, func() { r.removeWhenEmpty(n, until) })
			return
		}
		r.remove(n, false)
	})
}

func (r *runner) remove(n *Node, force bool) {
	asked := r.operate(n, core.Operation{Remove: &core.Removal{Node: n.ID, Force: force}}, func(err error) {
		r.w.trace("node %d is removed: %v", n.ID, err)
		if core.KindOf(err) != core.OK && core.KindOf(err) != core.NotExist {
			r.undrain(n)
			return
		}
		r.w.fired("node removed")
		r.drained = nil
	})
	if !asked {
		r.undrain(n)
	}
}

// left asks every node that lives whether somebody needs a node yet.
func (r *runner) left(n *Node, done func(empty bool)) {
	waits, empty := 1, true
	end := func(ok bool) {
		empty = empty && ok
		if waits--; waits == 0 {
			done(empty)
		}
	}
	for _, o := range r.w.Nodes {
		if o == n || !o.runs() || !o.Member {
			continue
		}
		waits++
		run := o.run
		told := false
		r.w.After(core.Second, func() { // it may have ended
			if !told {
				told = true
				end(false)
			}
		})
		o.Ask(&request.Sync{Done: func(err error) {
			if err != nil || o.run != run || told {
				return
			}
			o.Ask(&request.Leaving{Node: n.ID, Done: func(l core.Leaving, _ error) {
				if !told {
					told = true
					end(l.Copies == 0 && l.Counts == 0 && !l.Votes)
				}
			}})
		}})
	}
	end(waits > len(r.w.Nodes)/2)
}

// removed gives a node an empty disk whose own was removed from the cluster.
func (r *runner) removed(n *Node) {
	for _, o := range r.w.Nodes {
		if slices.Contains(o.info(n.ID).Former, n.disk) {
			n.fs = vfs.NewMemFS()
			n.used++
			n.disk = core.DiskID(1000 + 100*n.used + int(n.ID))
			return
		}
	}
}

// refused says whether a node is told by another that its disk was removed, and ends.
func (n *Node) refused(by *Node) bool {
	if !slices.Contains(by.info(n.ID).Former, n.self.Disk) {
		return false
	}
	n.stopped = core.Fail("link", core.Denied, "%s", core.RemovedDisk(n.ID))
	n.Kill("it was removed")
	n.w.stopped(n)
	return true
}

// voting says whether the catalog has the voters that it shall have, and all of them live.
func (r *runner) voting() bool {
	votes := 0
	for _, i := range r.w.Nodes[0].Infos {
		n := r.w.Nodes[i.Node-1]
		if i.Voter && i.Alive && i.Disk == n.disk {
			votes++
		}
	}
	if len(r.w.Nodes) >= spacious {
		return votes == spacious
	}
	return votes == 3
}
