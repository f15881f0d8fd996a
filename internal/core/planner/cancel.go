package planner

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

func (p *planner) cancelMoves() {
	for _, id := range p.Moving() {
		st := p.Stream(id)
		if !p.Cancelable(id) || !p.hasLivingLeader(st) {
			continue
		}
		for _, m := range st.Members {
			if reason := p.cancelReason(st, m); reason != "" {
				p.moves = append(p.moves, core.Relocation{Stream: id, Revision: st.Revision, To: st.From, Cancel: reason})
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
func (p *planner) hasLivingLeader(st *core.Stream) bool {
	leader := p.Leader(st.ID)
	return leader != 0 && p.Living(leader)
}

// cancelReason returns why a move must not wait for a replica any longer, or "".
func (p *planner) cancelReason(st *core.Stream, m core.Member) string {
	if slices.Contains(st.From, m.Node) || m.InSync && !st.IsPartial(m.Disk) {
		return ""
	}
	usage, space := p.Usage[m.Node], p.spaceOn(m.Node)
	switch {
	case p.RepairIsObsolete(st.ID):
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
