package catalog

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/planner"
)

const testRepairDelay = 10 * core.Second

// repairCluster is a zonedCluster with automatic repair, in which the delay has elapsed unless a test changes that.
type repairCluster struct {
	*zonedCluster
	with planner.Input
}

func newRepairCluster(t *testing.T, zones string) *repairCluster {
	r := withRepairPlanning(newZonedCluster(t, core.ClusterVersion, zones))
	r.must(SetRepairDelay(int64(testRepairDelay / core.Millisecond)))
	return r
}

func withRepairPlanning(z *zonedCluster) *repairCluster {
	r := &repairCluster{zonedCluster: z}
	r.with = planning(r.c)
	r.with.Now = 1_000_000
	r.with.Absent = func(id core.NodeID) bool { return !r.c.nodes[id].alive }
	r.with.Leader = func(id core.StreamID) core.NodeID { // a Raft group elects its first running voter
		st := r.c.streams[id]
		if i := slices.IndexFunc(st.Members, func(m core.Member) bool { return m.InSync && r.c.standing(m.Disk) }); st.Policy.Raft() && i >= 0 {
			return st.Members[i].Node
		}
		return st.Leader
	}
	r.downFor(testRepairDelay)
	return r
}

func (r *repairCluster) downFor(d core.Time) {
	r.with.DownFor = func(core.NodeID) core.Time { return d }
}

func (r *repairCluster) nodes(name string) []core.NodeID {
	return core.NodesOf(r.c.ByName(name).Members)
}

func (r *repairCluster) wantRepair(id core.NodeID, state core.RepairState, reasons ...core.RepairReason) {
	r.t.Helper()
	got := r.c.Repair(id)
	var have []core.RepairReason
	for _, o := range got.Obstacles {
		have = append(have, o.Reason)
	}
	if got.State != state || !slices.Equal(have, reasons) {
		r.t.Fatalf("the repair of node %d is %+v, want %q with %v:\n%s", id, got, state, reasons, r.c.Describe())
	}
}

// reload replaces the catalog's content with that of its checkpoint.
func (r *repairCluster) reload() {
	c, err := Decode(r.c.Encode())
	if err != nil {
		r.t.Fatal(err)
	}
	*r.c = *c
}

var repairedPolicies = []core.Policy{core.Majority(3), core.InSync(3, 2, core.FlushLazy), core.Mirror(2, core.FlushEach)}

func TestRepairReplacesReplicasAfterTheDelay(t *testing.T) {
	for _, p := range repairedPolicies {
		r := newRepairCluster(t, "-----")
		r.addPartitions(0, 20, p)
		r.define("queue", p, 2) // as RabbitMQ clients do
		before := len(r.c.copiesOn(2))
		r.kill(2)

		r.downFor(testRepairDelay - 4*core.Second)
		if moves := r.planOnly(r.with); moves != 0 {
			t.Fatalf("%s: %d moves before the delay has elapsed", p.Mode(), moves)
		}
		r.wantRepair(2, core.RepairPending)
		if got := r.c.Repair(2); got.BeginsAt != r.with.Now+4000 || got.Replicas != before {
			t.Errorf("%s: %+v, want %d replicas in 4 s", p.Mode(), got, before)
		}

		r.downFor(testRepairDelay)
		if moves := r.planOnly(r.with); moves != r.with.Most || len(r.c.copiesOn(2)) != before {
			t.Errorf("%s: %d moves at once, want %d; node 2 keeps %d of %d replicas until they end",
				p.Mode(), moves, r.with.Most, len(r.c.copiesOn(2)), before)
		}
		r.wantRepair(2, core.RepairRunning)
		r.convergeWith(r.with)
		r.wantRepair(2, core.RepairCompleted)
		for _, s := range r.c.List("") {
			if s.InSyncCount() != p.Copies || len(s.Members) != p.Copies || s.Policy != p || s.To != nil {
				t.Errorf("after the repair: %s", r.c.DescribeStream(s.ID))
			}
		}

		r.start(2)
		r.convergeWith(r.with)
		r.wantRepair(2, "")
		if got := len(r.c.copiesOn(2)); got < before-3 {
			t.Errorf("%s: node 2 has %d replicas after its return, and had %d", p.Mode(), got, before)
		}
	}
}

