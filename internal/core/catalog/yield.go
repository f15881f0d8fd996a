package catalog

import (
	"slices"

	"trine/internal/core"
)

// A leadership that works is never taken away: the catalog says who shall have it, and
// the leader hands it over once that copy has everything.
//
//	Move, a node's return ──▶ Heir names a copy ──▶ the leader takes nothing more, until
//	the copy has all that it has ──▶ Yield: that copy leads, in a new epoch

// Heir gives the copy to which the leader of a leader-follower stream shall hand over: the
// first member, or, while a move leads the leader's own copy away, the first of those
// that stay, or, while its node is drained, the first that may; 0: it shall go on. now: a move or an
// operator waits for it.
func (c *Catalog) Heir(id core.StreamID) (heir core.DiskID, now bool) {
	st := c.streams[id]
	if st == nil || st.Policy.Raft() || st.Leader == 0 || st.Changing || len(st.doubt) > 0 {
		return 0, false
	}
	keep, moves := st.Members, st.to != nil && !c.awaitsAdmission(st)
	if moves {
		keep = keep[:min(len(keep), len(st.to))]
	}
	drained := c.nodes[st.Leader].draining
	stays := !drained && slices.ContainsFunc(keep, func(m core.Member) bool { return m.Disk == st.lead })
	for i, m := range keep {
		if m.Disk == st.lead && !drained || i > 0 && stays {
			break
		}
		if m.Disk != st.lead && c.elections().mayTake(st, m.Disk) && !st.IsPartial(m.Disk) {
			return m.Disk, moves || drained
		}
	}
	return 0, false
}

// mayTake says whether a leader may hand over to a copy.
func (el elections) mayTake(st *stream, d core.DiskID) bool {
	return st.inSync(d) && el.standing(d) && el.takes(el.disks[d])
}

func (el elections) applyYield(r *reader) Result {
	ys := make([]Yielding, r.Count(5))
	for i := range ys {
		ys[i] = Yielding{Stream: core.StreamID(r.Uint()), Gen: core.Generation(r.uint32()),
			Epoch: core.Epoch(r.int32()), To: core.DiskID(r.Uint()), Out: r.bool()}
	}
	if r.bad() {
		return r.invalid()
	}
	var res Result
	for i := range ys {
		if !el.yield(&ys[i]) {
			res.IDs = append(res.IDs, ys[i].Stream)
		}
	}
	return res
}

// yield carries out one item: false where the stream has moved on.
func (el elections) yield(y *Yielding) bool {
	st := el.streams[y.Stream]
	if st == nil || st.Gen != y.Gen || st.Policy.Raft() || st.Leader == 0 || st.Epoch != y.Epoch ||
		st.lead == y.To || !el.mayTake(st, y.To) || st.Epoch == epochMax {
		return false
	}
	was := st.lead
	st.loss.asyncLeader = 0 // the leader keeps running, and reports what it has to discard
	el.enthrone(st, y.To)
	if y.Out {
		el.leaveInSync(st, st.member(was))
	}
	el.moves().arrived(st)
	return true
}
