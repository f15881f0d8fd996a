package catalog

import (
	"slices"

	"trine/internal/core"
)

// repairZones plans moves for the streams whose replicas could be spread better over zones.
func (p *planner) repairZones() {
	for _, id := range p.ids.list() {
		if len(p.moves) >= p.Most {
			return
		}
		st := p.streams[id]
		if id == core.CatalogStream || st.to != nil {
			continue
		}
		at := nodesOf(st.Members)
		if slices.Equal(p.spreadOut(st, p.takes), at) ||
			slices.ContainsFunc(st.Members, func(m core.Member) bool { return !p.standing(m.Disk) }) {
			continue // the return or removal of a node starts the next review
		}
		p.waits = true // until it is repaired: a node may be busy or full right now
		if to := p.spreadOut(st, p.usable); !slices.Equal(to, at) && p.settled(st) {
			p.move(st, to)
		}
	}
}

// spreadOut returns the nodes on which a stream's replicas are spread as evenly over zones as the
// eligible nodes allow. It changes as few as it can, and neither the preferred leader nor Stream.At.
func (p *planner) spreadOut(st *stream, eligible func(core.NodeID) bool) []core.NodeID {
	at := nodesOf(st.Members)
	movable := func(i int) bool { return i > 0 && !slices.Contains(st.At, at[i]) }

	// A Raft group gains a replica when the cluster becomes two sites, and loses it with a third.
	switch want := p.replicas(st.Policy, st.At); {
	case len(at) == st.Policy.Copies && len(at) < want:
		if next := p.next(st, at, eligible); next != 0 && p.inZone(at, next) < want/2 {
			at = append(at, next)
		}
	case len(at) == want+1 && st.Policy.Raft() && p.zoned():
		if i := p.mostCrowded(at, movable); i >= 0 {
			at = slices.Delete(at, i, i+1)
		}
	}

	for p.zones > 1 {
		i := p.mostCrowded(at, movable)
		if i < 0 || p.inZone(at, at[i]) == 1 {
			break
		}
		next := p.next(st, at, eligible)
		if next == 0 || p.inZone(at, next)+1 >= p.inZone(at, at[i]) {
			break
		}
		at[i] = next
	}
	return at
}
