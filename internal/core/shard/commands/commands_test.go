package commands_test

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/shard/commands"
	"trine/internal/core/shard/shardtest"
)

var equal = shardtest.Equal

type fixture struct {
	*shardtest.Node
	x       commands.Executor
	results []core.Kind
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{Node: shardtest.NewNode(t, 3)}
	f.x = commands.Executor{Env: f.Env, Supported: core.ClusterVersion, Sync: func(done func(error)) { done(nil) }}
	return f
}

// newFixtureAt returns a fixture with empty metadata of a cluster version.
func newFixtureAt(t *testing.T, version int) *fixture {
	f := newFixture(t)
	f.Meta.Catalog = catalog.New(1, f.Meta.Catalog.Voters())
	f.Apply(catalog.Raise(core.Raise{To: version}))
	f.Meta.Version = version
	return f
}

func (f *fixture) done(err error)                 { f.results = append(f.results, core.KindOf(err)) }
func (f *fixture) put(_ core.Revision, err error) { f.done(err) }

func (f *fixture) expect(when string, want ...core.Kind) {
	f.T.Helper()
	equal(f.T, when, f.results, want)
	f.results = nil
}

// propagate lets all nodes apply the metadata.
func (f *fixture) propagate() {
	f.Metadata.Applied = f.Meta.Catalog.Applied()
	for _, p := range f.Peers.All {
		f.Lease.Observe(p, &core.Beat{Applied: f.Metadata.Applied})
	}
	f.Lease.Flush()
}

func TestAppliedChangeIsReportedOnceItIsInEffectEverywhere(t *testing.T) {
	f := newFixture(t)
	change := core.Change{Key: "k", Value: []byte{1}}
	f.x.Put([]core.Change{change}, f.put)
	f.Commit(&core.Error{Kind: core.Unknown})
	f.expect("timeout", core.Unknown)
	f.x.Put([]core.Change{change}, f.put)
	f.x.Put([]core.Change{{Stream: "missing"}}, f.put)
	f.x.Put([]core.Change{{Key: "other", Value: []byte{1}, NoWait: true}}, f.put)
	f.Commit(nil)
	f.expect("applied here", core.OK)
	f.propagate()
	f.expect("applied everywhere", core.OK, core.NotExist)
}

func TestNewRaftGroupWaitsForASecondNode(t *testing.T) {
	f := newFixture(t)
	define := []core.Change{{Define: &core.Definition{Name: "s", Policy: core.Majority(3)}}}
	retry := func(times int) {
		for range times {
			f.Advance(250 * core.Millisecond)
			equal(t, "repeated commands", f.Commit(nil), 1)
		}
	}
	f.Apply(catalog.Fence(shardtest.Process(3)))
	f.Apply(catalog.HandOver(shardtest.Process(2)))
	f.x.PutLocal(define, f.put)
	f.Commit(nil)
	retry(19)
	f.expect("before five seconds")
	retry(1)
	f.expect("after five seconds", core.Unavailable)

	f.x.PutLocal(define, f.put)
	f.Commit(nil)
	restarted := shardtest.Process(3)
	restarted.Incarnation++
	f.Apply(catalog.RegisterRun(restarted, catalog.Registration{Newest: core.ClusterVersion}))
	retry(1)
	f.expect("after a node has returned", core.OK)
	equal(t, "replicas", len(f.Meta.Catalog.ByName("s").Members), 2)
}

func TestStreamIsReturnedWithItsRaftLeader(t *testing.T) {
	f, got := newFixture(t), []string{}
	for range 2 {
		f.x.ChangeStream("define", "s", core.Change{Define: &core.Definition{Name: "s", Policy: core.Majority(3), At: []core.NodeID{2, 1, 3}}},
			func(def *core.Stream, err error) {
				got = append(got, fmt.Sprint(def.Leader, err == nil || core.AsError("", err).Op == "define"))
			})
	}
	f.Commit(nil)
	equal(t, "before it has propagated", len(got), 0)
	f.propagate()
	equal(t, "results", got, "[2 true 2 true]")
}

func TestEachRequestIsProposedInTheOldestVersion(t *testing.T) {
	zoned := core.Mirror(2, core.FlushEach).WithMinZones(2)
	put := func(c core.Change) func(*fixture) { return func(f *fixture) { f.x.Put([]core.Change{c}, f.put) } }
	operate := func(o core.Operation) func(*fixture) { return func(f *fixture) { f.x.Operate(&o, f.done) } }
	for name, request := range map[string]func(*fixture){
		"rename":  put(core.Change{Stream: "a", To: "b"}),
		"zones":   put(core.Change{Define: &core.Definition{Policy: zoned}}),
		"link":    put(core.Change{Define: &core.Definition{Role: core.RoleFollowing}}),
		"options": put(core.Change{Define: &core.Definition{Queue: &core.QueueSettings{QueueOptions: core.QueueOptions{TrackReturns: true}}}}),
		"tiering": put(core.Change{Define: &core.Definition{Keep: core.Keep{Tier: core.Tiering{Upload: true}}}}),
		"timeout": operate(core.Operation{FailureTimeoutMs: 2000}),
		"repair":  operate(core.Operation{RepairAfterMs: new(int64(0))}),
		"drain":   operate(core.Operation{Drain: &core.Draining{Node: 2}}),
		"remove":  operate(core.Operation{Remove: &core.Removal{Node: 2}}),
	} {
		f := newFixtureAt(t, core.OldestVersion)
		request(f)
		equal(t, name+": commands", len(f.Commands), 1)
		f.expect(name + ": results before the commit")
	}
}

