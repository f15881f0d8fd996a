package shard

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/health"
)

// The code below connects package health to heartbeats, the view and the log. The reactions to its
// verdicts are in demotion.go and relay.go.

// troubleShownEvery is how often the view gets new measurements while a disk has trouble, and
// statsShownEvery how often otherwise.
const (
	troubleShownEvery = core.Second / 2
	statsShownEvery   = 15 * core.Second
)

// settleTime is how long the verdicts must be unchanged before a leadership moves between two nodes that
// both have a small penalty. Nodes notice the same broken link at slightly different times.
const settleTime = 600 * core.Millisecond

// verdict is the part of a node's report that others act on.
type verdict struct {
	reported, isolated, demoted, lone, reconnecting bool
	disk                                            core.DiskState
	penalty                                         int
	unreachable, largePacketsLost                   []core.NodeID
	cramped                                         bool // of a reachable peer
}

func verdictOf(h *core.Health) verdict {
	return verdict{reported: h.Reported, isolated: h.Isolated, demoted: h.Demoted, disk: h.Disk, penalty: h.Penalty,
		unreachable: h.Unreachable, lone: h.LoneMetadata, reconnecting: h.Reconnecting, largePacketsLost: h.LargePacketsLost}
}

func (v *verdict) equal(o *verdict) bool {
	return v.reported == o.reported && v.isolated == o.isolated && v.demoted == o.demoted && v.disk == o.disk &&
		v.penalty == o.penalty && v.cramped == o.cramped && v.lone == o.lone &&
		v.reconnecting == o.reconnecting && slices.Equal(v.unreachable, o.unreachable) &&
		slices.Equal(v.largePacketsLost, o.largePacketsLost)
}

// condition is what this node has last acted on and shown.
type condition struct {
	own       verdict
	penalized bool      // some node has a penalty, or a reachable peer is low on space
	settledAt core.Time // see settleTime; 0 once the leaderships have been reviewed
	shownAt   core.Time
	woken     int    // quiesced groups that were due for a transfer since the last beat
	cutEpoch  uint32 // counts the changes of own.unreachable
}

// ownHealth returns this node's report.
func (s *Shard) ownHealth() *core.Health { return s.detector.Of(s.cfg.Self.Node) }

// membership returns the nodes and voters for the failure detector.
func (s *Shard) membership() health.Cluster {
	return health.Cluster{Voters: s.machine.Voters(), Nodes: s.machine.Nodes()}
}

// evaluateHealth renews this node's report before it is sent.
func (s *Shard) evaluateHealth() {
	s.detector.Evaluate(s.now, s.membership())
	s.out.ProbeDisk = s.out.ProbeDisk || s.detector.WantsProbe(s.now.Mono)
	s.detector.SetLoneMetadata(s.agreed.leads && s.agreed.rep.Status().Lone)
	for _, d := range s.shards {
		d.redirectLoads()
	}
	if at := s.condition.settledAt; at != 0 && s.now.Mono >= at {
		s.condition.settledAt = 0
		s.reviewLeaderships()
	}
	if v, was := verdictOf(s.ownHealth()), s.condition.own; !v.equal(&was) {
		s.condition.own = v
		if !slices.Equal(v.unreachable, was.unreachable) {
			s.condition.cutEpoch++
		}
		s.logVerdict(&was, &v)
		s.verdictsChanged()
		if v.penalty > 0 {
			s.releaseReaders()
		}
		for _, n := range v.unreachable {
			if !slices.Contains(was.unreachable, n) {
				s.detachIfStillCut(s.peers[n])
			}
		}
	}
}

// checkVerdict acts on a peer's report if its verdict has changed.
func (s *Shard) checkVerdict(p *peer) {
	v, was := verdictOf(p.Report()), p.verdict
	if v.cramped = p.cramped && p.Reachable(); v.equal(&was) {
		return
	}
	p.verdict = v
	if was.disk == core.DiskStalled && v.disk != core.DiskStalled || was.demoted && !v.demoted || was.cramped && !v.cramped {
		s.wishAgain(p.id.Disk)
	}
	if len(v.unreachable) > 0 && !slices.Equal(v.unreachable, was.unreachable) {
		s.relayKnownLeads(p)
	}
	s.verdictsChanged()
}

// verdictsChanged shows the new verdicts, and has the leaders on this node react to them.
func (s *Shard) verdictsChanged() {
	was := s.condition.penalized
	s.condition.penalized = s.condition.own.penalty > 0 ||
		slices.ContainsFunc(s.order, func(p *peer) bool { return p.verdict.penalty > 0 || p.verdict.cramped })
	if was || s.condition.penalized {
		s.condition.settledAt = s.now.Mono + settleTime
		s.reviewLeaderships()
	}
	s.showNodes()
}

// showMeasurements renews the view for the sake of the figures in the reports.
func (s *Shard) showMeasurements() {
	every := statsShownEvery
	if s.condition.penalized || health.Troubled(s.ownHealth()) ||
		slices.ContainsFunc(s.order, func(p *peer) bool { return health.Troubled(p.Report()) }) {
		every = troubleShownEvery
	}
	if s.now.Mono-s.condition.shownAt >= every {
		s.showNodes()
	}
}

// logVerdict logs how this node's verdict on itself has changed.
func (s *Shard) logVerdict(was, now *verdict) {
	stats := &s.ownHealth().Stats
	switch {
	case now.disk == was.disk:
	case now.disk == core.DiskStalled:
		s.note(8, "disk stalled", "flush_age_ms", int64(stats.Pending/core.Millisecond))
	case now.disk == core.DiskSlow:
		s.note(4, "disk is much slower than those of the other nodes", "flush_ms", int64(stats.Latency/core.Millisecond))
	case now.disk == core.DiskHealthy:
		s.note(0, "disk recovered", "was", was.disk.String())
	}
	if now.demoted && !was.demoted {
		s.note(4, "node demoted; giving up leadership", "disk", now.disk.String())
	}
	if len(now.unreachable) > 0 && !slices.Equal(now.unreachable, was.unreachable) {
		s.note(4, "node is partially connected", "unreachable", now.unreachable)
	}
	s.logPacketLoss(was.largePacketsLost, now.largePacketsLost)
	if now.penalty == 0 && was.penalty > 0 && now.disk == core.DiskHealthy {
		s.note(0, "node's probation period has ended")
	}
}
