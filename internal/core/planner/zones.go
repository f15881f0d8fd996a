package planner

import (
	"slices"

	"trine/internal/core"
)

// repairZones plans moves for the streams whose replicas could be spread better over zones.
func (p *planner) repairZones() {
	for _, id := range p.StreamIDs() {
		if p.exhausted() {
			return
		}
		st := p.Stream(id)
		if id == core.CatalogStream || st.To != nil {
			continue
		}
		at := core.NodesOf(st.Members)
		if slices.Equal(p.spreadOut(st, p.Takes), at) ||
			slices.ContainsFunc(st.Members, func(m core.Member) bool { return !p.Running(m.Disk) }) {
			continue // the return or removal of a node starts the next review
		}
		p.waits = true // until it is repaired: a node may be busy or full right now
		var short shortage
		if to := p.spreadOut(st, p.withRoom(st, p.usable, &short)); slices.Equal(to, at) {
			p.blockRebalancing(st, short)
		} else if p.settled(st) && p.avoidsPenalties(st, to) {
			p.move(st, to)
		}
	}
}

// spreadOut returns the nodes on which a stream's replicas are spread as evenly over zones as the
// eligible nodes allow. It changes as few as it can, and neither the preferred leader nor Stream.At.
func (p *planner) spreadOut(st *core.Stream, eligible func(core.NodeID) bool) []core.NodeID {
	at := core.NodesOf(st.Members)

	// A Raft group gains a replica in two sites, and loses it only for one in a third zone.
	if len(at) == st.Policy.Copies+1 && st.Policy.Raft() {
		if i := p.mostCrowdedMovable(st, at); i >= 0 {
			fewer := p.relieveZones(st, slices.Delete(slices.Clone(at), i, i+1), eligible)
			if len(fewer) == p.ReplicaCount(st.Policy, st.At, fewer) {
				return fewer
			}
		}
	}
	at = p.relieveZones(st, at, eligible)
	if len(at) != st.Policy.Copies {
		return at
	}
	if want := p.ReplicaCount(st.Policy, st.At, at); len(at) < want {
		if next := p.next(st, at, eligible); next != 0 && p.InZone(at, next) < want/2 {
			at = append(at, next)
		}
	}
	return at
}

// mostCrowdedMovable is mostCrowded for the replicas that a repair may move.
func (p *planner) mostCrowdedMovable(st *core.Stream, at []core.NodeID) int {
	return p.MostCrowded(at, func(i int) bool { return i > 0 && !slices.Contains(st.At, at[i]) })
}

// relieveZones replaces nodes of at with eligible ones in zones that have at least two replicas fewer.
func (p *planner) relieveZones(st *core.Stream, at []core.NodeID, eligible func(core.NodeID) bool) []core.NodeID {
	for p.zones > 1 {
		i := p.mostCrowdedMovable(st, at)
		if i < 0 {
			break
		}
		crowd := p.InZone(at, at[i])
		if crowd == 1 || crowd == 2 && p.CountZones(at) == p.zones {
			break // no zone has two fewer
		}
		next := p.next(st, at, eligible)
		if next == 0 || p.InZone(at, next)+1 >= crowd {
			break
		}
		at[i] = next
	}
	return at
}
