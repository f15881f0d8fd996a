package catalog

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/planner"
)

// zonedCluster is a catalog whose nodes are described by one letter each, which is the zone. An
// upper-case letter is a witness, and "-" is a node without a rack.
type zonedCluster struct {
	loadedCluster
	zones string
	runs  int
}

// newZonedCluster starts all nodes as voters, as the nodes of a new cluster do.
func newZonedCluster(t *testing.T, version int, zones string) *zonedCluster {
	var voters []core.Member
	for n := 1; n <= len(zones); n++ {
		voters = append(voters, core.Member{Node: core.NodeID(n), Disk: core.DiskID(n * 16), InSync: true})
	}
	z := &zonedCluster{loadedCluster: loadedCluster{story{c: New(1, voters)}, t}}
	z.must(Raise(core.Raise{To: version}))
	z.grow(zones)
	return z
}

func (z *zonedCluster) grow(zones string) {
	for _, zone := range zones {
		z.zones += string(zone)
		z.start(core.NodeID(len(z.zones)))
	}
	z.converge()
}

func (z *zonedCluster) start(id core.NodeID) {
	z.runs++
	zone := z.zones[id-1 : id]
	z.must(RegisterRun(core.Peer{Node: id, Disk: core.DiskID(id * 16), Incarnation: core.Incarnation(z.runs)},
		Registration{Rack: strings.Trim(strings.ToLower(zone), "-"), Witness: zone != strings.ToLower(zone),
			Clean: true, Newest: core.ClusterVersion}))
}

// inZones calls do for each node in one of the zones.
func (z *zonedCluster) inZones(zones string, do func(core.NodeID)) {
	for i, zone := range z.zones {
		if id := core.NodeID(i + 1); strings.ContainsRune(zones, zone) && !z.c.nodes[id].removed {
			do(id)
		}
	}
}

func (z *zonedCluster) kill(id core.NodeID) { z.must(Fence(z.c.nodes[id].Peer)) }

// converge applies plans until there is none, and returns how many replicas were copied. Moves stay
// in progress while the next plan is made, as in a real cluster.
func (z *zonedCluster) converge() (copied int) {
	z.t.Helper()
	with := planning(z.c)
	with.Absent, with.Most = func(id core.NodeID) bool { return !z.c.nodes[id].alive }, 8
	for round := range 2000 {
		plan, any := planner.Plan(z.c.View(), with)
		for _, m := range plan.Moves {
			for _, id := range m.To {
				if z.c.streams[m.Stream].MemberOn(id) < 0 {
					copied++
				}
			}
		}
		if any {
			z.c.Apply(z.c.applied+1, Arrange(plan))
		}
		if !z.catchUp(round%3) && !any && !z.catchUp(0) {
			return copied
		}
	}
	z.t.Fatalf("%s: plans do not end:\n%s", z.zones, z.c.Describe())
	return 0
}

// catchUp completes the pending steps of all streams but the first few, and reports whether there were any.
func (z *zonedCluster) catchUp(skip int) (changed bool) {
	for _, id := range z.c.ids.list() {
		st := z.c.streams[id]
		var steps [][]byte
		for _, m := range st.voters() {
			if !m.InSync && z.c.standing(m.Disk) && (st.Policy.Raft() || st.Leader != 0) {
				steps = append(steps, InSync([]InSyncChange{{Stream: id, Gen: st.Gen, Epoch: st.Epoch, Disk: m.Disk, Add: true}}))
			}
		}
		if heir, _ := z.c.Heir(id); heir != 0 {
			steps = append(steps, Yield([]Yielding{{Stream: id, Gen: st.Gen, Epoch: st.Epoch, To: heir}}))
		}
		if len(steps) > 0 {
			if changed, skip = true, skip-1; skip < 0 {
				for _, step := range steps {
					z.c.Apply(z.c.applied+1, step)
				}
			}
		}
	}
	return changed
}

func (z *zonedCluster) define(name string, p core.Policy, at ...core.NodeID) {
	z.t.Helper()
	z.must(Put(core.Peer{}, []core.Change{{Define: &core.Definition{Name: name, Policy: p, At: at}}}))
}

// spreadOf returns the sorted zones of a stream's replicas and witness.
func (z *zonedCluster) spreadOf(st *stream) string {
	var zones []byte
	for _, m := range st.voters() {
		zones = append(zones, z.zones[m.Node-1])
	}
	slices.Sort(zones)
	return string(zones)
}

