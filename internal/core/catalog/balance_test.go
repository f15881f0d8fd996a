package catalog

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/planner"
	"trine/internal/core/wire"
)

// placed is a stream in the model of balancing.
type placed struct {
	topic  int // 0: none
	elects bool
	pinned int // how many of the first nodes were specified
	at     []core.NodeID
}

// imbalance returns the sums of squares that balancing lowers, in the order of their precedence: the replicas of each
// stream by zone, replicas by topic and node, replicas by node, the same for preferred leaders, and successors by leader.
func imbalance(zones string, streams []placed) []int {
	sums := make([]int, 6)
	var counts [6][10][10]int
	add := func(sum, group int, id core.NodeID) {
		n := &counts[sum][group][id]
		sums[sum], *n = sums[sum]+2**n+1, *n+1
	}
	for _, s := range streams {
		counts[0][0] = [10]int{}
		for i, id := range s.at {
			add(0, 0, core.NodeID(zones[id-1]-'a'))
			for sum := 1; sum == 1 || sum == 3 && i == 0; sum += 2 {
				if add(sum+1, 0, id); s.topic > 0 {
					add(sum, s.topic, id)
				}
			}
		}
		if len(s.at) > 1 && s.elects {
			add(5, int(s.at[0]), s.at[1])
		}
	}
	return sums
}

// improvement returns a step that balancing has missed, or "".
func improvement(zones string, streams []placed) string {
	now := imbalance(zones, streams)
	for k := range streams {
		s := &streams[k]
		was := s.at
		for i := range was {
			for id := core.NodeID(1); int(id) <= len(zones); id++ {
				s.at = slices.Clone(was)
				s.at[i] = id
				sums, j := 3, slices.Index(was, id) // a replica moves only for the first three sums
				if j >= 0 {
					s.at[j], sums = was[i], 5
					if i == 1 && j > 1 {
						sums = 6
					}
				}
				better := slices.Compare(imbalance(zones, streams)[:sums], now[:sums]) < 0
				if better && i >= s.pinned && (j < 0 || j > i) {
					return fmt.Sprintf("stream %d from %v to %v", k, was, s.at)
				}
			}
		}
		s.at = was
	}
	return ""
}

// placeRandomly defines streams on random nodes, of which few are pinned there.
func placeRandomly(z *zonedCluster, random *rand.Rand) (streams []placed, index map[core.StreamID]int) {
	index = map[core.StreamID]int{}
	copies := 1 + random.IntN(3)
	for i := range 8 + random.IntN(24) {
		s := placed{topic: random.IntN(3), pinned: random.IntN(9) / 8}
		for _, n := range random.Perm(len(z.zones) - random.IntN(2))[:copies] {
			s.at = append(s.at, core.NodeID(n+1))
		}
		policy := []core.Policy{core.Majority(copies), core.Mirror(copies, core.FlushEach), core.Pair(copies, 1, core.FlushEach)}[random.IntN(11)/5]
		name := fmt.Sprint([]string{"q", "a/", "b/"}[s.topic], i)
		z.define(name, policy, s.at...)
		st := z.c.ByName(name)
		st.At, s.elects = st.At[:s.pinned], policy.Election != core.ElectNone
		streams, index[st.ID] = append(streams, s), i
	}
	return streams, index
}

func TestEveryBalancingStepLowersTheImbalanceUntilNoneCan(t *testing.T) {
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 0))
		zones := []string{"aaaa", "aaaaaa", "aabb", "aabbcc", "aaabc"}[seed%5]
		z := newZonedCluster(t, core.ClusterVersion, zones)
		streams, index := placeRandomly(z, random)
		with := planning(z.c)
		z.c.uneven, with.Most = true, []int{2, 3, 50}[seed%3]
		for z.c.uneven {
			plan, any := planner.Plan(z.c.View(), with)
			if !any || len(plan.Moves) > with.Most {
				t.Fatalf("seed %d: %d moves with a limit of %d", seed, len(plan.Moves), with.Most)
			}
			// A step is one move, or two that exchange followers. sums has the imbalance after each move.
			sums, valid := [][]int{imbalance(zones, streams)}, []bool{true}
			for i, m := range plan.Moves {
				s := &streams[index[m.Stream]]
				if !slices.Equal(m.To[:s.pinned], s.at[:s.pinned]) {
					t.Fatalf("seed %d: %+v moves to %v", seed, s, m.To)
				}
				s.at = m.To
				sums = append(sums, imbalance(zones, streams))
				valid = append(valid, valid[i] && slices.Compare(sums[i+1], sums[i]) < 0 ||
					i > 0 && valid[i-1] && slices.Compare(sums[i+1], sums[i-1]) < 0 && sums[i+1][2] == sums[i-1][2])
			}
			if !valid[len(plan.Moves)] {
				t.Fatalf("seed %d: the moves %v lead to the imbalances %v", seed, plan.Moves, sums)
			}
			for z.must(Arrange(plan)); z.catchUp(0); {
			}
		}
		if step := improvement(zones, streams); step != "" {
			t.Fatalf("seed %d: balancing has not moved %s:\n%s", seed, step, z.c.Describe())
		}
	}
}

func TestNodeThatClientsCannotReachGetsNoLeaderships(t *testing.T) {
	r := newRepairCluster(t, "---")
	r.addPartitions(0, 12, core.Mirror(3, core.FlushEach))
	added := r.startNew("-")
	leaders := func() int {
		for range 50 {
			r.planOnly(r.with)
			for r.catchUp(0) {
			}
		}
		return r.c.nodes[added].firsts
	}
	unanswered := core.Unanswered{Node: added, Streams: "p/"}
	mustPut(t, r.c, core.Change{Key: core.UnansweredKey(added), Value: wire.Append(nil, unanswered.Fields)})
	if n := leaders(); n != 0 || len(r.c.copiesOn(added)) == 0 {
		t.Fatalf("the node leads %d partitions and has %d replicas, want only replicas", n, len(r.c.copiesOn(added)))
	}
	mustPut(t, r.c, core.Change{Key: core.UnansweredKey(added)})
	if n := leaders(); n != 3 {
		t.Errorf("the node leads %d of 12 partitions after its port has answered, want 3", n)
	}
}
