package catalog

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// zoned reports whether commands apply the rules of core.ZonesVersion. Plans need no such check,
// because their result is part of the command.
func (c *Catalog) zoned() bool { return c.version >= core.ZonesVersion }

// Zone returns the zone of a node, which is its rack.
func (c *Catalog) Zone(id core.NodeID) string {
	if n := c.nodes[id]; n != nil {
		return n.rack
	}
	return ""
}

// layout is not cached, because a command may place streams while it changes nodes.
func (c *Catalog) layout() (l core.Layout) {
	for _, id := range c.nodeIDs {
		if n := c.nodes[id]; n.Incarnation != 0 && !n.removed {
			l.Add(n.rack, c.IsWitness(n.Disk))
		}
	}
	return l
}

// inZone counts the nodes of at that are in the zone of node id.
func (c *Catalog) inZone(at []core.NodeID, id core.NodeID) (n int) {
	for _, other := range at {
		if c.nodes[other].rack == c.nodes[id].rack {
			n++
		}
	}
	return n
}

// countZones returns the number of zones among the nodes at.
func (c *Catalog) countZones(at []core.NodeID) (n int) {
	for i, id := range at {
		if c.inZone(at[:i], id) == 0 {
			n++
		}
	}
	return n
}

// SetsMinZones reports whether one of the changes has a policy with a minimum number of zones.
func SetsMinZones(cs []core.Change) bool {
	return slices.ContainsFunc(cs, func(ch core.Change) bool {
		return ch.Define != nil && ch.Define.Policy.MinZones != 0 ||
			ch.Alter != nil && ch.Alter.Policy != nil && ch.Alter.Policy.MinZones != 0
	})
}

// checkPolicy rejects an invalid policy. With needZones, it also rejects a minimum number of zones
// that the cluster does not have.
func (c *Catalog) checkPolicy(name string, p core.Policy, needZones bool) Result {
	if err, invalid := p.Check().(*core.Error); invalid {
		return refused(core.Invalid, name, "%s", err.Detail)
	}
	if p.MinZones == 0 || c.zoned() && !needZones {
		return Result{}
	}
	if err := c.layout().CheckMinZones(p.MinZones, c.version); err != nil {
		return refused(core.Invalid, name, "%s", err.Detail)
	}
	return Result{}
}

// checkZones rejects a placement whose replicas cannot reach the policy's minimum number of zones.
// The first replicas are on the nodes at, and the others can be anywhere.
func (c *Catalog) checkZones(name string, p core.Policy, at []core.NodeID, replicas int) Result {
	if p.MinZones == 0 || slices.ContainsFunc(at, func(id core.NodeID) bool { return c.nodes[id] == nil }) {
		return Result{}
	}
	if zones := c.countZones(at); zones+max(0, replicas-len(at)) < p.MinZones {
		return refused(core.Invalid, name, "a minimum of %d zones is required, but nodes %s are in %d; "+
			"choose nodes in more zones, or lower the minimum", p.MinZones, list(at), zones)
	}
	return Result{}
}

// checkAlteration checks the policy and the zones that a stream with the policy was has after ch.
// A restore, which renames its streams, may keep a minimum that the cluster does not meet yet.
func (c *Catalog) checkAlteration(ch *core.Change, was core.Policy) Result {
	p, at, replicas := was, ch.Alter.At, len(ch.Alter.At)
	if ch.Alter.Policy != nil {
		p, replicas = *ch.Alter.Policy, ch.Alter.Policy.Copies
		raised := p.MinZones > was.MinZones && ch.To == ""
		if res := c.checkPolicy(ch.Stream, p, raised); res.Kind != core.OK {
			return res
		}
		if st, ok := c.names.get(ch.Stream); ok && raised && at == nil {
			at = st.At
		}
	}
	if at == nil || ch.To != "" {
		return Result{}
	}
	return c.checkZones(ch.Stream, p, at, replicas)
}

// manualPlacements writes or reads which streams have core.Stream.Manual set.
func (c *Catalog) manualPlacements(w *wire.Coder, n wire.Number) {
	var ids []core.StreamID
	if !w.Reading() {
		for _, id := range c.ids.list() {
			if c.streams[id].Manual {
				ids = append(ids, id)
			}
		}
	}
	if wire.Uints(w, n, &ids); !w.Reading() {
		return
	}
	for _, id := range ids {
		if c.streams[id] == nil {
			w.Fail(fmt.Errorf("unknown stream %d is marked as placed manually", id))
			return
		}
		c.streams[id].Manual = true
	}
}
