package sim

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// The planted bugs that the liveness check must catch.
const (
	HiddenStall    = "pending flushes are not reported"
	HiddenSlowness = "slow flushes are not reported"
	RestlessLeader = "preferred leaders keep changing"
)

// The planted bugs that the status check must catch.
const (
	HiddenDisks = "status ignores the health of disks"
	HiddenCuts  = "status ignores cut links"
	HiddenLag   = "status counts reachable replicas as up to date"

	PhantomFullDisk = "status reports a full disk that has space"
	PhantomSlowDisk = "status blames a disk when a node is down"
)

// disk falsifies a node's measurements of its disk.
func (p *Plant) disk(stats *core.DiskStats) *core.DiskStats {
	switch {
	case p.is(HiddenStall) && stats.Pending > 0:
		p.Times++
		stats.Pending, stats.Queued = 0, 0
	case p.is(HiddenSlowness) && stats.Latency > core.Millisecond:
		p.Times++
		stats.Latency = core.Millisecond
		if stats.Pending < core.Second {
			stats.Pending, stats.Queued = 0, 0
		}
	}
	return stats
}

// unsettle changes the preferred leader of each stream every few seconds, as a balancer that oscillates would.
func (p *Plant) unsettle(l *liveness) {
	const period = 11 * core.Second
	if !p.is(RestlessLeader) || l.w.now < core.Time(p.Times)*period {
		return
	}
	p.Times++
	for _, s := range l.promised {
		var order []core.NodeID
		for _, m := range newestView(l.healthy, s).Members {
			order = append(order, m.Node)
		}
		l.healthy[0].Ask(&request.Move{Name: s.name, To: append(order[1:], order[0]), Done: func(error) {}})
	}
}

// health falsifies the health reports from which status is computed.
func (p *Plant) health(nodes []core.NodeInfo) []core.NodeInfo {
	if p.is(PhantomFullDisk) || p.is(PhantomSlowDisk) {
		return p.blameDisk(nodes)
	}
	if !p.is(HiddenDisks) && !p.is(HiddenCuts) && !p.is(HiddenLag) {
		return nodes
	}
	p.Times++
	nodes = slices.Clone(nodes)
	for i := range nodes {
		switch h := &nodes[i].Health; {
		case p.is(HiddenDisks), p.is(HiddenLag):
			h.Disk, h.Demoted, h.Pace = core.DiskHealthy, false, core.Pace{}
		case p.is(HiddenCuts):
			h.Unheard, h.Unreachable, h.Isolated = nil, nil, false
		}
	}
	return nodes
}

// blameDisk reports a disk fault that the asked node does not have.
func (p *Plant) blameDisk(nodes []core.NodeInfo) []core.NodeInfo {
	nodes = slices.Clone(nodes)
	anyDown := slices.ContainsFunc(nodes, func(n core.NodeInfo) bool { return !n.Reachable() })
	for i := range nodes {
		switch n := &nodes[i]; {
		case n.Self && p.is(PhantomFullDisk):
			p.Times++
			n.Cramped = true
		case n.Self && anyDown:
			p.Times++
			n.Health.Disk = core.DiskSlow
		}
	}
	return nodes
}

// progress falsifies a leader's report on its replicas.
func (p *Plant) progress(leader *core.Survey) *core.Survey {
	if p.is(HiddenLag) {
		p.Times++
		leader.Lone, leader.Copies = false, nil
	}
	return leader
}
