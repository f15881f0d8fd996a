package core

import (
	"strings"
	"testing"
)

func TestOnlyTheNamedModesAreAccepted(t *testing.T) {
	for _, n := range []int{0, 1, 2, 7, 8} {
		for _, inSync := range []int{-1, 0, 1, 2, 7, 8} {
			modes := map[Policy]string{}
			accept := func(mode string, p Policy, condition bool) {
				if p.MinInSync = inSync; condition && n > 0 && n < 8 && inSync >= 0 && inSync < 8 {
					if modes[p] = mode; p.Election == ElectInSync {
						p.Election = ElectAny
						modes[p] = mode
					}
				}
			}
			for _, f := range []Flush{FlushLazy, FlushEach} {
				accept("majority", Majority(n), true)
				accept("single", Single(f), inSync <= 1)
				accept("primary", Primary(n, f), inSync <= 1 && n > 1)
				accept("pair", Pair(n, inSync, f), true)
				accept("mirror", Mirror(n, f), inSync <= 1)
				accept("insync", InSync(n, inSync, f), inSync > 1)
			}
			for i := range 3 * 4 * 2 {
				p := Policy{Copies: n, MinInSync: inSync, Commit: Commit(i % 3), Election: Election(i / 3 % 4), Flush: Flush(i / 12)}
				if err := p.Check(); p.Mode() != modes[p] || (err == nil) != (modes[p] != "") || p.Raft() != (p.Commit == CommitMajority) {
					t.Fatalf("%+v: got the mode %q, want %q; error: %v", p, p.Mode(), modes[p], err)
				}
			}
		}
	}
}

func TestMinimumOfZonesRequiresEnoughSynchronousReplicas(t *testing.T) {
	expect(t, Majority(3).WithMinZones(2).WithMinZones(1), Majority(3))
	for p, want := range map[Policy]string{
		Majority(3).WithMinZones(2): "", Majority(3).WithMinZones(3): "", Majority(3).WithMinZones(4): "at least 4 replicas",
		Primary(3, FlushEach).WithMinZones(2): "synchronous", {Copies: 3, Commit: CommitInSync, MinZones: 1}: "invalid minimum",
	} {
		expectError(t, AsError("", p.Check()), want)
		expect(t, p.Mode() != "", want == "")
	}
	l := layout("a a b C")
	expectError(t, l.CheckMinZones(2), "")
	expectError(t, l.CheckMinZones(3), "span only 2")
}

// layout returns a cluster with a node for each zone in a list. A capital letter is a witness.
func layout(zones string) (l Layout) {
	for _, zone := range strings.Fields(zones) {
		l.Add(strings.ToLower(zone), zone < "a")
	}
	return l
}

func TestZonesAreCountedOnce(t *testing.T) {
	for combination := range 6 * 6 * 6 * 6 {
		var members []Member
		zones := map[NodeID]bool{}
		for rest := combination; len(members) < 4; rest /= 6 {
			m := Member{Node: NodeID(rest % 3), InSync: rest%6 < 3}
			if members = append(members, m); m.InSync {
				zones[m.Node] = true
			}
		}
		got := CountZones(members, func(n NodeID) string { return "abc"[n:][:1] }, func(m Member) bool { return m.InSync })
		if got != len(zones) {
			t.Fatalf("%v: got %d zones, want %d", members, got, len(zones))
		}
	}
	started := Peer{Incarnation: 1}
	expect(t, LayoutOf([]NodeInfo{{Rack: "a", Alive: true}, {Rack: "b", Peer: started}, {Rack: "never started"},
		{Rack: "removed", Peer: started, Removed: true}, {Rack: "c", Alive: true, Witness: true}}), layout("a b C"))
}

func TestTwoSitesWithAWitnessGetAnEvenNumberOfReplicas(t *testing.T) {
	for _, c := range []struct {
		zones         string
		policy        Policy
		spanned, want int
	}{
		{"a a b b C", Majority(3), 2, 4}, {"a a b b C", Majority(3), 3, 3}, {"a a b b C", Mirror(3, FlushEach), 2, 3},
		{"a a b b C", Majority(1), 1, 1}, {"a a b b C", Majority(5), 2, 5}, {"a a a b b b C", Majority(5), 2, 6},
		{"a a b C", Majority(3), 2, 3}, {"a a b b A", Majority(3), 2, 3}, {"a a b b", Majority(3), 2, 3},
	} {
		if got := layout(c.zones).Replicas(c.policy, c.spanned); got != c.want {
			t.Errorf("%+v: got %d replicas", c, got)
		}
	}
}
