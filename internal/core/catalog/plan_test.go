package catalog

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/planner"
)

// planning has every node that is registered answer, and groups led by their first member.
func planning(c *Catalog) planner.Input {
	alive := func(id core.NodeID) bool { return c.nodes[id].alive }
	return planner.Input{Living: alive, Stores: alive,
		Roomy:  func(core.NodeID) bool { return true },
		Absent: func(id core.NodeID) bool { return false },
		Leader: func(s core.StreamID) core.NodeID {
			if st := c.streams[s]; !st.Policy.Raft() {
				return st.Leader
			}
			return c.streams[s].Members[0].Node
		},
		Penalized: func(core.NodeID) bool { return false },
		Cut:       func(_, _ core.NodeID) bool { return false },
		Most:      4, Even: true}
}

// removeNow removes a node with the run that it has.
func removeNow(c *Catalog, id core.NodeID, force bool) []byte {
	r := core.Removal{Node: id, Force: force}
	if n := c.nodes[id]; n != nil {
		r.Run = n.Peer
	}
	return Remove(r)
}

// plan makes one plan and carries it out, or with "all" plans until nothing is left, with copies that
// are in sync at once.
func (s *story) plan(a args) string {
	var b strings.Builder
	for range 1000 {
		plan, any := planner.Plan(s.c.View(), planning(s.c))
		if !any {
			break
		}
		out := s.apply(Arrange(plan))
		if !a.has("all") {
			return out
		}
		b.WriteString(fmt.Sprintln("moved", len(plan.Moves), "voters", plan.Voters, "even", plan.Even))
		s.settle(a.t)
	}
	if a.has("all") {
		b.WriteString(s.c.Describe())
	}
	return b.String()
}

// settle has every copy on a living node in sync, and leaders hand over to their heirs.
func (s *story) settle(t *testing.T) {
	for range 10 {
		before := s.c.Applied()
		for _, id := range s.c.ids.list() {
			for _, m := range s.c.Stream(id).Members {
				if !m.InSync && s.c.standing(m.Disk) {
					st := s.c.Stream(id)
					s.apply(InSync([]InSyncChange{{Stream: id, Gen: st.Gen, Epoch: max(st.Epoch, s.c.streams[id].seen),
						Disk: m.Disk, Add: true}}))
				}
			}
			if heir, _ := s.c.Heir(id); heir != 0 {
				st := s.c.Stream(id)
				s.apply(Yield([]Yielding{{Stream: id, Gen: st.Gen, Epoch: st.Epoch, To: heir}}))
			}
		}
		if !slices.ContainsFunc(s.c.snapshots(s.c.ids.list()), func(st *core.Stream) bool { return st.Revision > core.Revision(before) }) {
			return
		}
	}
	t.Errorf("it does not settle:\n%s", s.c.Describe())
}

// TestPlansEnd: whatever nodes come and go, plans become none, nodes are alike then, and what is
// placed by name stays.
func TestPlansEnd(t *testing.T) {
	for seed := range 36 {
		s := story{c: New(1, []core.Member{{Node: 1, Disk: 16, InSync: true}})}
		do := func(command []byte) {
			t.Helper()
			if out := s.apply(command); !strings.HasPrefix(out, "ok") {
				t.Fatalf("seed %d: %s", seed, out)
			}
		}
		run := 0
		join := func(n int) {
			run++
			do(Register(core.Peer{Node: core.NodeID(n), Disk: core.DiskID(n*16 + run - 1), Incarnation: core.Incarnation(run)},
				Registration{Rack: []string{"", "a", "b"}[seed%3*n%3]}))
		}
		do(Raise(core.Raise{To: 2}))
		for n := 1; n <= 1+seed%3; n++ {
			join(n)
		}
		for i := range 20 {
			p := []core.Policy{core.Mirror(1+i%3, core.FlushEach), core.Majority(3), core.Single(core.FlushEach)}[i%3]
			d := core.Definition{Name: fmt.Sprint("s", i), Policy: p}
			if i%5 == 0 {
				d.At = []core.NodeID{1}
			}
			do(Put(core.Peer{}, []core.Change{{Define: &d}}))
		}
		plan := func(steps int) {
			t.Helper()
			for range steps {
				s.settle(t)
				a, any := planner.Plan(s.c.View(), planning(s.c))
				if !any {
					return
				}
				do(Arrange(a))
			}
			t.Fatalf("seed %d: plans do not end:\n%s", seed, s.c.Describe())
		}
		plan(100)
		for n := 4; n <= 4+seed%4; n++ {
			join(n)
			plan(200)
		}
		for _, id := range s.c.ids.list()[1:] {
			if st := s.c.Stream(id); len(st.At) > 0 && st.Members[0].Node != 1 {
				t.Errorf("seed %d: %s was placed on node 1", seed, s.c.DescribeStream(id))
			}
		}
		leaves := s.c.nodeIDs[seed%len(s.c.nodeIDs)]
		do(Drain(core.Draining{Node: leaves, Fewer: true}))
		plan(200)
		if l := planner.Leaving(s.c.View(), leaves, planning(s.c)); l.Copies > 0 || l.Votes {
			t.Errorf("seed %d: %+v is left:\n%s", seed, l, s.c.Describe())
		}
		voters := 0
		for _, m := range s.c.Voters() {
			if m.InSync && s.c.standing(m.Disk) {
				voters++
			}
		}
		members := slices.DeleteFunc(slices.Clone(s.c.nodeIDs), func(id core.NodeID) bool { return s.c.nodes[id].draining })
		want := min(5, (len(members)-1)|1) // the largest odd number
		if len(members) == 5 && s.c.countZones(members) == 3 && slices.ContainsFunc(members, func(id core.NodeID) bool {
			return s.c.inZone(members, id) == 3
		}) {
			want = 3 // one zone would have three votes of five
		}
		if voters != want {
			t.Errorf("seed %d: %d vote of %d members:\n%s", seed, voters, len(members), s.c.Describe())
		}
		do(removeNow(s.c, leaves, false))
	}
}
