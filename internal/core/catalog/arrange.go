package catalog

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// Arrangement is what the leader of the catalog has planned (plan.go): copies and votes that shall be
// elsewhere. The plan is in the command, so that a later release may plan otherwise.
type Arrangement struct {
	Moves  []Relocation
	Voters []core.NodeID // who shall vote in the catalog; nil: as now
	Even   bool          // nothing is left to be balanced

	// Repairs are the records that have changed. One without a state is deleted. They require core.RepairVersion.
	Repairs []core.Repair

	// Rebalancing, if not nil, replaces the record of what blocks rebalancing. The zero value deletes it.
	Rebalancing *core.RepairObstacle

	// Admissions and Waiting require core.PlannedReplicasVersion. Waiting is like Rebalancing, for requested replicas.
	Admissions []Admission
	Waiting    *core.RepairObstacle
}

func (a *Arrangement) fields(w *wire.Coder) {
	wire.List(w, 1, &a.Moves, (*Relocation).fields)
	nodes(w, 2, &a.Voters)
	w.Flag(3, &a.Even)
	wire.List(w, 4, &a.Repairs, (*core.Repair).Fields)
	wire.Value(w, 5, &a.Rebalancing, (*core.RepairObstacle).Fields)
	wire.List(w, 6, &a.Admissions, (*Admission).fields)
	wire.Value(w, 7, &a.Waiting, (*core.RepairObstacle).Fields)
}

// Relocation puts the copies of one stream on other nodes, the preferred leader first. It counts only
// for the stream as it was at Revision.
type Relocation struct {
	Stream   core.StreamID
	Revision core.Revision
	To       []core.NodeID
	Repair   bool   // it replaces the replica of a node that is down; requires core.RepairVersion
	Cancel   string // if not empty, why it undoes the move in progress; requires core.SafeMovesVersion
}

func (l *Relocation) fields(w *wire.Coder) {
	wire.Uint(w, 1, &l.Stream)
	wire.Int(w, 2, &l.Revision)
	nodes(w, 3, &l.To)
	w.Flag(4, &l.Repair)
	w.Text(5, &l.Cancel)
}

// Arrange carries out a plan. A relocation is refused alone, where its stream has changed; Result.IDs
// names those.
func Arrange(a Arrangement) []byte { return later(kindArrange, a.fields) }

func (c *Catalog) applyArrange(r *reader) Result {
	var a Arrangement
	if !r.fields(a.fields) {
		return r.invalid()
	}
	var res Result
	for i := range a.Moves {
		if !c.relocate(&a.Moves[i]) {
			res.IDs = append(res.IDs, a.Moves[i].Stream)
		}
	}
	for i := range a.Admissions {
		if !c.admit(&a.Admissions[i]) {
			res.IDs = append(res.IDs, a.Admissions[i].Stream)
		}
	}
	if voters := c.streams[core.CatalogStream]; len(a.Voters) > 0 && c.mayMove(voters, a.Voters) {
		c.edit(voters).Policy.Copies = len(a.Voters)
		c.moveTo(voters, a.Voters, a.Voters)
	}
	if a.Even {
		c.uneven, c.returned = false, nil
	}
	c.recordObstacle(core.RebalancingKey, a.Rebalancing)
	c.recordObstacle(core.NewReplicasKey, a.Waiting)
	for i := range a.Repairs {
		c.recordRepair(&a.Repairs[i])
	}
	return res
}

// recordObstacle stores o under a key, or deletes the key if o is empty. It does nothing if o is nil.
func (c *Catalog) recordObstacle(key string, o *core.RepairObstacle) {
	if o == nil {
		return
	}
	change := core.Change{Key: key}
	if o.Reason != "" {
		change.Value = wire.Append(nil, o.Fields)
	}
	c.putDocument(&change)
}

// mayMove says whether a stream's copies can be put on the nodes to.
func (c *Catalog) mayMove(st *stream, to []core.NodeID) bool {
	if len(to) == 0 || st.Changing || len(st.doubt) > 0 || c.checkNodes(st.Name, to).Kind != core.OK {
		return false
	}
	may := c.takes
	if st.ID == core.CatalogStream {
		may = c.mayVote
	}
	return !slices.ContainsFunc(to, func(id core.NodeID) bool { return !may(id) && st.memberOn(id) < 0 })
}

func (c *Catalog) relocate(l *Relocation) bool {
	st := c.streams[l.Stream]
	if st == nil || st.ID == core.CatalogStream || st.Revision != l.Revision {
		return false
	}
	if l.Cancel != "" {
		return c.cancelMove(st)
	}
	if !c.mayMove(st, l.To) || l.Repair && !c.mayRepair(st, l.To) {
		return false
	}
	if c.awaitsAdmission(st) { // the space for the other targets has not been checked
		c.moveTo(st, c.placedAt(st, l.To), l.To)
		return true
	}
	automatic := c.version >= core.SafeMovesVersion && (st.to == nil || st.automatic || st.repairing)
	at := slices.Clone(c.placedAt(st, l.To))
	c.edit(st).At = at
	c.heads(st, l.To)
	st.repairing = l.Repair
	c.placeForMove(st)
	st.automatic = automatic && st.to != nil
	return true
}

// placedAt gives where a stream is said to live once its copies are on the nodes to; nil: anywhere.
func (c *Catalog) placedAt(st *stream, to []core.NodeID) []core.NodeID {
	if slices.ContainsFunc(st.At, func(id core.NodeID) bool { return !slices.Contains(to, id) }) {
		return to[:min(len(st.At), len(to))]
	}
	return st.At
}

// goesWithout says whether a move need not wait for a copy: its node is dead, and without it as many
// copies are in sync as before.
func (c *Catalog) goesWithout(st *stream, m core.Member) bool {
	if c.version < 2 || st.Policy.Raft() || c.standing(m.Disk) {
		return false
	}
	if (st.repairing || c.version >= core.SafeMovesVersion) && !slices.Contains(st.From, m.Node) {
		return false // the replacement has failed, so the replica that it was to replace is still needed
	}
	had, has := 0, 0
	for _, m := range st.Members {
		if m.InSync && c.standing(m.Disk) {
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
