package catalog

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/planner"
)

func TestEachChangeOfAPutSeesTheEarlierOnes(t *testing.T) {
	const revision = 100 // of the Put
	value, raft, mirror := []byte("v"), core.Majority(3), core.Mirror(3, core.FlushEach)
	policy := func(name string, p core.Policy) core.Change {
		return core.Change{Stream: name, Alter: &core.Alteration{Policy: &p}}
	}
	role := func(r core.Role) core.Change { return roleChange("q0", core.RoleChange{Role: r}) }
	type changes = []core.Change
	for name, c := range map[string]struct {
		changes changes
		want    core.Kind
	}{
		"create a key twice":          {changes{{Key: "k", Value: value}, {Key: "k", Value: value, Expect: core.NoRevision}}, core.Conflict},
		"update a new key":            {changes{{Key: "k", Value: value}, {Key: "k", Value: value, Expect: revision}}, core.OK},
		"recreate a key":              {changes{{Key: "d0"}, {Key: "d0", Value: value, Expect: core.NoRevision}}, core.OK},
		"create a checked key":        {changes{{Key: "d0", Check: true}, {Key: "d0", Value: value, Expect: core.NoRevision}}, core.Conflict},
		"define twice":                {changes{defineAs("s", 0), defineAs("s", 0)}, core.Exist},
		"recreate a stream":           {changes{{Stream: "q0"}, defineAs("q0", 0)}, core.OK},
		"remove twice":                {changes{{Stream: "q0"}, {Stream: "q0"}}, core.NotExist},
		"use the old name":            {changes{{Stream: "q0", To: "s"}, {Stream: "q0"}}, core.NotExist},
		"use the new name":            {changes{{Stream: "q0", To: "s"}, {Stream: "s"}}, core.OK},
		"undo a mode change":          {changes{policy("q0", raft), policy("q0", mirror)}, core.Conflict},
		"undo it under the new name":  {changes{{Stream: "q0", To: "s", Alter: &core.Alteration{Policy: &raft}}, policy("s", mirror)}, core.Conflict},
		"repeat a mode change":        {changes{policy("q0", raft), policy("q0", raft)}, core.OK},
		"change the policy twice":     {changes{policy("q0", mirror), policy("q0", mirror)}, core.OK},
		"repeat a role":               {changes{role(core.RoleFenced), role(core.RoleFenced)}, core.OK},
		"keep a role, then change it": {changes{role(core.RoleOwn), role(core.RoleFenced)}, core.OK},
		"return to a role":            {changes{role(core.RoleFenced), role(core.RoleFenced), role(core.RoleOwn)}, core.Invalid},
		"largest takeover":            {changes{roleChange("q0", core.RoleChange{EpochMin: core.TakeoverEpochMax, Skip: core.TakeoverSkipMax})}, core.OK},
		"negative takeover epoch":     {changes{roleChange("q0", core.RoleChange{EpochMin: -1})}, core.Invalid},
		"owner that does not run":     {changes{{Key: "k", Value: value, Owner: core.Owner{Node: 2, Incarnation: 9}}}, core.Fenced},
	} {
		if res, _ := DecodeResult(furnished().a.Apply(revision, Put(core.Peer{}, c.changes))); res.Kind != c.want {
			t.Errorf("%s: got %+v, want %v", name, res, c.want)
		}
	}
}

func TestPutReportsItsStreamsAndRevision(t *testing.T) {
	c := furnished().a
	q0, q1 := c.ByName("q0"), c.ByName("q1")
	for i, step := range []struct {
		changes []core.Change
		want    Result
	}{
		{[]core.Change{defineAs("a", 0), {Key: "k"}, {Stream: "q1"}, defineAs("b", 0)}, Result{Revision: 100, IDs: []core.StreamID{100 << 16, q1.ID, 100<<16 + 1}}},
		{[]core.Change{defineAs("q0", 0)}, Result{Kind: core.Exist, Revision: 101, IDs: []core.StreamID{q0.ID}}},
		{[]core.Change{{Key: "d0", Expect: 1}}, Result{Kind: core.Conflict, Revision: q0.Created}},
	} {
		got, _ := DecodeResult(c.Apply(core.Index(100+i), Put(core.Peer{}, step.changes)))
		if got.Kind != step.want.Kind || got.Revision != step.want.Revision || !slices.Equal(got.IDs, step.want.IDs) {
			t.Errorf("step %d: got %+v, want %+v", i, got, step.want)
		}
	}
}

func TestChangedDocumentsAreReportedOnceInOrder(t *testing.T) {
	c, changes := furnished().a, Changes{}
	for _, key := range "jihgfedcba" {
		mustPut(t, c, core.Change{Key: string(key), Value: []byte{}}, core.Change{Key: "missing"})
	}
	for _, want := range []string{"abcdefghij", ""} {
		got := ""
		c.Changes(&changes)
		for _, d := range changes.Documents {
			got += d.Key
		}
		if got != want {
			t.Errorf("got the keys %q, want %q", got, want)
		}
	}
}

func TestPutLimitsItsChanges(t *testing.T) {
	for count, want := range map[int]core.Kind{changesMax: core.NotExist, changesMax + 1: core.TooLarge} {
		w := begin(kindPut)
		w.peer(core.Peer{})
		w.uint(uint64(count))
		for range count {
			w.change(&core.Change{Stream: "x"})
		}
		if err := Outcome("put", furnished().a.Apply(100, w.b)); core.KindOf(err) != want {
			t.Errorf("%d changes: got %v, want %v", count, err, want)
		}
	}
}

