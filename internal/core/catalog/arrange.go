package catalog

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

func arrangementFields(a *core.Arrangement, w *wire.Coder) {
	wire.List(w, 1, &a.Moves, relocationFields)
	nodes(w, 2, &a.Voters)
	w.Flag(3, &a.Even)
	wire.List(w, 4, &a.Repairs, (*core.Repair).Fields)
	wire.Value(w, 5, &a.Rebalancing, (*core.RepairObstacle).Fields)
	wire.List(w, 6, &a.Admissions, admissionFields)
	wire.Value(w, 7, &a.Waiting, (*core.RepairObstacle).Fields)
}

func relocationFields(l *core.Relocation, w *wire.Coder) {
	wire.Uint(w, 1, &l.Stream)
	wire.Int(w, 2, &l.Revision)
	nodes(w, 3, &l.To)
	w.Flag(4, &l.Repair)
	w.Text(5, &l.Cancel)
}

// Arrange carries out a plan. A relocation is refused alone, where its stream has changed; Result.IDs
// names those.
func Arrange(a core.Arrangement) []byte {
	return later(kindArrange, func(w *wire.Coder) { arrangementFields(&a, w) })
}

func (mv moves) applyArrange(r *reader) Result {
	var a core.Arrangement
	if !r.fields(func(w *wire.Coder) { arrangementFields(&a, w) }) {
		return r.invalid()
	}
	var res Result
	for i := range a.Moves {
		if !mv.relocate(&a.Moves[i]) {
			res.IDs = append(res.IDs, a.Moves[i].Stream)
		}
	}
	for i := range a.Admissions {
		if !mv.admit(&a.Admissions[i]) {
			res.IDs = append(res.IDs, a.Admissions[i].Stream)
		}
	}
	if voters := mv.streams[core.CatalogStream]; len(a.Voters) > 0 && mv.mayMove(voters, a.Voters) {
		mv.edit(voters).Policy.Copies = len(a.Voters)
		mv.moveTo(voters, a.Voters, a.Voters)
	}
	if a.Even {
		mv.uneven, mv.returned = false, nil
	}
	mv.recordObstacle(core.RebalancingKey, a.Rebalancing)
	mv.recordObstacle(core.NewReplicasKey, a.Waiting)
	for i := range a.Repairs {
		mv.recordRepair(&a.Repairs[i])
	}
	return res
}

// recordObstacle stores o under a key, or deletes the key if o is empty. It does nothing if o is nil.
func (mv moves) recordObstacle(key string, o *core.RepairObstacle) {
	if o == nil {
		return
	}
	change := core.Change{Key: key}
	if o.Reason != "" {
		change.Value = wire.Append(nil, o.Fields)
	}
	mv.putDocument(&change)
}

// mayMove says whether a stream's copies can be put on the nodes to.
func (mv moves) mayMove(st *stream, to []core.NodeID) bool {
	if len(to) == 0 || st.Changing || len(st.doubt) > 0 || mv.checkNodes(st.Name, to).Kind != core.OK {
		return false
	}
	may := mv.takes
	if st.ID == core.CatalogStream {
		may = mv.mayVote
	}
	return !slices.ContainsFunc(to, func(id core.NodeID) bool { return !may(id) && st.MemberOn(id) < 0 })
}

func (mv moves) relocate(l *core.Relocation) bool {
	st := mv.streams[l.Stream]
	if st == nil || st.ID == core.CatalogStream || st.Revision != l.Revision {
		return false
	}
	if l.Cancel != "" {
		return mv.cancelMove(st)
	}
	if !mv.mayMove(st, l.To) || l.Repair && !mv.mayRepair(st, l.To) {
		return false
	}
	if mv.awaitsAdmission(st) { // the space for the other targets has not been checked
		mv.moveTo(st, mv.placedAt(st, l.To), l.To)
		return true
	}
	automatic := mv.has(ruleSafeMoves) && (st.to == nil || st.automatic || st.repairing)
	at := slices.Clone(mv.placedAt(st, l.To))
	mv.edit(st).At = at
	mv.heads(st, l.To)
	st.repairing = l.Repair
	mv.placeForMove(st)
	st.automatic = automatic && st.to != nil
	return true
}

// placedAt gives where a stream is said to live once its copies are on the nodes to; nil: anywhere.
func (mv moves) placedAt(st *stream, to []core.NodeID) []core.NodeID {
	if slices.ContainsFunc(st.At, func(id core.NodeID) bool { return !slices.Contains(to, id) }) {
		return to[:min(len(st.At), len(to))]
	}
	return st.At
}

// goesWithout says whether a move need not wait for a copy: its node is dead, and without it as many
// copies are in sync as before.
func (mv moves) goesWithout(st *stream, m core.Member) bool {
	if !mv.has(ruleMembership) || st.Policy.Raft() || mv.standing(m.Disk) {
		return false
	}
	if (st.repairing || mv.has(ruleSafeMoves)) && !slices.Contains(st.From, m.Node) {
		return false // the replacement has failed, so the replica that it was to replace is still needed
	}
	had, has := 0, 0
	for _, m := range st.Members {
		if m.InSync && mv.standing(m.Disk) {
			if slices.Contains(st.From, m.Node) {
				had++
			}
			if slices.Contains(st.to, m.Node) {
				has++
			}
		}
	}
	return has > 0 && has >= min(had, len(st.to)-1)
}

// cancelable reports whether a move was planned, and can be undone without a loss of redundancy.
func (mv moves) cancelable(st *stream) bool {
	if st.to == nil || !st.automatic && !st.repairing || st.Changing || len(st.doubt) > 0 ||
		mv.checkNodes(st.Name, st.From).Kind != core.OK {
		return false
	}
	return mv.sourcesInSync(st) ||
		!slices.ContainsFunc(st.Members, func(m core.Member) bool { return m.InSync && !slices.Contains(st.From, m.Node) })
}

// sourcesInSync reports whether all replicas that a stream had before its move are running and in sync.
func (mv moves) sourcesInSync(st *stream) bool {
	return !slices.ContainsFunc(st.From, func(id core.NodeID) bool {
		i := st.MemberOn(id)
		return i < 0 || !st.Members[i].InSync || !mv.standing(st.Members[i].Disk)
	})
}

// cancelMove moves a stream back. That drops the new replicas at once, unless they are in sync.
func (mv moves) cancelMove(st *stream) bool {
	if !mv.has(ruleSafeMoves) || !mv.cancelable(st) {
		return false
	}
	from := st.From
	if mv.moveTo(st, mv.placedAt(st, from), from); st.to != nil && len(st.Members) == len(from) {
		mv.heads(st, nil) // the preferred leader may be down
	}
	return true
}
