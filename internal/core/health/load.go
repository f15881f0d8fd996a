package health

import "trine/internal/core"

const (
	// loadWindow is the period over which rates are measured. It spans several large flushes.
	loadWindow = 3 * core.Second
	// peakMemory is for how long a rate counts as attainable, at least. It is forgotten after twice that time.
	peakMemory = 5 * core.Minute
	// busyShare is the share of the attainable rate from which a resource counts as busy instead of slow. It leaves room
	// for healthy machines that differ, and for errors of measurement.
	busyShare = 2.0 / 3

	// The smallest supported volumes attain these rates.
	diskBytesMin      = 16 << 20
	diskOperationsMin = 200

	// A node is expected to get CPU time within these limits. On a shared machine, even a healthy one may get no more.
	cpuExpectedMin = int64(core.Second / 10)
	cpuExpectedMax = int64(core.Second / 5)
	// From cpuHeavy, the CPU can be the bottleneck even if the event loops are on time.
	cpuHeavy = int64(core.Second / 2)
)

// counters are the totals from which rates are computed.
type counters struct {
	disk           core.DiskWork
	received, sent int64 // bytes, of clients and peers
	link           int64 // bytes, of the link that was busiest in each interval
	cpu            core.Time
}

// work returns what was completed since an earlier reading.
func (c *counters) work(since *counters) (w core.Work) {
	w[core.WorkDiskBytes] = c.disk.Written + c.disk.Read - since.disk.Written - since.disk.Read
	w[core.WorkDiskOperations] = c.disk.Operations - since.disk.Operations
	w[core.WorkNetworkBytes] = max(c.received-since.received, c.sent-since.sent)
	w[core.WorkLinkBytes] = c.link - since.link
	w[core.WorkCPU] = int64(c.cpu - since.cpu)
	return w
}

// perSecond converts the work of a period to rates.
func perSecond(w core.Work, period core.Time) core.Work {
	for i := range w {
		w[i] = w[i] * 1000 / max(int64(period/core.Millisecond), 1)
	}
	return w
}

// peaks remembers the highest rates of the current and the previous period of peakMemory.
type peaks struct {
	current, previous core.Work
	began             core.Time
}

// record adds rates, and returns the highest ones.
func (p *peaks) record(now core.Time, rates core.Work) (highest core.Work) {
	if now-p.began > peakMemory {
		*p = peaks{previous: p.current, began: now}
	}
	for i, rate := range rates {
		p.current[i] = max(p.current[i], rate)
		highest[i] = max(p.current[i], p.previous[i])
	}
	return highest
}

// attainable returns the rates that this node should reach: those that it has sustained itself, or that all its peers have.
func (d *Detector) attainable(c Cluster) core.Work {
	var lowest *core.Work
	for _, p := range d.peers {
		if !p.Reachable() || p.report.Pace.Slow || isWitness(c, p.node) {
			continue
		}
		if lowest == nil {
			first := p.report.Pace.Peak
			lowest = &first
		}
		for i, rate := range p.report.Pace.Peak {
			lowest[i] = min(lowest[i], rate)
		}
	}
	rates := d.report.Pace.Peak
	for i := 0; lowest != nil && i < len(rates); i++ {
		rates[i] = max(rates[i], lowest[i])
	}
	return rates
}

// busy reports whether a resource delivers about as much as can be expected of it, so that the load explains its delay.
func busy(r core.Resource, rates, attainable core.Work) bool {
	share := func(kind int, expected int64) float64 { return float64(rates[kind]) / float64(max(expected, 1)) }
	switch r {
	case core.DiskResource: // large and small operations compete for the same device
		return share(core.WorkDiskBytes, max(attainable[core.WorkDiskBytes], diskBytesMin))+
			share(core.WorkDiskOperations, max(attainable[core.WorkDiskOperations], diskOperationsMin)) >= busyShare
	case core.NetworkResource: // either the machine's interface or the path to a peer can be full
		return share(core.WorkNetworkBytes, attainable[core.WorkNetworkBytes]) >= busyShare ||
			share(core.WorkLinkBytes, attainable[core.WorkLinkBytes]) >= busyShare
	default:
		return share(core.WorkCPU, min(max(attainable[core.WorkCPU], cpuExpectedMin), cpuExpectedMax)) >= busyShare
	}
}
