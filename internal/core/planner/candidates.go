package planner

import (
	"slices"

	"trine/internal/core"
)

// Balancing compares every replica with every node, on the metadata leader's loop. This file indexes
// the streams once per plan, so that most comparisons are one test of bits.

// zoneSet has a bit for each of the first 64 zones. It only speeds up searches, so the others need none.
type zoneSet uint64

// zoneOf returns the set with the zone of a node.
func (p *planner) zoneOf(id core.NodeID) zoneSet {
	if p.zoneBits == nil {
		p.zoneBits = map[core.NodeID]zoneSet{}
		var zones []string
		for _, n := range p.nodeIDs {
			if !slices.Contains(zones, p.nodes[n].Rack) {
				zones = append(zones, p.nodes[n].Rack)
			}
			p.zoneBits[n] = 1 << slices.Index(zones, p.nodes[n].Rack)
		}
	}
	return p.zoneBits[id]
}

// closedZones returns zones to which a stream's replica on a node cannot move: if it is the only one
// in its zone, all others that have one.
func (p *planner) closedZones(st *core.Stream, from core.NodeID) zoneSet {
	var own, others zoneSet
	for _, m := range st.Members {
		if m.Node == from {
			own = p.zoneOf(m.Node)
		} else {
			others |= p.zoneOf(m.Node)
		}
	}
	if own == 0 || own&others != 0 {
		return 0
	}
	return others
}

// hosted is a stream of which a node could give up a replica or the preferred leadership.
type hosted struct {
	*core.Stream
	topic  core.Spread
	closed zoneSet // where it cannot go
}

// selector returns the streams that a balancing step considers for a node.
type selector func(core.NodeID) []hosted

// streamsOn is the selector for replicas.
func (p *planner) streamsOn(id core.NodeID) []hosted {
	all, known := p.hosted[id]
	if !known {
		ids := p.StreamsOn(p.nodes[id].Disk)
		all = make([]hosted, len(ids))
		for i, s := range ids {
			st := p.Stream(s)
			all[i] = hosted{st, p.spreadOf(st), p.closedZones(st, id)}
		}
		p.hosted[id] = all
	}
	return all
}

// streamsPreferring is the selector for preferred leaderships.
func (p *planner) streamsPreferring(id core.NodeID) []hosted {
	led := make([]hosted, 0, p.PreferredLeaderships(id))
	for _, h := range p.streamsOn(id) {
		if h.Members[0].Node == id {
			led = append(led, hosted{Stream: h.Stream, topic: h.topic})
		}
	}
	return led
}
