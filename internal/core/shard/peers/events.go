package peers

import (
	"slices"
	"sort"

	"trine/internal/core"
	"trine/internal/core/clustertime"
	"trine/internal/core/health"
)

// Add returns a peer, and creates it if necessary.
func (s *Set) Add(n core.NodeID) *Peer {
	p := s.byNode[n]
	if p == nil {
		p = &Peer{Node: n, Peer: s.Detector.Peer(s.loop.Now.Mono, n)}
		s.byNode[n], s.All = p, slices.Insert(s.All, sort.Search(len(s.All), func(i int) bool { return s.All[i].Node > n }), p)
	}
	return p
}

// Connect records a new connection, and tells the peer whom this node suspects. It reports whether that has withdrawn a
// suspicion of the peer itself.
func (s *Set) Connect(p *Peer, id core.Peer) (withdrawn bool) {
	if p.ID.Incarnation != id.Incarnation || p.FirstSeen == 0 {
		p.FirstSeen, p.clock = s.loop.Now.Mono, clustertime.Peer{}
	}
	p.ID, p.Up, p.unanswered = id, true, false
	withdrawn = s.gossipIf(p, p.Connected(s.loop.Now.Mono, id.Incarnation))
	s.Detector.ForgetSuspicionsOf(p.Node)
	for _, other := range s.All {
		if other != p && other.Suspected() {
			s.Send(s.loop, p.Node, other.suspicion())
		}
	}
	return withdrawn
}

// Disconnect records the end of a connection.
func (s *Set) Disconnect(p *Peer) {
	p.Up, p.DisconnectedAt = false, s.loop.Now.Mono
	p.Disconnected()
	s.loop.Out.Dials = append(s.loop.Out.Dials, p.Node)
}

// Exit records that a peer's process has ended, and reports whether that was not known.
func (s *Set) Exit(p *Peer) bool { return s.gossipIf(p, p.Exited()) }

// Redialed records whether the address of a peer that has exited still answers, which includes refusing connections.
func (s *Set) Redialed(n core.NodeID, answered bool) {
	s.Add(n).unanswered = !answered
	s.Publish()
}

// CheckSilence reports whether two-way contact with a peer has just been lost or restored.
func (s *Set) CheckSilence(p *Peer) bool {
	return s.gossipIf(p, s.Detector.CheckSilence(s.loop.Now.Mono, p.Peer))
}

// gossipIf sends this node's opinion of a peer to all others if it has changed.
func (s *Set) gossipIf(p *Peer, changed bool) bool {
	for _, other := range s.All {
		if changed && other != p {
			s.Send(s.loop, other.Node, p.suspicion())
		}
	}
	return changed
}

func (p *Peer) suspicion() *core.Suspect {
	return &core.Suspect{Peer: p.ID, Evidence: p.Gone(), Silent: p.Silent(), Back: !p.Suspected()}
}

// Expect starts to monitor a registered process that has never connected, so that it can be declared failed. It returns
// the peer and its previous process, or nil if nothing has changed. A silent link to another process of that node would
// prevent this indefinitely, so it is closed first.
func (s *Set) Expect(n *core.NodeInfo) (p *Peer, previous core.Incarnation) {
	if p = s.byNode[n.Node]; p == nil || !n.Alive || n.Incarnation == 0 || p.ID.Incarnation == n.Incarnation {
		return nil, 0
	}
	if p.Up {
		if p.Silent() {
			s.loop.Out.Resets = append(s.loop.Out.Resets, core.LinkReset{Node: p.Node})
		}
		return nil, 0
	}
	previous, p.ID, p.clock = p.ID.Incarnation, n.Peer, clustertime.Peer{}
	p.Expect(s.loop.Now.Mono, n.Incarnation)
	return p, previous
}