func TestRepairLeavesReplicasThatItMustNotMove(t *testing.T) {
	mirror := core.Mirror(3, core.FlushEach)
	for name, c := range map[string]struct {
		zones string
		setUp func(*repairCluster) // before node 1 fails
		want  core.RepairReason
	}{
		"single replica":          {"-----", func(r *repairCluster) { r.define("s", core.Single(core.FlushEach), 1) }, core.RepairOnlyReplica},
		"assignment":              {"-----", func(r *repairCluster) { r.define("s", mirror, 2, 1, 3) }, core.RepairPinned},
		"assignment to all nodes": {"---", func(r *repairCluster) { r.define("s", mirror, 2, 1, 3) }, core.RepairNoTarget},
		"moved by an operator": {"-----", func(r *repairCluster) {
			r.define("s", mirror, 5)
			r.must(Move("s", []core.NodeID{1, 2, 3}))
			r.convergeWith(r.with)
			r.must(Move("s", []core.NodeID{2, 1, 3}))
			r.with.Replaceable = func(*core.Stream, core.NodeID) bool { return true }
		}, core.RepairPinned},
		"asynchronous leader": {"-----", func(r *repairCluster) { r.define("s", core.Primary(2, core.FlushLazy), 1) }, core.RepairNoLeader},
		"no failover":         {"-----", func(r *repairCluster) { r.define("s", core.Pair(2, 1, core.FlushEach), 1) }, core.RepairNoLeader},
		"last in-sync replica": {"-----", func(r *repairCluster) {
			r.define("s", core.Mirror(2, core.FlushEach), 1)
			s := r.c.ByName("s")
			r.must(InSync([]InSyncChange{{Stream: s.ID, Gen: s.Gen, Epoch: s.Epoch, Disk: s.Members[1].Disk}}))
		}, core.RepairNoLeader},
		"no Raft majority": {"-----", func(r *repairCluster) { r.define("s", core.Majority(2), 1) }, core.RepairNoLeader},
		"mode change": {"-----", func(r *repairCluster) {
			r.define("s", mirror, 1)
			r.must(Put(core.Peer{}, []core.Change{{Stream: "s", Alter: &core.Alteration{Policy: new(core.Majority(3))}}}))
		}, core.RepairModeChange},
		"no other node":  {"---", func(r *repairCluster) { r.define("s", mirror, 1) }, core.RepairNoTarget},
		"only a witness": {"aaaA", func(r *repairCluster) { r.define("s", mirror, 1) }, core.RepairNoTarget},
		"full disks": {"-----", func(r *repairCluster) {
			r.define("s", mirror, 1)
			r.with.Roomy = func(core.NodeID) bool { return false }
		}, core.RepairNoTarget},
		"drained target": {"----", func(r *repairCluster) {
			r.must(Drain(core.Draining{Node: 4}))
			r.define("s", mirror, 1)
		}, core.RepairNoTarget},
		"unreachable targets": {"-----", func(r *repairCluster) {
			r.define("s", mirror, 1)
			r.with.Penalized = func(id core.NodeID) bool { return id == 5 }
			r.with.Cut = func(_, _ core.NodeID) bool { return true }
		}, core.RepairNoTarget},
		"full zone": {"aabbcc", func(r *repairCluster) {
			r.define("s", mirror, 1)
			r.with.Roomy = func(id core.NodeID) bool { return id != 2 }
		}, core.RepairZoneSpread},
		"uneven sites": {"aaabbbW", func(r *repairCluster) {
			r.define("s", core.Majority(3), 1)
			r.with.Roomy = func(id core.NodeID) bool { return id > 3 }
		}, core.RepairZoneSpread},
		"whole zone": {"abbcc", func(r *repairCluster) { r.define("s", mirror, 1) }, core.RepairZoneDown},
		"second node": {"-------", func(r *repairCluster) {
			r.define("s", mirror, 1)
			r.kill(7)
		}, core.RepairSeveralDown},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRepairCluster(t, c.zones)
			c.setUp(r)
			before := r.nodes("s")
			r.kill(1)
			r.planOnly(r.with)
			r.wantRepair(1, core.RepairBlocked, c.want)
			if got := r.nodes("s"); !slices.Equal(got, before) {
				t.Errorf("the replicas moved from %v to %v", before, got)
			}
		})
	}
}