// want checks the zones of the streams whose names begin with prefix.
func (z *zonedCluster) want(when, prefix string, oneOf ...string) {
	z.t.Helper()
	found := false
	z.c.names.Each(prefix, func(name string, st *stream) {
		if found = true; !slices.Contains(oneOf, z.spreadOf(st)) {
			z.t.Errorf("%s, %s: %s is in zones %s, want one of %v", z.zones, when, name, z.spreadOf(st), oneOf)
		}
	})
	if !found {
		z.t.Fatalf("no stream %s", prefix)
	}
}

func (z *zonedCluster) wantVoters(when string, oneOf ...string) {
	z.t.Helper()
	if got := z.spreadOf(z.c.streams[core.CatalogStream]); !slices.Contains(oneOf, got) {
		z.t.Errorf("%s, %s: the voters are in zones %s, want one of %v", z.zones, when, got, oneOf)
	}
}

var fiveInThreeZones = []string{"aabbc", "aabcc", "abbcc"}

func TestVotersAreSpreadOverZones(t *testing.T) {
	for zones, want := range map[string][]string{"aaabbbccc": fiveInThreeZones, "aabbcc": fiveInThreeZones,
		"aaaabc": {"abc"}, "aabc": {"abc"}, "aaabcd": {"aabcd"}, "aabbC": {"Caabb"}, "aaabbbC": {"Caabb"},
		"aabC": {"Cab"}, "------": {"-----"}, "----ab": {"-ab"}} {
		newZonedCluster(t, core.ClusterVersion, zones).wantVoters("new", want...)
		z := newZonedCluster(t, core.ClusterVersion, zones[:1])
		for _, zone := range zones[1:] {
			z.grow(string(zone))
		}
		z.wantVoters("grown", want...)
	}
}

func TestReplacedVotersKeepTheSpread(t *testing.T) {
	z := newZonedCluster(t, core.ClusterVersion, "aaabbbccc")
	z.kill(7) // the only voter in its zone
	z.converge()
	z.wantVoters("voter absent", fiveInThreeZones...)
	z.must(Drain(core.Draining{Node: 8}))
	z.converge()
	z.wantVoters("voter drained", fiveInThreeZones...)
	z.kill(9)
	z.converge()
	z.wantVoters("zone down", "aaabb", "aabbb")
	z.start(7)
	z.converge()
	z.wantVoters("zone back", fiveInThreeZones...)
}

// defineKinds defines partitions, queues with a home and streams without a topic.
func (z *zonedCluster) defineKinds(prefix string) {
	for i := range 6 {
		z.define(fmt.Sprint(prefix, "raft/topic/", i), core.Majority(3))
		z.define(fmt.Sprint(prefix, "raft-queue", i), core.Majority(3), 1)
		z.define(fmt.Sprint(prefix, "three/", i), core.InSync(3, 2, core.FlushLazy))
		z.define(fmt.Sprint(prefix, "four/", i), core.InSync(4, 2, core.FlushLazy))
	}
}

func TestSpreadIsRepairedAfterGrowthFromOneZone(t *testing.T) {
	z := newZonedCluster(t, core.ClusterVersion, "aaa")
	z.defineKinds("")
	z.define("pinned", core.Majority(3), 1, 2, 3)
	z.grow("bbbccc")
	z.want("grown", "raft", "abc")
	z.want("grown", "three", "abc")
	z.want("grown", "four", "aabc", "abbc", "abcc")
	z.want("grown", "pinned", "aaa")
	z.must(Drain(core.Draining{Node: 4}))
	z.converge()
	z.want("drained", "raft", "abc")
}

func TestSpreadIsRepairedAfterAnOutage(t *testing.T) {
	z := newZonedCluster(t, core.ClusterVersion, "aabbcc")
	z.inZones("c", z.kill)
	z.defineKinds("")
	z.converge()
	z.inZones("c", z.start)
	z.converge()
	z.want("back", "raft", "abc")
	z.want("back", "three", "abc")
}

func TestSpreadIsRepairedWhenAFullDiskHasRoomAgain(t *testing.T) {
	z := newZonedCluster(t, core.ClusterVersion, "aab")
	z.defineKinds("")
	z.zones += "c"
	z.start(4)
	full := planning(z.c)
	full.Roomy = func(id core.NodeID) bool { return id != 4 }
	for range 50 {
		if plan, any := planner.Plan(z.c.View(), full); any {
			z.must(Arrange(plan))
		}
		z.catchUp(0)
	}
	z.converge()
	z.want("room", "raft", "abc")
}

