package planner

import (
	"cmp"
	"slices"

	"trine/internal/core"
)

// Only the planner adds a replica to an existing stream. Other commands record what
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
func WantsReplicas(v View) bool {
	alive := 0
	for _, n := range v.Nodes() {
		if n.Alive {
			alive++
		}
	}
	return alive >= 2 && (slices.ContainsFunc(v.Moving(), func(id core.StreamID) bool { return canBeginMove(v, v.Stream(id)) }) ||
		slices.ContainsFunc(v.Underreplicated(), func(id core.StreamID) bool { return canGrow(v, v.Stream(id)) }))
}

// ReplicasBlocked returns the recorded lack of space for requested replicas, or the zero value.
func ReplicasBlocked(v View) core.RepairObstacle {
	d, _ := v.Document(core.NewReplicasKey)
	return core.DecodeObstacle(d.Value)
}

func canBeginMove(v View, st *core.Stream) bool {
	return v.AwaitsAdmission(st.ID) && v.HasSource(st.ID)
}

// canGrow reports whether there are nodes for more replicas of a stream that has too few.
func canGrow(v View, st *core.Stream) bool {
	candidates := 0
	for nodes, i := v.Nodes(), 0; i < len(nodes); i++ {
		if id := nodes[i].Node; v.Takes(id) && st.MemberOn(id) < 0 {
			candidates++
		}
	}
	return st.To == nil && candidates >= smallestGrowth(v, st) && v.HasSource(st.ID)
}

// smallestGrowth returns how many replicas a stream must gain at once.
func smallestGrowth(v View, st *core.Stream) int {
	if st.AwaitsThirdVoter(v.HasWitness()) {
		return 2
	}
	return 1
}

// admitReplicas plans the requested replicas that fit, and counts the others in p.unplaced.
func (p *planner) admitReplicas() {
	if p.Usage == nil {
		return
	}
	for _, id := range p.Moving() {
		if st := p.Stream(id); len(p.admissions) < admissionsMax && canBeginMove(p.View, st) {
			p.admitMove(st)
		}
	}
	for _, id := range p.Underreplicated() {
		if st := p.Stream(id); len(p.admissions) < admissionsMax && canGrow(p.View, st) {
			p.admitGrowth(st)
		}
	}
}

// admitMove begins a move if all its targets have enough space. One that is down is checked when it starts to copy.
func (p *planner) admitMove(st *core.Stream) {
	if short, waits := p.moveShortage(st); waits {
		p.blockReplicas(st, short)
		return
	}
	p.reserveSpace(st, st.To)
	p.admissions = append(p.admissions, core.Admission{Stream: st.ID, Revision: st.Revision})
}

// moveShortage reports whether a requested move must wait for disk space, and how much it lacks if that is known.
func (p *planner) moveShortage(st *core.Stream) (short shortage, waits bool) {
	fits := p.withRoom(st, func(core.NodeID) bool { return true }, &short)
	waits = slices.ContainsFunc(st.To, func(id core.NodeID) bool { return p.nodes[id].Alive && !fits(id) })
	return short, waits
}

// admitGrowth adds as many of a stream's missing replicas as fit. It prefers the nodes that its placement lists.
func (p *planner) admitGrowth(st *core.Stream) {
	var short shortage
	eligible := p.withRoom(st, func(id core.NodeID) bool { return p.Takes(id) && p.Living(id) }, &short)
	listed := func(id core.NodeID) bool { return slices.Contains(st.At, id) && eligible(id) }
	to := core.NodesOf(st.Members)
	for len(to) < p.ReplicaCount(st.Policy, st.At, to) {
		next := cmp.Or(p.next(st, to, listed), p.next(st, to, eligible))
		if next == 0 {
			p.blockReplicas(st, short)
			break
		}
		to = append(to, next)
	}
	if added := to[len(st.Members):]; len(added) >= smallestGrowth(p.View, st) {
		p.account(st, to)
		p.admissions = append(p.admissions, core.Admission{Stream: st.ID, Revision: st.Revision, Add: added})
	}
}

func (p *planner) blockReplicas(st *core.Stream, s shortage) {
	if s.node != 0 {
		s.addTo(&p.unplaced, st.Name)
	}
}

// withdrawReplicas stops the copies to nodes whose disks would otherwise fill up. It must follow cancelMoves.
func (p *planner) withdrawReplicas() {
	for _, id := range p.Copying() {
		st := p.Stream(id)
		size, _ := p.sizeOf(st)
		if len(p.admissions) == admissionsMax || size == 0 || !p.hasLivingLeader(st) || st.Changing || st.ComparingLogs || p.planned(id) {
			continue
		}
		var targets []*nodeSpace
		for _, m := range st.Members {
			if space := p.spaceOn(m.Node); space != nil && p.IsCopying(id, m) {
				targets = append(targets, space)
			}
		}
		if !slices.ContainsFunc(targets, (*nodeSpace).overcommitted) {
			continue
		}
		for _, space := range targets {
			space.canceled += size
		}
		p.admissions = append(p.admissions, core.Admission{Stream: id, Revision: st.Revision, Withdraw: true})
	}
}

// waitingRecord returns the new value of core.NewReplicasKey, or nil if it is up to date or was not examined.
func (p *planner) waitingRecord() *core.RepairObstacle {
	old, now := ReplicasBlocked(p.View), p.unplaced
	unreported := func(id core.NodeID) bool { return p.Living(id) && p.Usage[id] == nil }
	if len(p.admissions) == admissionsMax || now.Replicas == 0 && slices.ContainsFunc(p.nodeIDs, unreported) && WantsReplicas(p.View) {
		return nil
	}
	if keepFigure(&now, &old); now == old {
		return nil
	}
	return &now
}
