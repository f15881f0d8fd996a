package health

import (
	"slices"

	"trine/internal/core"
)

const (
	// stallFactor is how much shorter than a pending flush every recent flush of a peer must have been.
	stallFactor = 3
	stallWindow = 5 * core.Second

	// A disk is slow if most flushes in slowWindow took over slowAbove, and slowFactor times as
	// long as those of its peers.
	slowAbove  = 100 * core.Millisecond
	slowFactor = 4
	slowWindow = 3 * core.Second

	probeEvery  = 250 * core.Millisecond
	resumeGrace = 300 * core.Millisecond // after a pause, until the measurements are current again
)

// Measured records the latest measurements of this node's disk.
func (d *Detector) Measured(stats core.DiskStats) { d.report.Stats = stats }

// flushCost returns how long a write has to wait for the disk at present.
func flushCost(s *core.DiskStats) core.Time { return max(s.Pending, s.Latency) }

// judgeDisk fills in the state of this node's disk.
func (d *Detector) judgeDisk(now core.Now, c Cluster) {
	r := &d.report
	if now.Mono-d.resumedAt < resumeGrace && d.resumedAt != 0 {
		return
	}
	d.flushes.record(now.Mono, &r.Stats)
	state, age := core.DiskHealthy, core.Time(0)
	switch {
	case d.stalled(now.Mono, c):
		state, age = core.DiskStalled, r.Stats.Pending
	case r.Stats.Full:
		state = core.DiskFull
	case d.slowerThanMost(now.Mono, c) && !d.busy(now.Mono, c, d.flushes.workWhileSlow(now.Mono)):
		state, age = core.DiskSlow, slowWindow
	}
	switch {
	case state == core.DiskHealthy:
		r.DiskSince = 0
	case state != r.Disk:
		r.DiskSince = now.Wall - core.Stamp(age/core.Millisecond)
	}
	r.Disk = state
}

// stalled reports whether a flush is overdue, and the node's own load does not explain that.
func (d *Detector) stalled(now core.Time, c Cluster) bool {
	s, wasStalled := &d.report.Stats, d.report.Disk == core.DiskStalled
	if overdue := s.Pending > d.timeout || wasStalled && s.Latency > d.timeout; !overdue {
		return false
	}
	busyFor := func(window core.Time) bool {
		done := d.flushes.work(now, window)
		return done.Written > 0 && d.busy(now, c, done) // a disk whose writes hang may still serve reads
	}
	if s.Pending > busyTimeoutsMax*d.timeout || !busyFor(d.timeout) {
		return true
	}
	// A recovery needs both windows. The short one can contain a single large flush that has finished late, and the long
	// one the work from before the stall.
	return wasStalled && !busyFor(max(d.timeout, slowWindow))
}

// slowerThanMost reports whether this node's flushes have been much slower than those of most nodes.
func (d *Detector) slowerThanMost(now core.Time, c Cluster) bool {
	if flushCost(&d.report.Stats) <= slowAbove && d.report.Disk != core.DiskSlow {
		return false
	}
	own, ok := d.flushes.quantile(now, slowWindow, 0.25)
	if !ok || own <= slowAbove {
		return false
	}
	faster := func(p *Peer) bool {
		theirs, ok := p.flushes.quantile(now, slowWindow, 0.5)
		return ok && p.report.Stats.Idle < core.Second && theirs*slowFactor < own
	}
	if d.report.Disk == core.DiskSlow { // it has not recovered just because peers have failed
		return slices.ContainsFunc(d.peers, func(p *Peer) bool { return p.Reachable() && faster(p) }) ||
			!slices.ContainsFunc(d.peers, (*Peer).Reachable)
	}
	return d.mostPeers(now, c, faster)
}

// stalledUnlikeMost reports whether most nodes have flushed quickly while this node's flush was pending.
func (d *Detector) stalledUnlikeMost(now core.Time, c Cluster) bool {
	pending := d.report.Stats.Pending
	return pending > d.timeout && d.mostPeers(now, c, func(p *Peer) bool {
		if !p.report.Reported { // an earlier release sends heartbeats only while its disk responds
			return now-p.beatAt <= d.doubtAfter()
		}
		s := &p.report.Stats
		began := now - p.beatAt + s.Idle + s.Latency
		return began < pending/2 && p.flushes.peak(now, stallWindow)*stallFactor < pending
	})
}

// mostPeers reports whether the peers that are in contact, have a healthy disk and satisfy a
// condition are a majority of both the voters and the running nodes. Peers that are presumed
// healthy count too.
func (d *Detector) mostPeers(now core.Time, c Cluster, ok func(*Peer) bool) bool {
	counts := func(n core.NodeID) bool {
		p := d.lookup(n)
		return d.presumedHealthy(n) || d.inContact(now, p) && p.report.Disk == core.DiskHealthy && ok(p)
	}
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
		return flushCost(&p.Report().Stats) > slowAbove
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

// Troubled reports whether a report shows a disk that is unhealthy or may turn out to be.
func Troubled(r *core.Health) bool {
	return r.Disk != core.DiskHealthy || r.Demoted || flushCost(&r.Stats) > slowAbove
}

// history holds the flush costs and the completed work of the last few seconds, one sample per heartbeat.
type history struct {
	samples [64]sample
	count   int // of all samples ever added
}

type sample struct {
	at, cost  core.Time
	completed core.DiskWork
}

func (h *history) record(now core.Time, s *core.DiskStats) {
	h.add(now, flushCost(s)).completed = s.Completed
}

func (h *history) add(now, cost core.Time) *sample {
	s := &h.samples[h.count%len(h.samples)]
	*s = sample{at: now, cost: cost}
	h.count++
	return s
}

// recent returns the costs within a window, and whether the history reaches back that far.
func (h *history) recent(now, window core.Time) (costs []core.Time, complete bool) {
	for _, s := range h.samples[:min(h.count, len(h.samples))] {
		if now-s.at <= window {
			costs = append(costs, s.cost)
		} else {
			complete = true
		}
	}
	return costs, complete || h.count >= len(h.samples)
}

// minSamples is how many samples a window needs for a quantile.
const minSamples = 10

// quantile returns the cost that a fraction q of the samples in a window do not exceed, and
// whether there are enough samples to tell.
func (h *history) quantile(now, window core.Time, q float64) (core.Time, bool) {
	costs, complete := h.recent(now, window)
	if !complete || len(costs) < minSamples {
		return 0, false
	}
	slices.Sort(costs)
	return costs[int(q*float64(len(costs)))], true
}

// peak returns the highest cost in a window.
func (h *history) peak(now, window core.Time) core.Time {
	costs, _ := h.recent(now, window)
	return slices.Max(append(costs, 0))
}
