package health

import (
	"slices"

	"trine/internal/core"
)

const (
	// stallFactor is how much shorter than a pending flush every recent flush of a peer must have been.
	stallFactor = 3
	stallWindow = 5 * core.Second

	// A disk that completes progressBytes or diskOperationsMin within a failure timeout is not stalled, until a flush has been
	// pending for progressTimeoutsMax of them. That limit covers faults that affect a single file or request.
	progressBytes       = 4 << 20
	progressTimeoutsMax = 10

	probeEvery  = 250 * core.Millisecond
	resumeGrace = 300 * core.Millisecond // after a pause, until the measurements are current again
)

// Measured records the latest measurements of this node's disk.
func (d *Detector) Measured(stats core.DiskStats) { d.report.Stats = stats }

// flushCost returns how long a write has to wait for the disk at present.
func flushCost(s *core.DiskStats) core.Time { return max(s.Pending, s.Latency) }

// judgeDisk fills in the state of this node's disk.
func (d *Detector) judgeDisk(now core.Now) {
	r := &d.report
	if now.Mono-d.resumedAt < resumeGrace && d.resumedAt != 0 {
		return
	}
	state, age := core.DiskHealthy, core.Time(0)
	switch {
	case d.stalled(now.Mono):
		state, age = core.DiskStalled, r.Stats.Pending
	case r.Stats.Full:
		state = core.DiskFull
	case r.SlowBy(core.DiskResource):
		state, age = core.DiskSlow, confirmTime
	}
	switch {
	case state == core.DiskHealthy:
		r.DiskSince = 0
	case state != r.Disk:
		r.DiskSince = now.Wall - core.Stamp(age/core.Millisecond)
	}
	r.Disk = state
}

// stalled reports whether a flush is overdue, and the disk completes almost nothing else. A disk that still makes progress
// is judged by comparison.
func (d *Detector) stalled(now core.Time) bool {
	s, wasStalled := &d.report.Stats, d.report.Disk == core.DiskStalled
	if overdue := s.Pending > d.timeout || wasStalled && s.Latency > d.timeout; !overdue {
		return false
	}
	done := d.history.summarize(now, d.timeout)
	progress := done.work[core.WorkDiskBytes] >= progressBytes || done.work[core.WorkDiskOperations] >= diskOperationsMin
	if done.written == 0 || !progress || s.Pending > progressTimeoutsMax*d.timeout { // a disk whose writes hang may still serve reads
		return true
	}
	// A recovery needs more, because a single large flush that has finished late counts as progress.
	recent := d.history.summarize(now, max(d.timeout, loadWindow))
	return wasStalled && !busy(core.DiskResource, recent.rates(), core.Work{})
}

// stalledUnlikeMost reports whether most nodes have flushed quickly while this node's flush was pending.
func (d *Detector) stalledUnlikeMost(now core.Time, c Cluster) bool {
	pending := d.report.Stats.Pending
	return pending > d.timeout && d.mostPeers(now, c, func(p *Peer) bool {
		s := &p.report.Stats
		began := now - p.beatAt + s.Idle + s.Latency
		return p.report.Reported && began < pending/2 && p.history.longestFlush(now, stallWindow)*stallFactor < pending
	})
}

// mostPeers reports whether the peers that are in contact, have a healthy disk and satisfy a
// condition are most nodes. Peers that are presumed healthy count too.
func (d *Detector) mostPeers(now core.Time, c Cluster, ok func(*Peer) bool) bool {
	return d.mostNodes(now, c, func(n core.NodeID) bool {
		p := d.lookup(n)
		return d.presumedHealthy(n) || d.inContact(now, p) && p.report.Disk == core.DiskHealthy && ok(p)
	})
}

// mostNodes reports whether the nodes that satisfy a condition are a majority of both the voters and the running nodes.
func (d *Detector) mostNodes(now core.Time, c Cluster, counts func(core.NodeID) bool) bool {
	running, n := 0, 0
	for i := range c.Nodes {
		// A node that has returned cannot register while the metadata waits for this disk.
		if !c.Nodes[i].Alive && !d.inContact(now, d.lookup(c.Nodes[i].Node)) {
			continue
		}
		if running++; counts(c.Nodes[i].Node) {
			n++
		}
	}
	return n > running/2 && majority(c.Voters, counts)
}

// presumedHealthy reports whether a peer counts as healthy without a report: this node's disk is
// stalled, and only other nodes reach the peer. Otherwise one cut link would keep a stalled replica
// in sync, where it blocks all writes. Such peers are never a majority of the voters, so a demotion
// still needs a peer that is measurably faster.
func (d *Detector) presumedHealthy(n core.NodeID) bool {
	return d.report.Disk == core.DiskStalled && slices.Contains(d.report.Unreachable, n)
}

// WantsProbe reports whether this node should flush now although it has nothing to write. While
// any disk looks slow, all nodes keep their measurements fresh so that they can be compared.
func (d *Detector) WantsProbe(now core.Time) bool {
	s := &d.report.Stats
	if s.Idle < probeEvery && d.report.Disk != core.DiskFull || now-d.probedAt < probeEvery {
		return false
	}
	wants := Troubled(&d.report) || slices.ContainsFunc(d.peers, func(p *Peer) bool {
		return max(flushCost(&p.Report().Stats), p.Report().Pace.Local) > lateAbove
	})
	if wants {
		d.probedAt = now
	}
	return wants
}

// StallSuspected reports whether any reachable node, including this one, may be about to be demoted because a flush
// takes much longer than its previous one. The suspicion ends after twice the failure timeout.
func (d *Detector) StallSuspected() bool {
	suspect := func(r *core.Health) bool {
		pending := r.Stats.Pending
		return !r.Demoted && pending > max(d.doubtAfter(), stallFactor*r.Stats.Latency) && pending < 2*d.timeout
	}
	return suspect(&d.report) || slices.ContainsFunc(d.peers, func(p *Peer) bool { return suspect(p.Report()) })
}

// Troubled reports whether a report shows a node that is unhealthy or may turn out to be.
func Troubled(r *core.Health) bool {
	return r.Disk != core.DiskHealthy || r.Demoted || r.Pace.Bottleneck != core.NoResource || flushCost(&r.Stats) > lateAbove
}
