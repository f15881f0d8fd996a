package core

// CountZones returns the number of zones among the members for which counts reports true. A zone is
// a value of NodeInfo.Rack, so all nodes without a rack form one zone. A witness stores no
// messages, so callers do not count it toward Policy.MinZones.
func CountZones(members []Member, zoneOf func(NodeID) string, counts func(Member) bool) int {
	zones := 0
	for i, m := range members {
		first := counts(m)
		for _, earlier := range members[:i] {
			first = first && !(counts(earlier) && zoneOf(earlier.Node) == zoneOf(m.Node))
		}
		if first {
			zones++
		}
	}
	return zones
}

// Layout describes how a cluster's members are distributed over zones, whether they are up or down.
// The zero value is a cluster without nodes.
type Layout struct {
	zones     []zoneSize // of the nodes that store messages
	witnesses []string   // their zones
}

type zoneSize struct {
	name  string
	nodes int
}

// LayoutOf returns the layout of nodes. It skips those that were removed or have never started.
func LayoutOf(nodes []NodeInfo) Layout {
	var l Layout
	for i := range nodes {
		if n := &nodes[i]; !n.Removed && (n.Alive || n.Incarnation != 0) {
			l.Add(n.Rack, n.Witness)
		}
	}
	return l
}

// HasWitness reports whether the cluster has a witness.
func (l Layout) HasWitness() bool { return len(l.witnesses) > 0 }

// Add counts one node.
func (l *Layout) Add(zone string, witness bool) {
	switch i := l.index(zone); {
	case witness:
		l.witnesses = append(l.witnesses, zone)
	case i < 0:
		l.zones = append(l.zones, zoneSize{zone, 1})
	default:
		l.zones[i].nodes++
	}
}

func (l Layout) index(zone string) int {
	for i := range l.zones {
		if l.zones[i].name == zone {
			return i
		}
	}
	return -1
}

// Zones returns the number of zones that can store messages.
func (l Layout) Zones() int { return len(l.zones) }

// Replicas returns how many replicas a stream with policy p gets if they span so many zones. That is
// p.Copies, except in two sites with a witness at a third. There, an odd Raft group would have its
// majority in one site, so it gets one more replica, and with it the witness's vote. A further zone
// counts only if the stream has a replica there, because its nodes may be down or full.
func (l Layout) Replicas(p Policy, spanned int) int {
	if !p.Raft() || p.Copies != 3 && p.Copies != 5 || spanned > 2 {
		return p.Copies
	}
	even := p.Copies + 1
	for _, witness := range l.witnesses {
		sites := 0
		for _, zone := range l.zones {
			if zone.name != witness && zone.nodes >= even/2 {
				sites++
			}
		}
		if sites >= 2 {
			return even
		}
	}
	return p.Copies
}

// CheckMinZones returns an error if a cluster with this layout can never acknowledge a write in minZones zones.
func (l Layout) CheckMinZones(minZones int) *Error {
	if minZones <= max(1, l.Zones()) {
		return nil
	}
	return Fail("set minimum zones", Invalid, "a minimum of %d zones is required, but the nodes that store messages span only %d; "+
		"start the nodes with --rack, or lower the minimum", minZones, l.Zones())
}