func TestTwoSitesGiveRaftGroupsFourReplicasAndTheWitness(t *testing.T) {
	for _, steps := range [][]string{{"aabbW"}, {"aaabbbW"}, {"aa", "W", "b", "b"}, {"aaa", "bb", "W"}} {
		z := newZonedCluster(t, core.ClusterVersion, steps[0])
		z.defineKinds("")
		for _, zones := range steps[1:] {
			z.grow(zones)
		}
		z.want("formed", "raft", "Waabb")
		z.want("formed", "four", "aabb")
		z.want("formed", "three", "aab", "abb")
		z.wantVoters("formed", "Waabb")

		p := core.Majority(3).WithMinZones(2)
		z.must(Put(core.Peer{}, []core.Change{{Stream: "raft-queue0", Alter: &core.Alteration{Policy: &p}}}))
		z.want("altered", "raft", "Waabb")

		z.inZones("b", z.kill)
		z.defineKinds("late-")
		z.inZones("b", z.start)
		z.converge()
		z.want("site back", "late-raft", "Waabb")

		z.grow("c")
		z.want("third zone", "raft", "abc")
	}
}

func TestManualPlacementSurvivesACheckpoint(t *testing.T) {
	z := newZonedCluster(t, core.ClusterVersion, "aabb")
	z.define("s", core.Mirror(2, core.FlushEach), 1, 3)
	z.must(Move("s", []core.NodeID{1, 2}))
	z.converge()
	z.want("moved", "s", "aa")
	if !again(t, z.c).ByName("s").Manual {
		t.Error("an operator's move is not recorded")
	}
	z.must(Put(core.Peer{}, []core.Change{{Stream: "s", Alter: &core.Alteration{At: []core.NodeID{1, 4}}}}))
	if z.c.ByName("s").Manual {
		t.Error("a front end's placement counts as an operator's")
	}
}

func TestWitnessInAnotherZoneIsPreferred(t *testing.T) {
	z := newZonedCluster(t, core.ClusterVersion, "aabbA")
	z.define("raft", core.Majority(4))
	z.want("witness in a site", "raft", "Aaabb")
	z.grow("W")
	z.want("witness at a third site", "raft", "Waabb")
}

func TestFewerReplicasKeepTheSpread(t *testing.T) {
	z := newZonedCluster(t, core.ClusterVersion, "aabbc")
	z.define("s", core.Mirror(5, core.FlushEach), 1, 2, 3, 4, 5)
	p := core.Mirror(3, core.FlushEach)
	z.must(Put(core.Peer{}, []core.Change{{Stream: "s", Alter: &core.Alteration{Policy: &p}}}))
	z.want("shrunk", "s", "abc")
}

// wantSharedFailover checks, for each node, that no survivor takes over much more than its share.
func (z *zonedCluster) wantSharedFailover(when string, survivors int) {
	z.t.Helper()
	for _, id := range z.c.nodeIDs {
		c := again(z.t, z.c)
		taken, led := map[core.NodeID]int{}, 0
		c.Apply(c.applied+1, Fence(c.nodes[id].Peer))
		for _, st := range z.c.List("") {
			if st.Members[0].Node != id {
				continue
			}
			if led++; st.Policy.Raft() {
				taken[st.Members[1].Node]++ // it campaigns first
			} else {
				taken[c.Stream(st.ID).Leader]++
			}
		}
		if most := slices.Max(slices.Collect(maps.Values(taken))); most > led*4/3/survivors+2 {
			z.t.Errorf("%s, %s: the %d streams of node %d go to %v", z.zones, when, led, id, taken)
		}
	}
}

func TestFailoverIsSharedByAllSurvivors(t *testing.T) {
	for zones, survivors := range map[string]int{"---": 2, "----": 3, "------": 5, "---------": 8,
		strings.Repeat("-", 15): 14, "aabbcc": 4, "aaabbbccc": 6} {
		n := len(zones)
		for _, p := range []core.Policy{core.InSync(2, 1, core.FlushLazy), core.InSync(3, 2, core.FlushLazy), core.Majority(3)} {
			z := newZonedCluster(t, core.ClusterVersion, zones)
			z.addPartitions(0, 20*n, p)
			z.wantSharedFailover(fmt.Sprint("partitions ", p), survivors)
			if leaders, replicas := z.perNode(); slices.Max(leaders) > 20 || slices.Max(replicas) > 20*p.Copies+1 {
				t.Errorf("%s: leaders %v, replicas %v", zones, leaders, replicas)
			}

			z = newZonedCluster(t, core.ClusterVersion, zones)
			for i := range 20 * n {
				z.c.Apply(z.c.applied+1, Put(core.Peer{}, []core.Change{{Define: &core.Definition{Name: fmt.Sprint("queue", i),
					Policy: p, At: []core.NodeID{core.NodeID(1 + i%n)}}}}))
			}
			z.wantSharedFailover(fmt.Sprint("queues ", p), survivors)
		}
	}
}

