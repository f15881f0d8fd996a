package shard

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
)

// Who leads the catalog has copies and votes go where they shall be, a few at a time
// (core/catalog/plan.go). A node that is drained hands over what it leads by itself:
//
//	drained ──▶ its leaders look for heirs, drainFew a beat ──▶ copies leave, movesMost at a time

const (
	drainFew  = 4 // leaderships that a drained node gives up in one beat
	movesMost = 8 // streams whose copies move at a time

	planEvery = 200 * core.Millisecond // while there is something to do
	planIdle  = 2 * core.Second
	evenAfter = 10 * core.Second // nodes came or left: others may be about to
	absentFor = 15 * core.Second // a dead node's vote goes to another then
)

// SaysMoved is what the log says of a stream whose copies move without an operator's word.
const SaysMoved = "reassigning replicas"

// arranging is the part of who leads the catalog.
type arranging struct {
	asked  bool      // a plan is being carried out
	at     core.Time // when the next is made
	nodes  core.Time // when nodes came or left last
	absent map[core.NodeID]core.Time
	moving map[core.StreamID]core.Time // when each move in progress was first seen

	reviewed core.Time // when pending and blocked repairs were last examined
}

// tendMembers has copies and votes follow the nodes that there are.
func (s *Shard) tendMembers() {
	s.tendDrained()
	s.measureOutages()
	a := &s.arranging
	if !s.agreed.leads || !s.member || !s.leased() {
		*a = arranging{at: s.now.Mono + planIdle, nodes: s.now.Mono}
		return
	}
	if a.asked || s.now.Mono < a.at {
		return
	}
	a.asked = true
	s.withUsage(func(usage clusterUsage) {
		if a.asked = false; s.agreed.leads && s.member && s.leased() {
			s.arrange(usage)
		}
	})
}

// arrange makes a plan, and proposes it.
func (s *Shard) arrange(usage clusterUsage) {
	a := &s.arranging
	a.at = s.now.Mono + planIdle
	moving := map[core.StreamID]core.Time{}
	for _, id := range s.machine.Moving() {
		moving[id] = cmp.Or(a.moving[id], s.now.Mono)
	}
	a.moving = moving
	with := s.planning(usage)
	with.RecentlyReviewed = s.repairsRecentlyReviewed()
	plan, any := s.machine.Plan(with)
	if !any {
		return
	}
	a.asked = true
	for i := range plan.Repairs {
		s.logRepair(&plan.Repairs[i])
	}
	for _, m := range plan.Moves {
		if name := s.machine.Stream(m.Stream).Name; m.Cancel != "" {
			s.note(4, "canceling reassignment", "stream", name, "reason", m.Cancel)
		} else {
			s.note(0, SaysMoved, "stream", name, "to", m.To)
		}
	}
	if plan.Voters != nil {
		s.note(0, "changing metadata voters", "to", plan.Voters)
	}
	s.propose(catalog.Arrange(plan), func(core.Index, []byte, error) {
		a.asked, a.at = false, s.now.Mono+planEvery
	})
}

// planning gives what this node knows beside the catalog.
func (s *Shard) planning(usage clusterUsage) catalog.Planning {
	a := &s.arranging
	if a.absent == nil {
		a.absent = map[core.NodeID]core.Time{}
	}
	for _, n := range s.machine.Nodes() {
		if n.Alive {
			delete(a.absent, n.Node)
		} else {
			a.absent[n.Node] = cmp.Or(a.absent[n.Node], s.now.Mono)
		}
	}
	return catalog.Planning{
		Living: s.living,
		Stores: s.canFlush,
		Roomy:  func(n core.NodeID) bool { return s.hasSpace(n) && !s.detector.Of(n).Demoted },
		Absent: func(n core.NodeID) bool { return a.absent[n] != 0 && s.now.Mono-a.absent[n] > absentFor },
		Leader: s.leaderOf,
		Most:   movesMost,
		Even:   s.now.Mono-a.nodes > s.opt.EvenAfter,

		Now:         s.now.Wall,
		DownFor:     s.downFor,
		Replaceable: s.replaceable,

		Usage:     usage.nodes,
		UsageAt:   usage.revision,
		MovingFor: func(id core.StreamID) core.Time { return s.now.Mono - cmp.Or(a.moving[id], s.now.Mono) },

		Penalized: func(n core.NodeID) bool { return s.living(n) && s.penaltyOf(n) > 0 },
		Cut: func(a, b core.NodeID) bool {
			return slices.Contains(s.detector.Of(a).Unreachable, b) || slices.Contains(s.detector.Of(b).Unreachable, a)
		},
	}
}

// leaderOf gives the node that leads a stream, as it is known here; 0: none.
func (s *Shard) leaderOf(id core.StreamID) core.NodeID {
	if v := s.views[id]; v != nil {
		return v.Leader
	}
	return 0
}

// isDraining says whether everything is to leave a node.
func (s *Shard) isDraining(id core.NodeID) bool {
	for _, n := range s.machine.Nodes() {
		if n.Node == id {
			return n.Draining
		}
	}
	return false
}

// tendDrained has a few of the streams that this node leads find another leader.
func (s *Shard) tendDrained() {
	if !s.member || !s.isDraining(s.cfg.Self.Node) {
		return
	}
	few := 0
	for _, c := range s.list {
		if !c.leads || c.def == nil || c.listedHeir && c.yieldAt <= s.now.Mono+yieldRetry {
			continue
		}
		if heir, _ := s.heir(c); heir == 0 {
			continue
		}
		s.lookHeir(c, true)
		if few++; few == drainFew {
			return
		}
	}
}

// heirOfDrained gives the copy that shall lead a group instead of this one, whose node is drained.
func (s *Shard) heirOfDrained(c *copyOf) core.DiskID {
	for _, m := range c.def.Members {
		if m.Disk != s.cfg.Self.Disk && m.InSync && s.canFlush(m.Node) && s.stands(m.Disk) && !s.isDraining(m.Node) &&
			!c.def.IsPartial(m.Disk) {
			return m.Disk
		}
	}
	return 0
}

// reportLeaving answers a request for what is left on a node.
func (s *Shard) reportLeaving(id core.NodeID, done func(core.Leaving, error)) {
	s.withUsage(func(usage clusterUsage) {
		l := s.leavingOf(id, usage)
		s.answer(func() { done(l, nil) })
	})
}

// leavingOf says what is left on a node that is drained. Counts is of the groups of which this node
// has a copy: all nodes' together tell whether a group still waits for a vote that is to go.
func (s *Shard) leavingOf(id core.NodeID, usage clusterUsage) core.Leaving {
	if !usage.complete { // a late answer is no reason to report a replica as stuck
		usage = clusterUsage{}
	}
	l := s.machine.Leaving(id, s.planning(usage))
	if s.isDraining(id) && s.supportsForLong(id) {
		l.Counts++ // The removal would have to wait for that support to end.
	}
	disks := s.machine.DisksOf(id)
	for _, c := range s.list {
		if !c.raft {
			continue
		}
		for _, d := range disks {
			wanted := false
			for _, m := range s.votersOf(c) {
				wanted = wanted || m.Disk == d
			}
			if !wanted && c.rep.Votes(d) {
				l.Counts++
				break
			}
		}
	}
	return l
}
