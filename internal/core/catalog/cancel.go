package catalog

import (
	"slices"

	"trine/internal/core"
)

// The planner cancels its own moves if they cannot finish or have become unnecessary, so that the new replicas free
// their space. The moves of operators and front ends would only be requested again, so they wait instead (admission.go).

// moveStallMax is how long a move may go without progress.
const moveStallMax = 2 * core.Minute

// The reasons for canceling a move. They appear in the log.
const (
	cancelNoSpace    = "the target has too little disk space"
	cancelTargetDown = "the target is down"
	cancelStalled    = "the move makes no progress"
	cancelReturned   = "the failed node has returned"
)

// Moving returns the streams whose replicas are being moved. The caller must not modify the result.
func (c *Catalog) Moving() []core.StreamID { return c.moving.list() }

func (p *planner) cancelMoves() {
	if p.version < core.SafeMovesVersion {
		return
	}
	for _, id := range p.moving.list() {
		st := p.streams[id]
		if !p.cancelable(st) || !p.hasLivingLeader(st) {
			continue
		}
		for _, m := range st.Members {
			if reason := p.cancelReason(st, m); reason != "" {
				p.moves = append(p.moves, Relocation{Stream: id, Revision: st.Revision, To: st.From, Cancel: reason})
				if s := p.spaceOn(m.Node); s != nil {
					size, _ := p.sizeOf(st)
					s.canceled += size
				}
				break
			}
		}
	}
}

// hasLivingLeader reports whether a stream's new replicas can be dropped. Otherwise, one of them may be the best one left.
func (p *planner) hasLivingLeader(st *stream) bool {
	leader := p.Leader(st.ID)
	return leader != 0 && p.Living(leader)
}

// cancelable reports whether a move was planned, and can be undone without a loss of redundancy.
func (c *Catalog) cancelable(st *stream) bool {
	if st.to == nil || !st.automatic && !st.repairing || st.Changing || len(st.doubt) > 0 ||
		c.checkNodes(st.Name, st.From).Kind != core.OK {
		return false
	}
	return c.sourcesInSync(st) ||
		!slices.ContainsFunc(st.Members, func(m core.Member) bool { return m.InSync && !slices.Contains(st.From, m.Node) })
}

// sourcesInSync reports whether all replicas that a stream had before its move are running and in sync.
func (c *Catalog) sourcesInSync(st *stream) bool {
	return !slices.ContainsFunc(st.From, func(id core.NodeID) bool {
		i := st.memberOn(id)
		return i < 0 || !st.Members[i].InSync || !c.standing(st.Members[i].Disk)
	})
}

// cancelReason returns why a move must not wait for a replica any longer, or "".
func (p *planner) cancelReason(st *stream, m core.Member) string {
	if slices.Contains(st.From, m.Node) || m.InSync && !st.IsPartial(m.Disk) {
		return ""
	}
	usage, space := p.Usage[m.Node], p.spaceOn(m.Node)
	switch {
	case st.repairing && p.sourcesInSync(st):
		return cancelReturned
	case p.Absent(m.Node):
		return cancelTargetDown
	case space != nil && space.overcommitted():
		return cancelNoSpace
	case usage != nil && usage.Idle > moveStallMax && p.MovingFor(st.ID) > moveStallMax:
		return cancelStalled // the transfers to a node take turns, so any of them counts as progress
	}
	return ""
}

// cancelMove moves a stream back. That drops the new replicas at once, unless they are in sync.
func (c *Catalog) cancelMove(st *stream) bool {
	if c.version < core.SafeMovesVersion || !c.cancelable(st) {
		return false
	}
	from := st.From
	if c.moveTo(st, c.placedAt(st, from), from); st.to != nil && len(st.Members) == len(from) {
		c.heads(st, nil) // the preferred leader may be down
	}
	return true
}
