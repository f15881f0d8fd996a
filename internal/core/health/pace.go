package health

import (
	"slices"

	"trine/internal/core"
)

const (
	// A node is late while replicated writes take more than lateAbove on it, and an outlier if they take slowFactor times
	// as long as on most nodes.
	lateAbove  = 100 * core.Millisecond
	slowFactor = 4
	// confirmTime is for how long a condition must prevail to begin or end a verdict. A single delay cannot reach it,
	// because a node that is silent for a second is not compared, and a disk that is silent for so long is stalled.
	confirmTime = 2500 * core.Millisecond
	// stepMax is the most that one evaluation counts toward confirmTime.
	stepMax = 500 * core.Millisecond
	// pauseEvidence is for how long a pause counts toward a new verdict. One pause is thus not enough.
	pauseEvidence = confirmTime - stepMax - 2*heartbeatInterval
	// starvedAbove is the average wait for the CPU from which other delays are blamed on it, because it prolongs them all.
	// A CPU quota causes pauses that few heartbeats notice, so a pause of 1/pauseFactor of a node's time counts too.
	starvedAbove = lateAbove / slowFactor
	pauseFactor  = 3
	// interruptionMax is for how many failure timeouts a silent link preserves the evidence against this node.
	interruptionMax = 5
)

// pace is the state of the comparison of this node with its peers.
type pace struct {
	totals     counters
	clients    core.ClientTraffic // as last added to totals
	cpuWait    core.Time          // the longest since the last evaluation
	catchingUp bool

	disk, cpu   average
	peaks       peaks
	late, slow  debounce
	outlier     bool
	evaluatedAt core.Time
}

// debounce turns a noisy condition into a steady one.
type debounce struct {
	level core.Time // from 0 to confirmTime
	on    bool
}

func (b *debounce) update(condition bool, elapsed core.Time) bool {
	if condition {
		b.level = min(b.level+elapsed, confirmTime)
	} else {
		b.level = max(b.level-elapsed, 0)
	}
	b.on = b.level == confirmTime || b.on && b.level > 0
	return b.on
}

// MeasuredCPU records the CPU time that the process has used since it started.
func (d *Detector) MeasuredCPU(used core.Time) { d.pace.totals.cpu = used }

// Delayed records how late a heartbeat of this node is.
func (d *Detector) Delayed(delay core.Time) { d.pace.cpuWait = max(d.pace.cpuWait, delay) }

// SetCatchingUp records whether replicas of this node are fetching entries that they lack.
func (d *Detector) SetCatchingUp(on bool) { d.pace.catchingUp = on }

// waits is the average time for which replicated writes wait for each resource of this node.
type waits struct {
	disk, network, cpu core.Time
	lossy              bool
}

// samplePace adds the latest measurements to the history, and fills in the times of core.Pace.
func (d *Detector) samplePace(now core.Time) (w waits) {
	p, r := &d.pace, &d.report
	d.sampleLinks(now)
	w.network, w.lossy = d.networkDelay()
	s := sample{at: now, flush: flushCost(&r.Stats), disk: max(r.Stats.Queued, r.Stats.Pending), network: w.network, cpu: p.cpuWait}
	p.totals.disk, p.cpuWait = r.Stats.Completed, 0
	s.totals = p.totals
	d.history.add(s)
	w.disk, w.cpu = p.disk.add(max(s.disk, s.flush)), p.cpu.add(s.cpu)
	r.Pace.Local = max(w.disk+w.cpu, 1)
	r.Pace.Time = r.Pace.Local + w.network
	return w
}