func TestRepairMovesReplicasThatAreNotPinned(t *testing.T) {
	for name, c := range map[string]struct {
		zones string
		setUp func(*repairCluster) // before node 1 fails
	}{
		"leaders were rebalanced": {"-----", func(r *repairCluster) {
			r.define("s", core.Majority(3), 1)
			for range 2 {
				at := r.nodes("s")
				r.must(Move("s", append(at[1:], at[0])))
			}
		}},
		"placed by a front end": {"-----", func(r *repairCluster) {
			r.define("s", core.Majority(3), 1, 2, 3)
			r.with.Replaceable = func(*core.Stream, core.NodeID) bool { return true }
		}},
		"asynchronous follower":      {"-----", func(r *repairCluster) { r.define("s", core.Primary(2, core.FlushLazy), 2) }},
		"two replicas and a witness": {"aaaW", func(r *repairCluster) { r.define("s", core.Majority(2), 1) }},
		"three zones":                {"aabbcc", func(r *repairCluster) { r.define("s", core.Majority(3).WithMinZones(3), 1) }},
		"two sites":                  {"aaabbbW", func(r *repairCluster) { r.define("s", core.Majority(3), 1) }},
		"an empty node is switched off": {"------", func(r *repairCluster) {
			r.must(Drain(core.Draining{Node: 6}))
			r.convergeWith(r.with)
			r.kill(6)
			r.define("s", core.Majority(3), 1)
		}},
		"standby": {"-----", func(r *repairCluster) {
			r.must(Put(core.Peer{}, []core.Change{{Key: core.ReadOnlyKey, Value: []byte("x")}, {Copied: true,
				Define: &core.Definition{Name: "s", Policy: core.Majority(3), At: []core.NodeID{1}, Role: core.RoleFollowing}}}))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRepairCluster(t, c.zones)
			c.setUp(r)
			r.reload()
			before := r.spreadOf(r.c.streams[r.c.ByName("s").ID])
			r.kill(1)
			r.convergeWith(r.with)
			r.wantRepair(1, core.RepairCompleted)
			r.want("repaired", "s", before)
		})
	}
}

func TestReturningNodeCancelsItsRepair(t *testing.T) {
	for _, p := range repairedPolicies {
		r := newRepairCluster(t, "-----")
		r.addPartitions(0, 20, p)
		before := len(r.c.copiesOn(2))
		r.kill(2)
		started := r.planOnly(r.with)
		late, _ := planner.Plan(r.c.View(), func() planner.Input { more := r.with; more.Most = 100; return more }())
		r.start(2)
		r.apply(Arrange(late)) // planned before the return
		r.with.Even = false
		for _, id := range r.c.copiesOn(2) { // it catches up sooner than its replacements
			s := r.c.streams[id]
			r.apply(InSync([]InSyncChange{{Stream: id, Gen: s.Gen, Epoch: s.Epoch, Disk: r.c.nodes[2].Disk, Add: true}}))
		}
		r.convergeWith(r.with)
		if got := len(r.c.copiesOn(2)); len(late.Moves) == 0 || started == 0 || got != before {
			t.Errorf("%s: node 2 has %d of %d replicas after %d moves had started", p.Mode(), got, before, started)
		}
		r.wantRepair(2, "")
	}
}

func TestReplicaSurvivesTheFailureOfItsReplacement(t *testing.T) {
	for _, p := range repairedPolicies {
		r := newRepairCluster(t, "-----")
		r.define("s", p, 1)
		r.kill(1)
		r.planOnly(r.with)
		target := r.c.ByName("s").To[p.Copies-1]
		r.reload()
		r.kill(target)
		r.planOnly(r.with)
		r.start(1)
		r.catchUp(0)
		if s := r.c.ByName("s"); s.InSyncCount() != p.Copies || !slices.Contains(core.NodesOf(s.Members), 1) {
			t.Fatalf("after node 1 has returned: %s", r.c.DescribeStream(s.ID))
		}
		r.convergeWith(r.with) // repairs the target
		if s := r.c.ByName("s"); s.To != nil || s.InSyncCount() != p.Copies || slices.Contains(core.NodesOf(s.Members), target) {
			t.Errorf("after the repair of node %d: %s", target, r.c.DescribeStream(s.ID))
		}
	}
}

