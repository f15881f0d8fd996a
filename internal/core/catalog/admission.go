package catalog

import (
	"cmp"
	"slices"

	"trine/internal/core"
)

// From core.PlannedReplicasVersion, only the planner adds a replica to an existing stream. Other commands record what
// they want: a higher replication factor, or the targets of a move. The planner admits the new replicas if they fit, and
// withdraws them if the space runs out before they are in sync. The request then waits until it fits or is taken back.
//
//	             admit                  in sync
//	requested ──────────▶ copying ───────────────▶ complete
//	    ▲                    │
//	    └──── withdraw ──────┘
//
// A new stream is empty, so it gets its replicas at once.

// admissionsMax is the number of streams that one plan admits or withdraws.
const admissionsMax = 1000

// WantsReplicas reports whether a stream waits for a replica that the planner can admit if there is enough space.
func (c *Catalog) WantsReplicas() bool {
	if !c.plansReplicas() || c.alive < 2 {
		return false
	}
	return slices.ContainsFunc(c.moving.list(), func(id core.StreamID) bool { return c.canBeginMove(c.streams[id]) }) ||
		slices.ContainsFunc(c.short.list(), func(id core.StreamID) bool { return c.canGrow(c.streams[id]) })
}

// ReplicasBlocked returns the recorded lack of space for requested replicas, or the zero value.
func (c *Catalog) ReplicasBlocked() core.RepairObstacle {
	d, _ := c.Document(core.NewReplicasKey)
	return core.DecodeObstacle(d.Value)
}

// hasSource reports whether a new replica could copy the stream now.
func (c *Catalog) hasSource(st *stream) bool {
	if st.Changing || len(st.doubt) > 0 || !st.Policy.Raft() && st.Leader == 0 {
		return false
	}
	return slices.ContainsFunc(st.Members, func(m core.Member) bool { return m.InSync && c.standing(m.Disk) })
}

func (c *Catalog) canBeginMove(st *stream) bool { return c.awaitsAdmission(st) && c.hasSource(st) }

// canGrow reports whether there are nodes for more replicas of a stream that has too few.
func (c *Catalog) canGrow(st *stream) bool {
	candidates := 0
	for _, id := range c.nodeIDs {
		if c.takes(id) && st.memberOn(id) < 0 {
			candidates++
		}
	}
	return st.to == nil && candidates >= c.smallestGrowth(st) && c.hasSource(st)
}

// smallestGrowth returns how many replicas a stream must gain at once.
func (c *Catalog) smallestGrowth(st *stream) int {
	if st.AwaitsThirdVoter(len(c.witnesses) > 0) {
		return 2
	}
	return 1
}

// admitReplicas plans the requested replicas that fit, and counts the others in p.unplaced.
func (p *planner) admitReplicas() {
	if !p.plansReplicas() || p.Usage == nil {
		return
	}
	for _, id := range p.moving.list() {
		if st := p.streams[id]; len(p.admissions) < admissionsMax && p.canBeginMove(st) {
			p.admitMove(st)
		}
	}
	for _, id := range p.short.list() {
		if st := p.streams[id]; len(p.admissions) < admissionsMax && p.canGrow(st) {
			p.admitGrowth(st)
		}
	}
}

// admitMove begins a move if all its targets have enough space. One that is down is checked when it starts to copy.
func (p *planner) admitMove(st *stream) {
	if short, waits := p.moveShortage(st); waits {
		p.blockReplicas(st, short)
		return
	}
	p.reserveSpace(st, st.to)
	p.admissions = append(p.admissions, Admission{Stream: st.ID, Revision: st.Revision})
}

// moveShortage reports whether a requested move must wait for disk space, and how much it lacks if that is known.
func (p *planner) moveShortage(st *stream) (short shortage, waits bool) {
	fits := p.withRoom(st, func(core.NodeID) bool { return true }, &short)
	waits = slices.ContainsFunc(st.to, func(id core.NodeID) bool { return p.nodes[id].alive && !fits(id) })
	return short, waits
}

// admitGrowth adds as many of a stream's missing replicas as fit. It prefers the nodes that its placement lists.
func (p *planner) admitGrowth(st *stream) {
	var short shortage
	eligible := p.withRoom(st, func(id core.NodeID) bool { return p.takes(id) && p.Living(id) }, &short)
	listed := func(id core.NodeID) bool { return slices.Contains(st.At, id) && eligible(id) }
	to := nodesOf(st.Members)
	for len(to) < p.replicas(st.Policy, st.At, to) {
		next := cmp.Or(p.next(st, to, listed), p.next(st, to, eligible))
		if next == 0 {
			p.blockReplicas(st, short)
			break
		}
		to = append(to, next)
	}
	if added := to[len(st.Members):]; len(added) >= p.smallestGrowth(st) {
		p.account(st, to)
		p.admissions = append(p.admissions, Admission{Stream: st.ID, Revision: st.Revision, Add: added})
	}
}

func (p *planner) blockReplicas(st *stream, s shortage) {
	if s.node != 0 {
		s.addTo(&p.unplaced, st.Name)
	}
}

// withdrawReplicas stops the copies to nodes whose disks would otherwise fill up. It must follow cancelMoves.
func (p *planner) withdrawReplicas() {
	for _, id := range p.copying.list() {
		st := p.streams[id]
		size, _ := p.sizeOf(st)
		if len(p.admissions) == admissionsMax || size == 0 || !p.hasLivingLeader(st) || st.Changing || len(st.doubt) > 0 || p.planned(id) {
			continue
		}
		var targets []*nodeSpace
		for _, m := range st.Members {
			if space := p.spaceOn(m.Node); space != nil && st.isCopying(m) {
				targets = append(targets, space)
			}
		}
		if !slices.ContainsFunc(targets, (*nodeSpace).overcommitted) {
			continue
		}
		for _, space := range targets {
			space.canceled += size
		}
		p.admissions = append(p.admissions, Admission{Stream: id, Revision: st.Revision, Withdraw: true})
	}
}

// waitingRecord returns the new value of core.NewReplicasKey, or nil if it is up to date or was not examined.
func (p *planner) waitingRecord() *core.RepairObstacle {
	old, now := p.ReplicasBlocked(), p.unplaced
	unreported := func(id core.NodeID) bool { return p.Living(id) && p.Usage[id] == nil }
	if len(p.admissions) == admissionsMax || now.Replicas == 0 && slices.ContainsFunc(p.nodeIDs, unreported) && p.WantsReplicas() {
		return nil
	}
	if keepFigure(&now, &old); now == old {
		return nil
	}
	return &now
}