// judgePace decides whether this node is late, and whether it is slow.
func (d *Detector) judgePace(now core.Now, c Cluster) {
	p, r := &d.pace, &d.report.Pace
	w := d.samplePace(now.Mono)
	elapsed := min(now.Mono-p.evaluatedAt, stepMax)
	p.evaluatedAt = now.Mono

	recent := d.history.summarize(now.Mono, loadWindow)
	if recent.period >= loadWindow/2 {
		r.Peak = p.peaks.record(now.Mono, recent.rates())
	}
	attainable := d.attainable(c)
	// A node that loses packets or lacks CPU time is late now and then, which doubles the p99 long before the average is high.
	starved := recent.pause > lateAbove/2 && !busy(core.CPUResource, recent.rates(), attainable)
	pausing := starved && (r.Slow || d.history.summarize(now.Mono, pauseEvidence).pause > lateAbove/2)
	late := r.Time > lateAbove || r.Time > lateAbove/2 && (pausing || w.lossy)
	p.outlier = late && d.peersFaster(now.Mono, c, r.Time/slowFactor)
	if p.late.on && late && !p.outlier && !r.Slow {
		p.peaks = peaks{began: now.Mono} // all nodes are at their limit, so higher rates are no longer attainable
	}

	bottleneck, faulty := d.findBottleneck(w, &recent, attainable)
	slow := p.outlier && (faulty || !busy(bottleneck, recent.ratesWhileWaiting(bottleneck), attainable))
	if r.Slow && !slow && d.peersFaster(now.Mono, c, max(r.Time/slowFactor, lateAbove)) {
		// Without its roles, a slow node has less to wait for. It has recovered only if it keeps up, and the cause is gone.
		slow = p.catchingUp && !busy(r.Bottleneck, recent.rates(), attainable) ||
			r.Bottleneck == core.NetworkResource && w.lossy || r.Bottleneck == core.CPUResource && starved
	}
	if d.report.Disk == core.DiskStalled { // that verdict is stronger, and ends at once
		late, slow = false, r.Slow
	}
	wasLate, wasSlow := r.Bottleneck != core.NoResource, r.Slow
	if slow || !d.interrupted(now.Mono) {
		r.Slow = p.slow.update(slow, elapsed)
	}
	switch stillLate := p.late.update(late && !slow, elapsed); {
	case !stillLate && !r.Slow:
		r.Bottleneck, r.Since = core.NoResource, 0
	case !wasLate || r.Slow != wasSlow:
		r.Bottleneck, r.Since = bottleneck, now.Wall-core.Stamp(confirmTime/core.Millisecond)
	case late && (!r.Slow || faulty):
		r.Bottleneck = bottleneck
	}
}

// interrupted reports whether a lossy link has just fallen silent, so that this node cannot be compared.
func (d *Detector) interrupted(now core.Time) bool {
	return slices.ContainsFunc(d.peers, func(p *Peer) bool {
		return !p.Reachable() && !p.failed && !p.gone && p.delay.lossy() && now-p.heard < interruptionMax*d.timeout
	})
}

// findBottleneck returns the resource that writes mainly wait for, and whether it is faulty under any load.
func (d *Detector) findBottleneck(w waits, recent *summary, attainable core.Work) (r core.Resource, faulty bool) {
	cpu := recent.rates()[core.WorkCPU]
	switch {
	case w.disk > max(lateAbove/2, slowFactor*w.cpu) && d.report.Stats.Unloaded > min(w.disk/slowFactor, lateAbove):
		return core.DiskResource, true
	case w.lossy && w.network > w.disk+w.cpu:
		return core.NetworkResource, true
	case w.cpu > starvedAbove, recent.pause*pauseFactor > d.report.Pace.Time,
		cpu >= cpuHeavy && float64(cpu) >= busyShare*float64(attainable[core.WorkCPU]):
		return core.CPUResource, false
	case w.disk >= min(w.network, lateAbove): // a node whose disk is behind also stops reading its links
		return core.DiskResource, false
	}
	return core.NetworkResource, false
}

// peersFaster reports whether most nodes complete replicated writes within a limit. A slow node has not recovered just
// because peers have failed or become slow too, so it needs only one faster peer, or none that it reaches.
func (d *Detector) peersFaster(now core.Time, c Cluster, limit core.Time) bool {
	faster := func(p *Peer) bool {
		return p != nil && p.Reachable() && p.introduced && p.report.Disk == core.DiskHealthy && !p.report.Pace.Slow &&
			d.timeWithout(p.node, d.self) < limit
	}
	if d.report.Pace.Slow {
		return slices.ContainsFunc(d.peers, faster) || !slices.ContainsFunc(d.peers, (*Peer).Reachable)
	}
	return d.mostNodes(now, c, func(n core.NodeID) bool { return faster(d.lookup(n)) })
}

// WantsUnloadedProbe reports whether this node should measure core.DiskStats.Unloaded.
func (d *Detector) WantsUnloadedProbe() bool {
	return d.pace.outlier && d.report.Pace.Local > lateAbove/2
}
