package sim

import (
	"bytes"
	"io"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
	"trine/internal/core/stream"
)

// spacious is so many nodes that two may be lost for good while the rest agrees on.
const spacious = 5

// RunAlone plays a seed in which groups lose their majority for good in a cluster that runs on, and one copy
// goes on alone. Sometimes the others come back with what they had.
func RunAlone(seed uint64, trace io.Writer) *Report {
	return runWith(spacious, seed, trace, "", func(r *runner) {
		if !r.begin() {
			return
		}
		r.open("log", core.Majority(3), false, 1, 2, 3)
		r.open("queue", core.Majority(3), true, 1, 2, 3)
		for range r.w.rng.IntN(3) {
			r.killed(r.w.Nodes[r.w.rng.IntN(spacious)])
			r.w.Run(r.w.between(0, core.Second))
		}
		if r.loseGroups(r.w.Nodes[r.w.rng.IntN(3)]) {
			r.end()
		}
	})
}

// loseGroups ends the two other nodes of the groups that a node is in, and has its copies go on alone.
func (r *runner) loseGroups(left *Node) bool {
	w := r.w
	w.ended = func(*Node) {}
	for _, n := range w.Nodes {
		if !n.up {
			r.start(n)
		}
	}
	if !w.Until(10*core.Second, r.allMembers) {
		r.fail(Stuck, "no cluster formed")
		return false
	}
	w.Run(w.between(0, core.Second))
	var lost []*Node
	for _, id := range r.subjects[0].at {
		if n := w.Nodes[id-1]; n != left {
			lost = append(lost, n)
			n.PowerCut()
			w.Run(w.between(0, 200*core.Millisecond)) // the last two are a majority yet
		}
	}
	w.fired("majority of a group lost")
	away := func() bool {
		for _, n := range lost {
			if left.info(n.ID).Alive {
				return false
			}
		}
		return true
	}
	if !w.Until(10*core.Second, away) {
		r.fail(Stuck, "who died is not held dead")
		return false
	}
	w.sums = nil // the groups' ends may become others
	for _, s := range r.subjects {
		w.unsure[s.name] = true
		if !r.goesAlone(left, s) {
			return false
		}
	}
	w.Run(w.between(0, 2*core.Second))
	for _, n := range lost {
		if w.chance(50) {
			n.replace()
			n.lost = true
		}
	}
	return true
}

// goesAlone has a node's copy of a stream go on without its group, as an operator does: again where it fails.
func (r *runner) goesAlone(n *Node, s *subject) bool {
	w := r.w
	has, err := core.Remains{}, error(nil)
	n.Ask(&request.Remains{Name: s.name, Done: func(x core.Remains, e error) { has, err = x, e }})
	if !w.Until(10*core.Second, func() bool { return err != nil || has.Votes > 0 }) || err != nil {
		r.fail(Stuck, "%s: node %d does not say what it has: %v", s.name, n.ID, err)
		return false
	}
	s.forgive(&has, n.values(s))
	for try := 0; ; try++ {
		answered := false
		n.Ask(&request.Operate{Args: &core.Operation{Elect: &core.Elect{Stream: s.name, Node: n.ID, Force: true}},
			Done: func(e error) { answered, err = true, e }})
		if try == 0 && w.chance(50) { // it dies at some point of that
			w.Run(w.between(0, 300*core.Millisecond))
			n.PowerCut()
			w.Run(w.between(0, core.Second))
			r.start(n)
		}
		led := func() bool {
			v := n.Streams[s.name]
			return v != nil && v.Leader == n.ID && v.Gen > 1 && v.Policy == s.policy && !v.Changing
		}
		if w.Until(10*core.Second, led) {
			return true
		}
		if try == 3 {
			r.fail(Stuck, "%s: node %d does not go on: answered %v, %v", s.name, n.ID, answered, err)
			return false
		}
	}
}

// values gives what a node's disk has of a stream, confirmed or not.
func (n *Node) values(s *subject) map[string]bool {
	here := map[string]bool{}
	for next := core.Index(1); ; {
		es, err := n.j.Load(core.Load{Stream: s.id, ByIndex: true, Index: next, BytesMax: 1 << 20})
		if err != nil || len(es) == 0 {
			return here
		}
		for i := range es {
			if next = es[i].Index + 1; es[i].Kind == core.EntryBatch {
				_ = record.Each(es[i].Data, 1<<24, func(_ core.Offset, x *core.Record) bool {
					here[string(x.Value)] = true
					return true
				})
			}
		}
	}
}

// forgive takes out of what clients know what only others had, behind the offset up to which the copy that goes
// on is complete.
func (s *subject) forgive(has *core.Remains, here map[string]bool) {
	s.short = true
	for v := range s.acked {
		if o, known := s.offsets[v]; !here[v] && (!known || o >= has.Held) {
			delete(s.acked, v)
			delete(s.served, v)
			s.lost++
		}
	}
	s.settled, s.gone, s.lent = map[string]bool{}, map[string]bool{}, map[string]int{}
}

// losesItsGroup: one copy of three is left, on a node that does not lead the catalog.
func (r *runner) losesItsGroup() bool {
	var at []core.NodeID
	for _, n := range r.w.Nodes {
		if !r.w.Nodes[0].info(n.ID).Leads && len(at) < 3 {
			at = append(at, n.ID)
		}
	}
	return r.open("log", core.Majority(3), false, at...) != nil && r.loseGroups(r.w.Nodes[at[0]-1])
}

// shorten has a copy that goes on alone say that its log ends before what is confirmed.
func (p *Plant) shorten(from *Node, m *core.Propose) core.Body {
	id, seq, command, ok := stream.Open(m.Command)
	if !ok || !bytes.HasPrefix(command, catalog.Changed(catalog.KindChange{})[:2]) {
		return m
	}
	for _, d := range from.sh.Digests() {
		if v := from.Streams[d.Name]; v != nil && v.Changing && v.Policy.Raft() {
			p.Times++
			k := catalog.KindChange{Stream: d.Stream, Gen: v.Gen, Seal: d.Done - 5, Floor: 1 << 12,
				Members: []core.Member{{Node: from.ID, Disk: from.self.Disk, InSync: true}}}
			return &core.Propose{Command: stream.Enclose(id, seq, catalog.Changed(k))}
		}
	}
	return m
}
