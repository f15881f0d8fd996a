package catalog

import (
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/core/replica"
)

// membership registers, fences, drains and removes nodes.
type membership struct{ *Catalog }

func (c *Catalog) membership() membership { return membership{c} }

func (c *Catalog) addNode(id core.NodeID) *node {
	n := &node{Peer: core.Peer{Node: id}}
	c.nodes[id] = n
	i, _ := slices.BinarySearch(c.nodeIDs, id)
	c.nodeIDs = slices.Insert(c.nodeIDs, i, id)
	return n
}

// begins registers a run, unless its disk was put back from an older copy.
func (mb membership) begins(p core.Peer, reg *Registration) Result {
	if p.Node < 1 || p.Disk == 0 || p.Incarnation == 0 {
		return refused(core.Invalid, "", "node, disk and process IDs are required (got node %d, disk %x, process %x)",
			p.Node, uint64(p.Disk), uint64(p.Incarnation))
	}
	if !reg.Runs.Know(mb.lastRun(p.Disk)) && mb.disks[p.Disk] == p.Node {
		return refused(core.Conflict, "", "disk %x was restored from an older copy", uint64(p.Disk))
	}
	res := mb.register(p, reg)
	mb.inOrder(func() { markDamaged(mb.changed.losses, reg.Damaged) })
	if now := reg.Runs.Now(); res.Kind == core.OK && now != 0 {
		mb.diskRuns[p.Disk] = now
	}
	return res
}

// register begins a run. The disk that was there before keeps its places in sync,
// since it has what it acknowledged, unless it is doubtful; another disk has none.
func (mb membership) register(p core.Peer, reg *Registration) Result {
	if of, known := mb.disks[p.Disk]; known && of != p.Node {
		return refused(core.Denied, "", "disk %x belongs to node %d, not to node %d",
			uint64(p.Disk), of, p.Node)
	}
	n := mb.nodes[p.Node]
	switch {
	case n != nil && slices.Contains(n.former, p.Disk):
		return refused(core.Denied, "", "%s", core.RemovedDisk(p.Node))
	case n == nil:
		n = mb.addNode(p.Node)
	case n.alive && n.Disk != p.Disk: // until that run is fenced
		return refused(core.Unavailable, "", "node %d is already running with disk %x", p.Node, uint64(n.Disk))
	}
	// A process may act as a member only once its streams have their new epochs. A new disk changes each stream twice,
	// and the state in between must not be published.
	mb.running.holdsNodes, mb.running.divisible = true, mb.running.divisible && n.Disk == p.Disk
	same := n.Peer == p
	again := n.alive && same
	if same {
		mb.putDocument(&core.Change{Key: core.SuspensionKey(p.Node)})
	} else {
		mb.end(run{p.Node, n.Incarnation})
	}
	if mb.has(ruleMembership) && (n.Incarnation == 0 || n.removed) {
		n.removed, mb.uneven, mb.returned = false, true, nil
	}
	mb.noteReturn(p.Node)
	old := n.Disk
	if !n.alive {
		mb.alive++
	}
	if _, known := mb.disks[p.Disk]; !known {
		delete(mb.diskRuns, p.Disk) // of a disk that was removed
	}
	n.Peer, n.alive, n.rack, n.addresses = p, true, reg.Rack, reg.Addresses
	mb.reviewZones()
	n.revision = mb.revision()
	mb.disks[p.Disk] = p.Node
	mb.changedNodes()
	if again {
		return Result{}
	}
	n.leaving = false
	if old != 0 && old != p.Disk {
		for _, id := range mb.on[old].list() {
			mb.elections().replaceDisk(mb.streams[id], old, p.Disk)
		}
	}
	// A run that was fenced and goes on has lost nothing since it first registered.
	itemized := reg.Itemized && mb.has(ruleEligibleLeaders)
	lossy := !reg.Clean && !reg.SameBoot && !same && !itemized
	var damaged []core.StreamID
	if !same {
		damaged = slices.Concat(reg.Damaged, reg.Unflushed)
	}
	slices.Sort(damaged)
	mb.eachStream(mb.on[p.Disk].list(), func(st *stream) {
		_, hurt := slices.BinarySearch(damaged, st.ID)
		mb.elections().copyBack(st, p.Disk, hurt || lossy && st.Policy.Flush == core.FlushLazy)
	})
	mb.inOrder(mb.placement().growVoters)
	mb.inOrder(mb.placement().growStreams)
	return Result{}
}

// copyBack is what one stream makes of a copy whose node's run begins.
func (el elections) copyBack(st *stream, d core.DiskID, doubtful bool) {
	if st.Policy.Raft() {
		return
	}
	st.untell(d)
	switch {
	case doubtful:
		el.copyDoubtful(st, d)
	case len(st.doubt) > 0:
		el.touch(st)
		el.settle(st)
	case st.lead == d || st.Leader == 0:
		el.elect(st)
	}
	el.moves().arrived(st)
}