func TestPlacementSeesEarlierChangesOfThePut(t *testing.T) {
	z := newZonedCluster(t, core.ClusterVersion, "--")
	partition := func(i int) core.Change {
		return core.Change{Define: &core.Definition{Name: fmt.Sprint("t/", i), Policy: core.Single(core.FlushEach)}}
	}
	z.define("a", core.Single(core.FlushEach), 1)
	z.define("b", core.Single(core.FlushEach), 1)
	mustPut(t, z.c, partition(0), partition(1), core.Change{Stream: "t/1"}, partition(2))
	if got := z.c.ByName("t/2").Leader; got != 1 {
		t.Errorf("the partition is on node %d, want the node of the removed one", got)
	}
}

func TestMoveMustMeetAPolicyThatTheSamePutSets(t *testing.T) {
	z := newZonedCluster(t, core.ClusterVersion, "aab")
	z.define("s", core.Majority(2))
	if got := putKind(t, z.c, core.Change{Stream: "s", Alter: &core.Alteration{Policy: new(core.Majority(2).WithMinZones(2))}},
		core.Change{Stream: "s", Alter: &core.Alteration{At: []core.NodeID{1, 2}}}); got != core.Invalid {
		t.Errorf("got %v for a move into one zone", got)
	}
}

func TestOnlyTheEndOfFollowingIsATakeover(t *testing.T) {
	for from := core.RoleOwn; from <= core.RoleFenced; from++ {
		for to := core.RoleOwn; to <= core.RoleFenced; to++ {
			c := newZonedCluster(t, int(ruleLinks), "---").c
			mustPut(t, c, defineAs("s", from))
			mustPut(t, c, roleChange("s", core.RoleChange{Role: to, EpochMin: 9}))
			sameState(t, c, again(t, c))
			s, want := c.ByName("s"), from == core.RoleFollowing && to == core.RoleOwn
			if s.Role != to || s.InitialRole != from || (s.Takeover != nil) != want || (s.Epoch == 9) != want {
				t.Errorf("from role %d to %d: got %+v", from, to, s)
			}
			if got := putKind(t, c, core.Change{Stream: "s"}); (got == core.OK) != (to == core.RoleOwn) {
				t.Errorf("removal with role %d: got %v", to, got)
			}
		}
	}
}

func TestForcedElectionRestoresThePolicy(t *testing.T) {
	z := newZonedCluster(t, core.ClusterVersion, "---")
	z.define("s", core.Majority(3))
	s := z.c.ByName("s")
	mustPut(t, z.c, append(GoesAlone(s, 16), core.Change{Key: alonePrefix + "malformed", Value: []byte{4<<3 | 2, 1, 0}})...)
	forced := z.c.Alones()
	if len(forced) != 1 || forced[0].Stream != s.ID || forced[0].Disk != 16 || forced[0].Gen != 1 || forced[0].Policy != s.Policy {
		t.Fatalf("got the forced elections %+v", forced)
	}
	if got := forced[0].Ended(nil); len(got) != 1 {
		t.Errorf("without the stream, got the changes %+v", got)
	}
	z.must(Changed(KindChange{Stream: s.ID, Gen: 1, Members: s.Members[:1]}))
	mustPut(t, z.c, forced[0].Ended(z.c.ByName("s"))...)
	if target, _ := z.c.Target(s.ID); target != s.Policy || z.c.Alones() != nil {
		t.Errorf("got the policy %+v and the forced elections %+v", target, z.c.Alones())
	}
}

func TestWitnessVotesCountAgainstTheGrowthOfOneEntry(t *testing.T) {
	z := newZonedCluster(t, int(rulePlannedReplicas)-1, "--")
	var changes []core.Change
	for i := range growMax + 1 {
		changes = append(changes, core.Change{Define: &core.Definition{Name: fmt.Sprint("s", i), Policy: core.Majority(2)}})
	}
	mustPut(t, z.c, changes...)
	z.startNew("W")
	last := fmt.Sprint("s", growMax)
	if !again(t, z.c).Growing() || z.c.ByName(last).Witness.Disk != 0 || !strings.HasSuffix(z.c.Describe(), "growing\n") {
		t.Error("one entry has added all votes")
	}
	z.must(defines(0, growMax))
	joined := z.startNew("-")
	if got := len(z.c.copiesOn(joined)); got != growMax-1 || z.c.ByName(last).Witness.Disk == 0 {
		t.Errorf("the next entry has added %d replicas, want %d and the last vote", got, growMax-1)
	}
}

func TestDrainListsALimitedNumberOfStuckReplicas(t *testing.T) {
	z := newZonedCluster(t, core.ClusterVersion, "--")
	z.addPartitions(0, core.StuckMost+1, core.Mirror(2, core.FlushEach))
	z.must(Drain(core.Draining{Node: 2}))
	if l := planner.Leaving(z.c.View(), 2, planning(z.c)); l.Held != core.StuckMost+1 || len(l.Stuck) != core.StuckMost {
		t.Errorf("%d replicas are stuck and %d are listed", l.Held, len(l.Stuck))
	}
}
