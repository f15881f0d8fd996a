package catalog

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// This file has the state and the commands of automatic repair. Package planner has its decisions.

// repairDelay is the command that sets the repair delay.
type repairDelay struct{ ms int64 }

func (d *repairDelay) fields(w *wire.Coder) { wire.Int(w, 1, &d.ms) }

// SetRepairDelay returns the command that sets the repair delay. A delay of 0 turns automatic repair off.
func SetRepairDelay(ms int64) []byte { return later(kindRepairDelay, (&repairDelay{ms}).fields) }

func (c *Catalog) applyRepairDelay(in *reader) Result {
	var d repairDelay
	if !in.fields(d.fields) {
		return in.invalid()
	}
	if err := core.CheckRepairDelay(d.ms); err != nil {
		return refused(err.Kind, "", "%s", err.Detail)
	}
	c.setRepairDelay(core.Time(d.ms) * core.Millisecond)
	return Result{}
}

func (c *Catalog) setRepairDelay(d core.Time) {
	c.putDocument(&core.Change{Key: core.RepairDelayKey, Value: core.EncodeRepairDelay(d)})
}

// RepairDelay returns how long a node must be down before its replicas are replaced, or 0 if automatic repair is off.
func (c *Catalog) RepairDelay() core.Time {
	d, _ := c.Document(core.RepairDelayKey)
	return core.DecodeRepairDelay(d.Value)
}

// Repair returns the recorded repair of a node, or the zero Repair if there is none.
func (c *Catalog) Repair(id core.NodeID) core.Repair {
	d, _ := c.Document(core.RepairKey(id))
	return core.DecodeRepair(d.Value)
}

// recordRepair stores a repair, or deletes the record if r has no state. A node that returns after it has lost
// replicas gets its share back from the balancer.
func (mv moves) recordRepair(r *core.Repair) {
	change := core.Change{Key: core.RepairKey(r.Node)}
	if r.State != "" {
		change.Value = wire.Append(nil, r.Fields)
	} else if mv.Repair(r.Node).Started {
		mv.uneven = true
	}
	mv.putDocument(&change)
}

// noteReturn is called when a node registers. If a repair has moved replicas off it, it alone needs new ones, unless
// the cluster was to be balanced anyway.
func (mb membership) noteReturn(id core.NodeID) {
	if mb.has(ruleSafeMoves) && mb.Repair(id).Started && (!mb.uneven || mb.returned != nil) && !slices.Contains(mb.returned, id) {
		mb.returned = append(mb.returned, id)
	}
}

// isDown reports whether a node has failed while it was in service. A drained node without replicas is expected
// to be switched off.
func (c *Catalog) isDown(n *node) bool {
	return !n.alive && !n.removed && n.Incarnation != 0 && !(n.draining && c.on[n.Disk].size() == 0)
}

// SoleFailure returns the node that is down and the revision of its failure, if it is the only one. Otherwise it
// returns zeros. The repair delay elapses only for this node.
func (c *Catalog) SoleFailure() (id core.NodeID, failure core.Revision) {
	for _, other := range c.nodeIDs {
		if n := c.nodes[other]; c.isDown(n) {
			if id != 0 {
				return 0, 0
			}
			id, failure = other, n.revision
		}
	}
	return id, failure
}

// mayRepair reports whether a planned repair is still wanted when it is applied: automatic repair is on, and it
// moves a replica off the only node that is down.
func (mv moves) mayRepair(st *stream, to []core.NodeID) bool {
	id, _ := mv.SoleFailure()
	return mv.RepairDelay() != 0 && st.MemberOn(id) >= 0 && !slices.Contains(to, id)
}

// notePlacement records whether an explicit list of nodes merely reorders replicas that the cluster has placed, as
// a rebalancing of leaders does. Call it before the list takes effect.
func (mv moves) notePlacement(st *stream, at []core.NodeID) {
	same := len(at) == len(st.Members) && !slices.ContainsFunc(at, func(id core.NodeID) bool { return st.MemberOn(id) < 0 })
	st.reordered = mv.has(ruleAutomaticRepair) && same && !st.hasExplicitPlacement()
}

// hasExplicitPlacement reports whether Stream.At determines the nodes of the replicas. A single node in it is only the
// preferred leader.
func (st *stream) hasExplicitPlacement() bool { return (st.Manual || len(st.At) > 1) && !st.reordered }

// streamFlag writes or reads the IDs of the streams in which a flag is set.
func (cp checkpoint) streamFlag(w *wire.Coder, n wire.Number, streams []*stream, flag func(*stream) *bool) {
	var ids []core.StreamID
	for _, st := range streams {
		if *flag(st) {
			ids = append(ids, st.ID)
		}
	}
	if wire.Uints(w, n, &ids); !w.Reading() {
		return
	}
	for _, id := range ids {
		if cp.streams[id] == nil {
			w.Fail(fmt.Errorf("field %d refers to unknown stream %d", n, id))
			return
		}
		*flag(cp.streams[id]) = true
	}
}