func TestChangeToMajorityCannotWeakenTheMinimumInAnyVersion(t *testing.T) {
	for _, version := range []int{core.OldestVersion, core.ClusterVersion} {
		for _, tt := range []struct {
			minimum, replicas int
			copied            bool
			want              core.Kind
		}{
			{3, 5, false, core.Invalid},
			{3, 4, false, core.Invalid},
			{3, 3, false, core.OK},
			{2, 5, false, core.OK},
			{3, 5, true, core.OK},
		} {
			f := newFixtureAt(t, version)
			for n := range core.NodeID(3) {
				f.Apply(catalog.RegisterRun(shardtest.Process(n+1), catalog.Registration{Newest: core.ClusterVersion}))
			}
			f.Define(core.Definition{Name: "s", Policy: core.InSync(3, tt.minimum, core.FlushEach)}, 1, 2, 3)
			alteration := &core.Alteration{Policy: new(core.Majority(tt.replicas))}
			f.x.PutLocal([]core.Change{{Stream: "s", Alter: alteration, Copied: tt.copied}}, f.put)
			f.Commit(nil)
			f.expect(fmt.Sprintf("%+v in version %d", tt, version), tt.want)
		}
	}
}

func TestMoveIsRefusedIfItWouldStrandTheStream(t *testing.T) {
	f := newFixture(t)
	name := f.Define(core.Definition{Policy: core.Single(core.FlushEach)}, 2).Name
	f.x.Move("missing", []core.NodeID{1}, f.done)
	f.x.Move(name, []core.NodeID{1}, f.done)
	f.Commit(nil)
	f.expect("applied here", core.NotExist)
	f.propagate()
	f.expect("applied everywhere", core.OK)
	name = f.Define(core.Definition{Policy: core.Majority(3)}, 1, 2, 3).Name
	f.Fail(3)
	f.x.Move(name, []core.NodeID{1, 3}, f.done)
	equal(t, "commands and errors for a move that needs the failed node", []int{len(f.Commands), len(f.results)}, "[0 1]")
}

func TestRemovalIdentifiesTheRunningProcess(t *testing.T) {
	f := newFixture(t)
	f.x.Operate(&core.Operation{Remove: &core.Removal{Node: 2}}, f.done)
	f.x.Operate(&core.Operation{Elect: &core.Elect{Stream: "s", Node: 3}}, f.done)
	equal(t, "removal", f.Commands[0].Data, catalog.Remove(core.Removal{Node: 2, Run: shardtest.Process(2)}))
	equal(t, "election", f.Commands[1].Data, catalog.Decide("s", 30))
}

func TestVersionIsRaisedOnlyIfAllNodesSupportIt(t *testing.T) {
	f := newFixture(t)
	raise := func(to int) {
		f.x.Operate(&core.Operation{Raise: &core.Raise{To: to}}, f.done)
		f.Commit(nil)
	}
	raise(core.ClusterVersion + 1)
	raise(core.ClusterVersion)
	f.x.Supported++
	raise(core.ClusterVersion + 1)
	f.x.Sync = func(done func(error)) { done(&core.Error{Kind: core.NoLeader}) }
	raise(core.ClusterVersion)
	f.expect("results", core.Invalid, core.OK, core.Unavailable, core.NoLeader)
}

func TestOldNodePreventsOnlyAHigherVersion(t *testing.T) {
	f := newFixtureAt(t, core.OldestVersion)
	f.Apply(catalog.RegisterRun(f.Self, catalog.Registration{Newest: core.OldestVersion}))
	f.x.Operate(&core.Operation{Raise: &core.Raise{To: core.ClusterVersion}}, f.done)
	f.expect("unsupported", core.Unavailable)
	f.x.Operate(&core.Operation{Raise: &core.Raise{To: core.OldestVersion}}, f.done)
	equal(t, "commands for the current version", len(f.Commands), 1)
}

func TestNodeWithALongLeaseMustBeDrainedBeforeItsRemoval(t *testing.T) {
	f := newFixture(t)
	f.PromiseLongLease()
	f.x.Operate(&core.Operation{Remove: &core.Removal{Node: 2}}, f.done)
	f.expect("running", core.Unavailable)
	f.Apply(catalog.Drain(core.Draining{Node: 2}))
	f.x.Operate(&core.Operation{Remove: &core.Removal{Node: 2}}, f.done)
	equal(t, "commands once it is draining", len(f.Commands), 1)
}