// Track follows the metadata of another node. It returns the peer if its connected process has just registered.
func (s *Set) Track(n *core.NodeInfo) (registered *Peer) {
	p := s.byNode[n.Node]
	if p == nil && n.Removed {
		return nil
	} else if p == nil {
		p, s.loop.Out.Dials = s.Add(n.Node), append(s.loop.Out.Dials, n.Node)
	}
	if n.Alive && p.Up && p.ID == n.Peer && p.Registered != n.Revision {
		registered = p
	}
	if p.Registered = 0; n.Alive {
		p.Registered = n.Revision
	}
	return registered
}

func (s *Set) cluster() health.Cluster {
	return health.Cluster{Voters: s.meta.Catalog.Voters(), Nodes: s.meta.Catalog.Nodes()}
}

// SendHeartbeats sends a heartbeat to each peer. It calls complete before each one is sent, and sent afterward.
func (s *Set) SendHeartbeats(complete func(*Peer, *core.Beat), sent func(*Peer)) {
	now, report := s.loop.Now, *s.Own()
	probe := s.Detector.LinksToProbe(now.Mono, s.cluster())
	for _, p := range s.All {
		p.heartbeats++
		b := &core.Beat{Seq: p.heartbeats, Sent: now.Mono, Wall: now.Wall, Applied: s.meta.Replica.Applied, Cramped: s.LowOnSpace,
			Health: report, Written: p.Written(), Echo: p.Echo(now.Mono), WantsProbe: slices.Contains(probe, p.Node),
			Clock: s.time.keeper.Report()}
		complete(p, b)
		s.Send(s.loop, p.Node, b)
		s.probeIfWanted(p, b)
		sent(p)
	}
}

func (s *Set) probeIfWanted(p *Peer, b *core.Beat) {
	if b.WantsProbe {
		s.Send(s.loop, p.Node, &core.Probe{Padding: core.ProbePadding})
	}
}

// ReceiveHeartbeat records a peer's heartbeat, except for its time: see ObserveClock.
func (s *Set) ReceiveHeartbeat(p *Peer, b *core.Beat) {
	if !p.Introduced() && b.Clock.Reported {
		s.sendClock(p)
	}
	if p.lowOnSpace != b.Cramped {
		if now := s.loop.Now.Mono; p.lowOnSpace {
			p.spaceRelapsed, p.spaceFreedAt = p.spaceFreedAt != 0 && now-p.spaceFreedAt < spaceRelapseWithin, now
		}
		p.lowOnSpace = b.Cramped
		s.Publish()
	}
	statesChanged := statesDiffer(p.Report(), b.Health.LargeStates, b.Health.StateFull)
	s.Detector.Heartbeat(s.loop.Now.Mono, p.Peer, &b.Health)
	if statesChanged {
		s.Publish()
	}
	p.Timed(s.loop.Now.Mono, b)
	s.probeIfWanted(p, b)
}

// SetLowOnSpace records whether this node's disk is almost full.
func (s *Set) SetLowOnSpace(low bool) {
	s.LowOnSpace = low
	s.Publish()
}

// Measured records the node's measurements, and closes the links that have stalled. network may be nil.
func (s *Set) Measured(disk *core.DiskStats, network *core.NetworkStats) {
	if s.Detector.Measured(*disk); network == nil {
		return
	}
	for _, r := range s.Detector.MeasuredLinks(s.loop.Now.Mono, network) {
		s.loop.Warn("connection from peer is stalled although the peer is running; closing the link", "node", r.Node,
			"reconnect_after_ms", int64(r.Pause/core.Millisecond))
		s.loop.Out.Resets = append(s.loop.Out.Resets, r)
	}
}

// settleTime is how long the verdicts must be unchanged before a leadership moves between two nodes that both have a
// small penalty. Nodes notice the same broken link at slightly different times.
const settleTime = 600 * core.Millisecond

// Verdict is the part of a node's report that other components act on.
type Verdict struct {
	Flags
	Unreachable, LargePacketsLost []core.NodeID
}

