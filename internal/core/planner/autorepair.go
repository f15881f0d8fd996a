package planner

import (
	"bytes"
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// Automatic repair treats a node that has been down for the repair delay like a drained one, with stricter rules:
// it never lowers the replication factor or the spread over zones, and it leaves explicit placements alone.
// Nothing marks the node itself, so its return ends the repair. cancel.go ends the moves in progress.

// scheduleTolerance is how far a recorded Repair.BeginsAt may be off before it is corrected.
const scheduleTolerance = 2000 // ms

// repairNodes plans the replacement of replicas on nodes that are down, and returns the records that have changed.
func (p *planner) repairNodes() (changed []core.Repair) {
	for _, d := range p.Documents(core.RepairPrefix) {
		if r := core.DecodeRepair(d.Value); r.Node != 0 && !p.needsRepair(r.Node) {
			changed = append(changed, core.Repair{Node: r.Node})
		}
	}
	for _, id := range p.nodeIDs {
		if !p.needsRepair(id) {
			continue
		}
		old := p.Repair(id)
		if p.RecentlyReviewed && p.isWaiting(&old) {
			continue
		}
		r := p.repairNode(id, old.Started)
		if off := r.BeginsAt - old.BeginsAt; max(off, -off) <= scheduleTolerance {
			r.BeginsAt = old.BeginsAt
		}
		for i := range min(len(r.Obstacles), len(old.Obstacles)) {
			keepFigure(&r.Obstacles[i], &old.Obstacles[i])
		}
		if (r.State != "" || old.State != "") && !bytes.Equal(wire.Append(nil, r.Fields), wire.Append(nil, old.Fields)) {
			changed = append(changed, r)
		}
	}
	return changed
}

// isWaiting reports whether a recorded repair has nothing to do now, as far as is known without examining the replicas.
func (p *planner) isWaiting(r *core.Repair) bool {
	delay := p.RepairDelay()
	if delay == 0 || r.Node == 0 || r.Failure != p.nodes[r.Node].Revision {
		return false
	}
	wait := delay - p.DownFor(r.Node)
	off := p.Now + core.Stamp(wait/core.Millisecond) - r.BeginsAt
	return r.State == core.RepairBlocked || r.State == core.RepairPending && wait > 0 && max(off, -off) <= scheduleTolerance
}

// needsRepair reports whether a node is down, and the operator has not taken over by draining it.
func (p *planner) needsRepair(id core.NodeID) bool {
	n := p.nodes[id]
	return n != nil && p.IsDown(id) && !n.Draining
}

// repairNode plans the next moves off a node, and returns the new record. That has no state if there is nothing to record.
func (p *planner) repairNode(id core.NodeID, started bool) core.Repair {
	r := core.Repair{Node: id, Failure: p.nodes[id].Revision, Started: started}
	delay := p.RepairDelay()
	if delay == 0 {
		if started { // the record must last until the node returns
			r.State = core.RepairOff
		}
		return r
	}
	wait, wider := delay-p.DownFor(id), p.widerOutage(id)
	replaceable, moving, replicas := 0, 0, []core.StreamID(nil)
	if x := p.Census; x != nil && x.repair.Node == id && x.repair.Failure == r.Failure && len(p.moves) == 0 {
		r.Replicas, r.Obstacles, moving = x.repair.Replicas, x.repair.Obstacles, x.moving
	} else {
		replicas = p.ReplicasOn(id)
	}
	if wait <= 0 && wider == "" && len(replicas) > 0 {
		p.reserveInProgress()
	}
	for _, s := range replicas {
		st := p.Stream(s)
		to := p.examine(st, &r, wider, &moving)
		if to == nil {
			continue
		}
		if replaceable++; wait <= 0 && !p.exhausted() {
			p.move(st, to)
			p.moves[len(p.moves)-1].Repair, r.Started = true, true
		} else {
			p.reserveSpace(st, to)
		}
	}
	switch {
	case replaceable > 0 && wait > 0:
		r.State, r.BeginsAt = core.RepairPending, p.Now+core.Stamp(wait/core.Millisecond)
	case replaceable > 0 || moving > 0 && r.Started && wider == "":
		r.State = core.RepairRunning
	case len(r.Obstacles) > 0:
		r.State = core.RepairBlocked
	case moving > 0 && r.Started:
		r.State = core.RepairRunning
	case r.Started:
		r.State = core.RepairCompleted
	}
	return r
}

// examine counts a replica of the node that r repairs. It returns the stream's new nodes if it can be replaced.
func (p *planner) examine(st *core.Stream, r *core.Repair, wider core.RepairReason, moving *int) []core.NodeID {
	r.Replicas++
	if p.planned(st.ID) {
		*moving++
		return nil
	}
	if st.To != nil && !slices.Contains(st.To, r.Node) {
		if short, waits := p.moveShortage(st); waits && short.node != 0 { // a requested move replaces the replica, but cannot begin
			addObstacle(r, core.RepairNoSpace, st.Name, short)
		} else {
			*moving++
		}
		return nil
	}
	to, reason, short := []core.NodeID(nil), wider, shortage{}
	if reason == "" {
		to, reason = p.replacement(st, r.Node, &short)
	}
	if reason != "" {
		addObstacle(r, reason, st.Name, short)
	}
	return to
}

func addObstacle(r *core.Repair, reason core.RepairReason, stream string, short shortage) {
	i := slices.IndexFunc(r.Obstacles, func(o core.RepairObstacle) bool { return o.Reason == reason })
	if i < 0 {
		i, r.Obstacles = len(r.Obstacles), append(r.Obstacles, core.RepairObstacle{Reason: reason, Example: stream})
	}
	if reason == core.RepairNoSpace {
		short.addTo(&r.Obstacles[i], stream)
	} else {
		r.Obstacles[i].Replicas++
	}
}

// widerOutage returns a reason if the failure of a node may be a network fault, which copying data would not help.
func (p *planner) widerOutage(id core.NodeID) core.RepairReason {
	zoneRuns := slices.ContainsFunc(p.nodeIDs, func(other core.NodeID) bool {
		n := p.nodes[other]
		return n.Alive && n.Rack == p.nodes[id].Rack && !n.Witness
	})
	switch sole, _ := p.SoleFailure(); {
	case !zoneRuns && p.zones > 1:
		return core.RepairZoneDown
	case sole != id:
		return core.RepairSeveralDown
	}
	return ""
}

// replacement returns the nodes of a stream's replicas after the one on node id has been replaced, or the reason
// why it must stay. With core.RepairNoSpace, it sets short.
func (p *planner) replacement(st *core.Stream, id core.NodeID, short *shortage) ([]core.NodeID, core.RepairReason) {
	leader := p.Leader(st.ID)
	switch {
	case len(st.Members) == 1:
		return nil, core.RepairOnlyReplica
	case st.Changing:
		return nil, core.RepairModeChange
	case leader == 0 || leader == id || !p.Living(leader) || st.ComparingLogs || !p.CanServe(st.ID, st.Members, p.Living):
		return nil, core.RepairNoLeader // the node may have the only copy of acknowledged messages
	}
	at := st.To
	if at == nil {
		at = core.NodesOf(st.Members)
	}
	eligible := func(n core.NodeID) bool { return p.usable(n) && p.Stores(n) && !(p.penalties && p.Cut(leader, n)) }
	if !slices.ContainsFunc(p.nodeIDs, func(n core.NodeID) bool { return !slices.Contains(at, n) && eligible(n) }) {
		return nil, core.RepairNoTarget
	}
	if p.pinned(st, id) { // after the reasons that would also prevent a manual move
		return nil, core.RepairPinned
	}
	place := func(eligible func(core.NodeID) bool) []core.NodeID {
		to, why := p.leave(st, id, eligible)
		if why != "" || p.crowding(to) > p.crowding(at) || p.CountZones(to) < p.CountZones(at) {
			return nil
		}
		return to
	}
	ideal := place(eligible)
	if ideal == nil {
		return nil, core.RepairZoneSpread
	}
	switch to := place(p.withRoom(st, eligible, short)); {
	case to != nil && len(to) == len(ideal):
		return to, ""
	case short.node == 0: // a node has not reported its usage
		return nil, core.RepairNoTarget
	}
	return nil, core.RepairNoSpace
}

// pinned reports whether a stream's replica on a node was placed there on purpose.
func (p *planner) pinned(st *core.Stream, id core.NodeID) bool {
	return p.HasExplicitPlacement(st.ID) && slices.Contains(st.At, id) &&
		(st.Manual || p.Replaceable == nil || !p.Replaceable(st, id))
}

// crowding counts the pairs of nodes in at that share a zone.
func (p *planner) crowding(at []core.NodeID) (n int) {
	for i, id := range at {
		n += p.InZone(at[:i], id)
	}
	return n
}
