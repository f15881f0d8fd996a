package sim

import (
	"errors"
	"syscall"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	"trine/internal/journal/vfs"
)

// forget makes a disk that was put back from an older copy another one, as a node does.
func (n *Node) forget() {
	disk := core.DiskID(1000 + 100*(n.used+1) + int(n.ID))
	err := n.j.ReplaceDiskID(disk)
	if vfs.Full(err) || errors.Is(err, syscall.EIO) { // the process ends, and its next run tries again
		return
	}
	n.used, n.disk, n.lost = n.used+1, disk, true
	if n.w.fired("disk forgot"); err != nil {
		n.w.bad(Stuck, "node %d: %v", n.ID, err)
	}
}

// reminded reports whether another node knows a later run of this one's disk than the disk does, as its
// Hello would say. Then this run ends before it hears anything else.
func (n *Node) reminded(by *Node) bool {
	i := by.info(n.ID)
	if i.Disk != n.self.Disk || n.runsKnown.Know(i.DiskRun) {
		return false
	}
	n.forget()
	n.Kill("its disk is an older copy")
	n.w.stopped(n)
	return true
}

// copyRunning copies a node's disk while it runs. The copy is an older one once the disk is in another run.
func (n *Node) copyRunning() bool {
	if !n.runs() || !n.Member || n.copied != nil {
		return false
	}
	disk := n.fs.Clone()
	runs, err := n.j.BeginRun()
	if err != nil { // the disk is full
		return false
	}
	n.copied, n.runsKnown = disk, runs
	n.Ask(&request.SetDiskRuns{Args: &runs})
	return true
}

// outdates takes that the cluster knows the disk's present run.
func (n *Node) outdates(i *core.NodeInfo) {
	if n.copied != nil && i.DiskRun == n.runsKnown.Now() {
		n.past, n.copied = n.copied, nil
	}
}

// putBack gives a node its disk as it was at the end of an earlier run.
func (r *runner) putBack(n *Node) bool {
	if n.past == nil || !r.whole(n) {
		return false
	}
	r.hurt = n.ID
	past := n.past
	n.Kill("fault")
	n.fs = past.Clone()
	r.restart(n, core.Second)
	return true
}

// trust has a disk claim that it knows every run that it ever had.
func (p *Plant) trust(rep *core.DiskReport) {
	if p.is(TrustedCopy) && rep.Cluster != 0 {
		p.Times++
		rep.Runs.Last = ^core.DiskRun(0)
	}
}

// comesBackOlder: a leader and one other acknowledge what the third node has not. That other one gets its
// disk back as it was before, and only it and the third are there.
func (r *runner) comesBackOlder() bool {
	s := r.open("log", core.Majority(3), false, 1, 2, 3)
	if s == nil {
		return false
	}
	lead, without, back := r.leader(s)
	var past *vfs.MemFS
	if r.w.chance(50) { // it runs on
		if !back.copyRunning() || !r.w.Until(5*core.Second, func() bool { return back.copied == nil }) {
			r.fail(Stuck, "the cluster does not know the run of a disk")
			return false
		}
		past = back.past.Clone()
	} else {
		back.Kill("its disk is copied")
		past = back.fs.Clone()
		r.start(back)
	}
	if !r.w.Until(5*core.Second, r.allMembers) {
		r.fail(Stuck, "the survivors are no cluster")
		return false
	}
	r.w.Run(500 * core.Millisecond)
	r.silence(without, lead)
	r.silence(without, back)
	r.w.Run(500 * core.Millisecond)
	back.Kill("its disk is put back")
	lead.Kill("the leader ends")
	back.fs = past
	r.w.wire(without.ID, back.ID).heal()
	r.w.wire(without.ID, lead.ID).heal()
	r.start(back)
	r.w.Run(3 * core.Second)
	r.start(lead)
	return r.w.Until(10*core.Second, r.allMembers)
}