// replaceDisk is what one stream makes of a node's other disk: the place of the old
// one in the in-sync set ends, unless it was the last.
func (el elections) replaceDisk(st *stream, old, d core.DiskID) {
	el.replaceLastInSync(st, old)
	ms := slices.Clone(st.Members)
	i := st.member(old)
	if st.Policy.Raft() || !ms[i].InSync || st.InSyncCount() > 1 {
		ms[i].Disk, ms[i].InSync = d, false
		led := st.lead == old
		if led {
			el.leads(st, firstInSync(ms))
		}
		el.place(st, ms)
		switch {
		case st.Policy.Raft():
		case len(st.doubt) > 0:
			el.settle(st)
		case led:
			el.electAmongInSync(st)
		case st.Leader == 0:
			el.elect(st)
		}
		return
	}
	el.lossRecords().noteLoss(st, old, core.LossDiskReplaced)
	if st.Policy.Election == core.ElectAny && st.Leader == 0 {
		st.forget(old)
		el.indexWaiting(st)
		el.elect(st)
	}
}

func firstInSync(ms []core.Member) core.DiskID {
	for _, m := range ms {
		if m.InSync {
			return m.Disk
		}
	}
	return 0
}

func (mb membership) applyFence(r *reader) Result {
	p := r.peer()
	if r.bad() {
		return r.invalid()
	}
	return mb.fence(p, false)
}

// fence ends a run: its copies leave the in-sync sets that have others, what it
// led is led by others where the stream elects, and what it owned is removed. With suspend,
// what its connections own is kept, unless the process has announced its shutdown.
func (mb membership) fence(p core.Peer, suspend bool) Result {
	n := mb.nodes[p.Node]
	switch {
	case n == nil || n.Incarnation == 0:
		return refused(core.NotExist, "", "node %d has never registered", p.Node)
	case n.Incarnation != p.Incarnation:
		return refused(core.Conflict, "", "a different process is registered as node %d", p.Node)
	case !n.alive:
		if !suspend {
			mb.endSuspension(n)
		}
		return Result{}
	}
	if suspend && !n.leaving {
		mb.suspend(p)
	} else {
		mb.end(run{p.Node, p.Incarnation})
	}
	n.alive, n.leaving, n.revision = false, false, mb.revision()
	mb.alive--
	mb.changedNodes()
	mb.eachStream(mb.on[n.Disk].list(), func(st *stream) {
		if !st.Policy.Raft() {
			mb.elections().copyAway(st, n.Disk)
		}
	})
	return Result{}
}

// copyAway is what one stream makes of a copy whose node is dead.
func (el elections) copyAway(st *stream, d core.DiskID) {
	if len(st.doubt) > 0 {
		st.untell(d)
		el.settle(st)
		return
	}
	home := st.Policy.Election == core.ElectNone && st.lead == d
	led := st.Leader != 0 && st.lead == d
	if i := st.member(d); st.Members[i].InSync && st.InSyncCount() > 1 && !home {
		el.leaveInSync(st, i)
		if st.lead == d && !led {
			el.leads(st, firstInSync(st.Members))
		}
	}
	if led {
		el.elect(st)
		el.moves().arrived(st)
	}
}

// applyHandOver takes a run that is about to end out of every leadership that another
// copy in sync can take. It stays in sync until it is fenced.
func (mb membership) applyHandOver(r *reader) Result {
	p := r.peer()
	if r.bad() {
		return r.invalid()
	}
	n := mb.nodes[p.Node]
	if n == nil || !mb.runs(p.Node, p.Incarnation) {
		return refused(core.Fenced, "", "the process running as node %d is no longer registered", p.Node)
	}
	n.leaving = true
	mb.changedNodes()
	mb.eachStream(n.leads.list(), func(st *stream) {
		if st.Leader != p.Node || st.Policy.Election == core.ElectNone {
			return
		}
		if d := mb.elections().candidate(st); d != st.lead {
			st.loss.asyncLeader = 0 // the leader has waited for its followers
			mb.elections().enthrone(st, d)
		}
	})
	return Result{}
}

// LastRuns gives the last run of each node that lives as far as this copy of the catalog knows,
// what its log has and is not applied yet included, whether it was agreed or not.
func (c *Catalog) LastRuns(log *replica.Tail) []core.Peer {
	last := map[core.NodeID]core.Peer{}
	for _, n := range c.Nodes() {
		if n.Alive {
			last[n.Node] = n.Peer
		}
	}
	for i := log.First(); i <= log.Last(); i++ {
		if p, ok := registers(log.Entry(i)); ok {
			last[p.Node] = p
		}
	}
	runs := make([]core.Peer, 0, len(last))
	for _, id := range slices.Sorted(maps.Keys(last)) {
		runs = append(runs, last[id])
	}
	return runs
}

// Fencing says whether the log has a Fence of a run behind the entry done.
func Fencing(log *replica.Tail, done core.Index, id core.Peer) bool {
	for i := max(done+1, log.First()); i <= log.Last(); i++ {
		if p, ok := Fences(log.Entry(i)); ok && p == id {
			return true
		}
	}
	return false
}