func TestFailoverOfExistingTopicsBecomesShared(t *testing.T) {
	z := newZonedCluster(t, int(ruleZones)-1, "------")
	z.addPartitions(0, 120, core.InSync(3, 2, core.FlushLazy))
	if got := z.c.nodes[1].successors; len(got) != 1 {
		t.Errorf("successors of node 1: %v; want only one, which is the rule of the previous version", got)
	}
	z.must(Raise(core.Raise{To: int(ruleZones)}))
	t.Log(z.converge(), "of 360 replicas copied")
	z.wantSharedFailover("raised", 5)
	z.wantEven("raised")
	z.grow("---")
	z.wantSharedFailover("grown", 8)
	z.wantEven("grown")
}

func TestImpossibleMinZonesIsRejected(t *testing.T) {
	z := newZonedCluster(t, core.ClusterVersion, "aabW")
	two, three := core.Mirror(2, core.FlushEach).WithMinZones(2), core.Majority(3).WithMinZones(3)
	z.define("s", two)
	define := func(p core.Policy, at ...core.NodeID) []byte {
		return Put(core.Peer{}, []core.Change{{Define: &core.Definition{Name: "new", Policy: p, At: at}}})
	}
	alter := func(name string, a core.Alteration) []byte {
		return Put(core.Peer{}, []core.Change{{Stream: name, Alter: &a}})
	}
	for i, c := range []struct {
		command []byte
		want    string
	}{
		{define(three), "nodes that store messages span only 2"},
		{alter("s", core.Alteration{Policy: &three}), "nodes that store messages span only 2"},
		{define(core.Single(core.FlushEach).WithMinZones(2)), "at least 2 replicas"},
		{define(core.Primary(2, core.FlushEach).WithMinZones(2)), "synchronous replication"},
		{define(two, 1, 2), "nodes 1, 2 span only 1"},
		{Move("s", []core.NodeID{1, 2}), "nodes 1, 2 span only 1"},
		{Move("s", []core.NodeID{3}), "nodes 3 span only 1"},
		{alter("s", core.Alteration{At: []core.NodeID{1, 2}}), "nodes 1, 2 span only 1"},
	} {
		if out := z.apply(c.command); !strings.Contains(out, c.want) {
			t.Errorf("command %d: %s, want %q", i, out, c.want)
		}
	}
	if got := again(t, z.c).ByName("s").Policy; got != two {
		t.Errorf("policy in a checkpoint: %+v", got)
	}
	z.must(Drain(core.Draining{Node: 3, Fewer: true}))
	z.converge()
	if l := planner.Leaving(z.c.View(), 3, planning(z.c)); l.Held != 1 || !strings.Contains(l.Stuck[0].Why, "2 zones") {
		t.Errorf("draining the only node of a required zone: %+v", l)
	}
	if out := newZonedCluster(t, int(ruleZones)-1, "ab").apply(define(two)); !strings.Contains(out, "cluster version 6") {
		t.Errorf("before its cluster version: %s", out)
	}
}

// TestPlansEndWithZones adds, stops, restarts and removes random nodes. Plans must end each time, and
// once all nodes run, no replica or vote can move to a zone that has two fewer.
func TestPlansEndWithZones(t *testing.T) {
	for seed := range uint64(24) {
		r := rand.New(rand.NewPCG(seed, 0))
		letters := []string{"aabbW", "abc", "aaabcd-", "-"}[seed%4]
		z := newZonedCluster(t, core.ClusterVersion, strings.Repeat(letters[:1], 3))
		for step := range 16 {
			id := core.NodeID(2 + r.IntN(len(z.zones)-1))
			switch n := z.c.nodes[id]; r.IntN(6) {
			case 0, 1:
				z.grow(string(letters[r.IntN(len(letters))]))
			case 2:
				z.defineKinds(fmt.Sprint(step, "-"))
			case 3:
				if n.alive {
					z.kill(id)
					z.converge()
					z.defineKinds(fmt.Sprint(step, "-"))
					z.start(id)
				}
			case 4:
				if n.alive && z.c.alive > 3 && !z.c.IsWitness(n.Disk) {
					z.must(Drain(core.Draining{Node: id, Fewer: true}))
					z.converge()
					z.must(removeNow(z.c, id, false))
				}
			}
			z.converge()
		}
		for _, id := range z.c.ids.list() {
			at, eligible := core.NodesOf(z.c.streams[id].Members), z.c.takes
			if id == core.CatalogStream {
				eligible = z.c.mayVote
			}
			for _, free := range z.c.nodeIDs {
				crowded := at[z.c.mostCrowded(at, func(int) bool { return true })]
				if eligible(free) && !slices.Contains(at, free) && z.c.inZone(at, free)+1 < z.c.inZone(at, crowded) {
					t.Fatalf("seed %d, %s: node %d would improve %s", seed, z.zones, free, z.c.DescribeStream(id))
				}
			}
		}
	}
}