// Flags is the comparable part of a Verdict.
type Flags struct {
	Disk                                                        core.DiskState
	Bottleneck                                                  core.Resource
	Slow                                                        bool
	Penalty                                                     int
	Demoted, LowOnSpace, reported, isolated, lone, reconnecting bool
}

// update replaces the verdict with that of a report, and reports whether they differ.
func (v *Verdict) update(h *core.Health, lowOnSpace bool) (changed bool) {
	flags := Flags{h.Disk, h.Pace.Bottleneck, h.Pace.Slow, h.Penalty, h.Demoted, lowOnSpace, h.Reported, h.Isolated, h.LoneMetadata, h.Reconnecting}
	changed = flags != v.Flags || !slices.Equal(h.Unreachable, v.Unreachable) || !slices.Equal(h.LargePacketsLost, v.LargePacketsLost)
	if changed {
		*v = Verdict{flags, h.Unreachable, h.LargePacketsLost}
	}
	return changed
}

// Recovered reports whether a node can store messages again, but could not with an earlier verdict.
func (v *Verdict) Recovered(was *Verdict) bool {
	return was.Disk == core.DiskStalled && v.Disk != core.DiskStalled || was.Demoted && !v.Demoted || was.LowOnSpace && !v.LowOnSpace
}

// Evaluate renews this node's report. It reports whether the verdicts, or the disk space of a peer, have just settled.
func (s *Set) Evaluate() (settled bool) {
	now, r := s.loop.Now, s.meta.Replica
	s.Detector.Evaluate(now, s.cluster())
	s.loop.Out.ProbeDisk = s.loop.Out.ProbeDisk || s.Detector.WantsProbe(now.Mono)
	s.loop.Out.ProbeUnloadedDisk = s.loop.Out.ProbeUnloadedDisk || s.Detector.WantsUnloadedProbe()
	s.Detector.SetLoneMetadata(r.Leads && r.Log.Status().Lone)
	if settled = s.settledAt != 0 && now.Mono >= s.settledAt; settled {
		s.settledAt = 0
	}
	for _, p := range s.All {
		if p.spaceRelapsed && now.Mono-p.spaceFreedAt >= spaceProbation {
			p.spaceRelapsed, settled = false, true
		}
	}
	return settled
}

// CheckOwnVerdict updates and logs this node's verdict, and reports whether it has changed.
func (s *Set) CheckOwnVerdict() bool {
	was, now, stats := s.Verdict, &s.Verdict, &s.Own().Stats
	if !now.update(s.Own(), false) {
		return false
	}
	switch {
	case now.Disk == was.Disk:
	case now.Disk == core.DiskStalled:
		s.loop.Error("disk stalled", "flush_age_ms", int64(stats.Pending/core.Millisecond))
	case now.Disk == core.DiskHealthy && was.Disk != core.DiskSlow:
		s.loop.Info("disk recovered", "was", was.Disk.String())
	}
	if now.Slow && !was.Slow {
		s.loop.Warn("node is much slower than the other nodes", "cause", now.Bottleneck.String(),
			"write_ms", int64(s.Own().Pace.Time/core.Millisecond))
	} else if was.Slow && !now.Slow {
		s.loop.Info("node keeps up with the other nodes again")
	}
	if now.Demoted && !was.Demoted {
		if now.Disk == core.DiskHealthy {
			s.loop.Warn("node demoted; giving up leadership", "cause", now.Bottleneck.String())
		} else {
			s.loop.Warn("node demoted; giving up leadership", "disk", now.Disk.String())
		}
	}
	if !slices.Equal(now.Unreachable, was.Unreachable) {
		if s.CutEpoch++; len(now.Unreachable) > 0 {
			s.loop.Warn("node is partially connected", "unreachable", now.Unreachable)
		}
	}
	for _, n := range now.LargePacketsLost {
		if !slices.Contains(was.LargePacketsLost, n) {
			s.loop.Error("large packets are lost on the path to peer, or a node is overloaded; check the MTU and the load", "node", n)
		}
	}
	if now.Penalty == 0 && was.Penalty > 0 && now.Disk == core.DiskHealthy && !now.Slow {
		s.loop.Info("node's probation period has ended")
	}
	return true
}

