package peers

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/clustertime"
)

// ClockTolerance is the difference between two nodes' cluster times that is not worth correcting, in milliseconds.
const ClockTolerance = 10

// clockState connects the cluster time with the peers.
type clockState struct {
	keeper *clustertime.Keeper
	shown  *core.Clock         // as published
	offset core.Stamp          // of this node, as published
	recent []*clustertime.Peer // reused
}

// StartClock must be called before the first step, with a reading of the machine's clocks.
func (s *Set) StartClock(cfg clustertime.Config, machine core.Now) {
	s.time.keeper = clustertime.New(cfg, machine)
}

// Clock returns the snapshot of the cluster time.
func (s *Set) Clock() *core.Clock { return s.time.keeper.Clock() }

// sendClock sends a heartbeat without a number, which contains only the time. It answers the first heartbeat on a
// connection, so that a starting peer knows the time before it gets a lease and serves clients.
func (s *Set) sendClock(p *Peer) {
	s.Send(s.loop, p.Node, &core.Beat{Sent: s.loop.Now.Mono, Wall: s.loop.Now.Wall, Clock: s.time.keeper.Report()})
}

// ObserveClock records the time in a heartbeat, and reports whether the heartbeat contains nothing else.
func (s *Set) ObserveClock(p *Peer, b *core.Beat) (clockOnly bool) {
	p.clock.Observe(s.loop.Now.Mono, b)
	return b.Seq == 0 && b.Clock.Reported
}

// ObserveAnswer records the round trip of a heartbeat, which distinguishes a delay from a wrong clock.
func (p *Peer) ObserveAnswer(a *core.BeatAnswer) { p.clock.ObserveAnswer(a) }

// UpdateClock reviews and publishes the cluster time, given the step's reading of the machine's clocks. It reports
// whether timers that were derived from timestamps must be set again.
func (s *Set) UpdateClock(machine core.Now) (changed bool) {
	k, before, out := s.time.keeper, s.Clock(), s.loop.Out
	k.Update(machine, s.heardClocks())
	after := k.Clock()
	if after != s.time.shown {
		s.time.shown, out.View.Clock = after, after
		s.loop.SetNow(after.At(machine))
		s.logClock(before, after)
	}
	if saved := k.Save(); saved != nil {
		out.SaveClock = saved
	}
	publish := s.updateOffset(s.meta.Self.Node, &s.time.offset, k.Offset(nil))
	for _, p := range s.All {
		publish = s.updateOffset(p.Node, &p.clockOffset, k.Offset(&p.clock)) || publish
	}
	if publish {
		s.Publish()
	}
	return after.Changes != before.Changes
}

func (s *Set) heardClocks() clustertime.Cluster {
	now, voters := s.loop.Now.Mono, s.meta.Catalog.Voters()
	s.time.recent = s.time.recent[:0]
	for _, p := range s.All {
		if p.clock.Recent(now) {
			s.time.recent = append(s.time.recent, &p.clock)
		}
	}
	heard := 0
	for _, v := range voters {
		if p := s.byNode[v.Node]; v.Node == s.meta.Self.Node || p != nil && p.clock.Recent(now) {
			heard++
		}
	}
	others := slices.ContainsFunc(s.All, func(p *Peer) bool { return !s.meta.Node(p.Node).Removed })
	return clustertime.Cluster{Peers: s.time.recent, Quorum: 2*heard > len(voters), Single: !others}
}

// updateOffset replaces the published offset of a node's clock if that has changed noticeably, and reports whether it has.
func (s *Set) updateOffset(n core.NodeID, published *core.Stamp, offset core.Stamp) bool {
	if max(offset-*published, *published-offset) <= core.ClockTolerance {
		return false
	}
	*published = offset
	if offset != 0 {
		s.loop.Warn("system clock differs from the cluster time; check the node's time synchronization", "node", n, "offset_ms", offset)
	} else if s.Reachable(n) {
		s.loop.Info("system clock agrees with the cluster time again", "node", n)
	}
	return true
}

func (s *Set) logClock(before, after *core.Clock) {
	started := before.Doubt == core.ClockUnknown
	if step := after.Base - before.Base; !started && max(step, -step) > core.ClockTolerance {
		s.loop.Info("cluster time stepped", "step_ms", step)
	}
	const doubted = "cluster time is in doubt; retention by age is postponed"
	switch {
	case after.Doubt == before.Doubt:
	case after.AcceptAt != 0:
		s.loop.Warn(doubted, "reason", after.Doubt.String(), "accepted_in_s", int64((after.AcceptAt-s.loop.Now.Mono)/core.Second))
	case after.Doubt != core.ClockTrusted:
		s.loop.Warn(doubted, "reason", after.Doubt.String())
	case !started:
		s.loop.Info("cluster time is no longer in doubt")
	}
}

// ClockAhead returns what to add to the timestamps of a peer to convert them to this node's time.
func (s *Set) ClockAhead(n core.NodeID) core.Stamp {
	if p := s.byNode[n]; p != nil {
		if d := s.time.keeper.Ahead(&p.clock); d < -ClockTolerance || d > ClockTolerance {
			return d
		}
	}
	return 0
}
