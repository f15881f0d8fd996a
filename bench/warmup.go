package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"
)

// Minimum warm-up times of a peer, which compiles its code while it runs.
const (
	jvmWarmUp    = 30 * time.Second
	nativeWarmUp = 5 * time.Second   // for a peer that has compiled its code by the time it starts
	slowWarmUp   = 100 * time.Second // for workloads with few requests per second and long code paths
	noWarmUp     = -1
	// laterWarmUp is the limit for a row that follows others on the same JVM, because rows share most of its code.
	laterWarmUp = 5 * time.Second
	warmUpPart  = 20 * time.Second
)

const (
	peerRuns    = 2    // that count in a comparison
	peerRunsMax = 6    // including those that turn out to be part of the warm-up
	improvement = 0.03 // a run that is better than the previous one by more than this shows that the peer was not warm
)

// warmUp returns how long the peer runs the row's workload before it is measured. first means that it just started.
func (r *row) warmUp(first bool) time.Duration {
	jvm := r.peer == "kafka" || r.peer == "rocketmq"
	switch {
	case r.warm == 0 && !jvm && first:
		return nativeWarmUp
	case r.warm == 0 && !jvm:
		return 0
	case first || r.warm == slowWarmUp && r.peer == "kafka": // transactions share little code with other rows
		return cmp.Or(r.warm, jvmWarmUp)
	}
	return min(cmp.Or(r.warm, jvmWarmUp), laterWarmUp)
}

// warmUpPeer runs the row's workload in parts, because a cold broker may reject requests, which ends the workload.
func (c *cluster) warmUpPeer(ctx context.Context, r *row, total time.Duration) {
	for left := total; left > 0 && ctx.Err() == nil; left -= warmUpPart {
		if _, err := c.runRow(ctx, r, 0, min(left, warmUpPart)); err != nil {
			fmt.Fprintf(os.Stderr, "bench: %s: error during warm-up: %v\n", r.name, err)
		}
	}
}

// repeatUntilWarm calls measure for the peer's runs of all rows, in turn. It repeats a row while its result improves,
// and keeps the last two runs, so a peer that is already warm takes no extra time. The outcome is marked as cold if
// the last run that is allowed still improves. With -warm-peer, each row has exactly two runs.
func (p *comparison) repeatUntilWarm(measure func(i int)) {
	for run := range peerRunsMax {
		for i, r := range p.rows {
			out := &p.outcomes[i]
			if run >= peerRuns && (!out.Cold || out.Error != "") {
				continue
			}
			measure(i)
			out.Other = out.Other[max(len(out.Other)-peerRuns, 0):]
			out.Cold = p.o.warmPeer == 0 && r.warm != noWarmUp && out.peerImproved()
		}
	}
}

// peerImproved reports whether the peer's last run was clearly better than the one before it. It compares CPU time if
// the row measures it, because that includes the compiler's work and varies less than latency.
func (o *outcome) peerImproved() bool {
	if len(o.Other) < 2 {
		return false
	}
	previous, last, m := o.Other[len(o.Other)-2], o.Other[len(o.Other)-1], o.main()
	if last.CPU > 0 {
		m = cpuMetric
	}
	return m.of(last) < m.of(previous)*(1-improvement)
}