// CheckVerdict updates a peer's verdict, and reports whether it has changed.
func (s *Set) CheckVerdict(p *Peer) bool {
	return p.Verdict.update(p.Report(), p.lowOnSpace && p.Reachable())
}

// UpdatePenalties must be called after a verdict has changed. It reports whether that may affect the choice of leaders.
func (s *Set) UpdatePenalties() (review bool) {
	was := s.Penalized
	s.Penalized = s.Verdict.Penalty > 0 ||
		slices.ContainsFunc(s.All, func(p *Peer) bool { return p.Verdict.Penalty > 0 || p.Verdict.LowOnSpace })
	if review = was || s.Penalized; review {
		s.settledAt = s.loop.Now.Mono + settleTime
	}
	return review
}

// UpdateDoubts determines which nodes clients should avoid. A node that is isolated doubts only itself.
func (s *Set) UpdateDoubts(leaseExpired bool) {
	now := s.loop.Now.Mono
	hears := s.Detector.HearsMajority(now, s.meta.Catalog.Voters())
	isolated := !hears || leaseExpired
	changed := isolated != s.Isolated
	for _, p := range s.All {
		doubted, unreliable := hears && s.Detector.Doubted(now, p.Peer), s.unreliable(p)
		changed = changed || doubted != p.doubted || unreliable != p.unreliable
		p.doubted, p.unreliable = doubted, unreliable
	}
	if s.Isolated = isolated; changed {
		s.Publish()
	}
}

func (s *Set) unreliable(p *Peer) bool { return p.Suspected() || s.meta.FencePending(p.ID) }

// PublishMeasurements calls Publish periodically, and more often while a node has trouble.
func (s *Set) PublishMeasurements() {
	interval := 15 * core.Second
	if s.Penalized || health.Troubled(s.Own()) || slices.ContainsFunc(s.All, func(p *Peer) bool { return health.Troubled(p.Report()) }) {
		interval = core.Second / 2
	}
	if s.loop.Now.Mono-s.publishedAt >= interval {
		s.Publish()
	}
}

// presence is whether a node was last published as usable, and since when. The time is 0 if it precedes this node's
// membership.
type presence struct {
	present bool
	since   core.Stamp
}

// Publish adds all nodes to the view.
func (s *Set) Publish() {
	nodes := append([]core.NodeInfo(nil), s.meta.Catalog.Nodes()...)
	for i := range nodes {
		n := &nodes[i]
		n.Self, n.Leads, n.Health = n.Node == s.meta.Self.Node, n.Disk != 0 && n.Disk == s.meta.Leader, *s.Health(n.Node)
		if p := s.byNode[n.Node]; n.Self {
			n.Doubted, n.Cramped, n.ClockOffset = s.Isolated, s.LowOnSpace, s.time.offset
		} else if p != nil {
			n.Doubted, n.Cramped, n.Silent = n.Alive && p.doubted, n.Alive && p.lowOnSpace, s.unreliable(p)
			n.Gone, n.Unanswered, n.ClockOffset = p.Gone(), p.Gone() && p.unanswered, p.clockOffset
		}
		current := presence{present: n.Reachable() && !(n.Self && n.Doubted)}
		if was, known := s.published[n.Node]; known && was.present == current.present {
			current = was
		} else if known && s.meta.Member {
			current.since = s.loop.Now.Wall
		}
		s.published[n.Node], n.Since = current, current.since
	}
	s.publishedAt, s.loop.Out.View.Nodes = s.loop.Now.Mono, nodes
}