func TestRecentReviewPostponesOnlyRepairsThatAreWaiting(t *testing.T) {
	r := newRepairCluster(t, "-----")
	r.with.RecentlyReviewed = true
	r.define("s", core.Majority(3), 1)
	r.kill(1)
	r.downFor(0)
	r.planOnly(r.with)
	r.wantRepair(1, core.RepairPending)

	r.must(SetRepairDelay(60_000))
	r.planOnly(r.with)
	if got := r.c.Repair(1).BeginsAt - r.with.Now; got != 60_000 {
		t.Errorf("the repair begins in %d ms after the delay was set to a minute", got)
	}
	r.with.Roomy = func(core.NodeID) bool { return false }
	r.planOnly(r.with)
	r.wantRepair(1, core.RepairPending)

	r.downFor(core.Minute)
	r.with.Now += 60_000
	r.planOnly(r.with)
	r.wantRepair(1, core.RepairBlocked, core.RepairNoTarget)
	r.with.Roomy, r.with.RecentlyReviewed = planning(r.c).Roomy, false
	r.planOnly(r.with)
	r.with.RecentlyReviewed = true
	r.convergeWith(r.with)
	r.wantRepair(1, core.RepairCompleted)
}

func TestTurningRepairOffStopsIt(t *testing.T) {
	r := newRepairCluster(t, "-----")
	r.addPartitions(0, 20, core.Majority(3))
	before := len(r.c.copiesOn(2))
	r.kill(2)
	started := r.planOnly(r.with)
	r.must(SetRepairDelay(0))
	r.convergeWith(r.with)
	r.wantRepair(2, core.RepairOff)
	if got := len(r.c.copiesOn(2)); got != before-started {
		t.Errorf("node 2 has %d of %d replicas after %d moves had started", got, before, started)
	}
	r.must(removeNow(r.c, 2, true))
	r.convergeWith(r.with)
	r.wantRepair(2, "")
}

func TestRepairIsOnByDefaultOnlyInNewClusters(t *testing.T) {
	for _, c := range []struct {
		name     string
		commands [][]byte
		refused  int
		want     core.Time
	}{
		{"new", [][]byte{Raise(core.Raise{To: 10, New: true})}, 0, 30 * core.Minute},
		{"upgraded", [][]byte{Raise(core.Raise{To: 9}), Raise(core.Raise{To: 10})}, 0, 0},
		{"node joins an upgraded cluster", [][]byte{Raise(core.Raise{To: 10}), Raise(core.Raise{To: 10, New: true}),
			Raise(core.Raise{To: 11, New: true})}, 0, 0},
		{"older version", [][]byte{Raise(core.Raise{To: 9}), SetRepairDelay(5000)}, 1, 0},
		{"limits", [][]byte{Raise(core.Raise{To: 10}), SetRepairDelay(1000), SetRepairDelay(999), SetRepairDelay(-1),
			SetRepairDelay(720*3600_000 + 1)}, 3, core.Second},
	} {
		s, refused := story{c: New(7, []core.Member{{Node: 1, Disk: 16}})}, 0
		for _, command := range c.commands {
			if !strings.HasPrefix(s.apply(command), "ok") {
				refused++
			}
		}
		recovered, _, err := s.c.Recover(&Recovery{Cluster: 8, Index: 100, Nodes: s.c.Voters(), Voter: 16})
		if err != nil {
			t.Fatal(err)
		}
		if got := recovered.RepairDelay(); got != c.want || refused != c.refused {
			t.Errorf("%s: delay %d with %d commands refused, want %d with %d", c.name, got, refused, c.want, c.refused)
		}
	}
}

// BenchmarkPendingRepair measures one examination of the replicas of a node that is down.
func BenchmarkPendingRepair(b *testing.B) {
	for _, zones := range []string{"---", "-----"} {
		b.Run(fmt.Sprint(len(zones), "nodes"), func(b *testing.B) {
			r := newRepairCluster(&testing.T{}, zones)
			for i := range 10_000 {
				r.define(fmt.Sprint("q", i), core.Majority(3))
			}
			r.kill(1)
			r.downFor(0)
			for b.Loop() {
				planner.Plan(r.c.View(), r.with)
			}
		})
	}
}
