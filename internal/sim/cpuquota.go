package sim

import "trine/internal/core"

const (
	quotaPeriod     = 100 * core.Millisecond
	quotaCheckEvery = 2 * core.Millisecond
)

// cpuQuota is a limit like that of a control group: a process that has used its share of a period waits for the next one.
type cpuQuota struct {
	percent  int
	enforced bool
	counted  core.Time // cpu.used at the last check
	spent    core.Time // in this period
}

// LimitCPU leaves a node that has a cpu only a share of it; 100 removes the limit. The node must have no other
// fault of its process or its disk meanwhile.
func (n *Node) LimitCPU(percent int) {
	q := &n.cpu.quota
	if q.percent = percent; !q.enforced {
		q.enforced, q.counted = true, n.cpu.used
		n.enforceQuota(n.w.now + quotaPeriod)
	}
}

func (n *Node) enforceQuota(periodEnds core.Time) {
	c, q := n.cpu, &n.cpu.quota
	if q.percent >= 100 {
		*q = cpuQuota{}
		n.unthrottle()
		return
	}
	allowed, next := quotaPeriod*core.Time(q.percent)/100, quotaCheckEvery
	q.spent, q.counted = q.spent+(c.used-q.counted)*c.slowdown, c.used
	if n.w.now >= periodEnds {
		q.spent, periodEnds = max(q.spent-allowed, 0), periodEnds+quotaPeriod
	}
	if q.spent >= allowed {
		n.Pause()
		n.StallDisk() // the threads that wait for the disk do not run either
		next = periodEnds - n.w.now
	} else {
		n.unthrottle()
	}
	n.w.After(next, func() { n.enforceQuota(periodEnds) })
}

func (n *Node) unthrottle() {
	n.RepairDisk()
	n.Resume()
}
