package modechange_test

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/shard/modechange"
	"trine/internal/core/shard/shardtest"
)

var equal = shardtest.Equal

type fixture struct {
	*shardtest.Node
	m    modechange.Manager
	base *shardtest.Replica
	r    *modechange.Replica
}

func newFixture(t *testing.T, p core.Policy) *fixture {
	f, table := &fixture{Node: shardtest.NewNode(t, 3)}, &shardtest.Table[modechange.Replica]{}
	f.m, f.base = modechange.New(f.Env, table, func(done func(error)) { done(nil) }), f.Follower(core.Definition{Name: "s", Policy: p}, 1, 2, 3)
	f.r = table.Add(f.base.ID, &modechange.Replica{Replica: f.base.Replica})
	return f
}

// sealed returns a mirror's leader that has committed the seal for a change to Raft.
func sealed(t *testing.T) *fixture {
	f := newFixture(t, core.Mirror(3, core.FlushEach))
	f.base.Elect()
	f.m.Advance(f.r)
	f.Apply(catalog.Put(f.Self, []core.Change{{Stream: "s", Alter: &core.Alteration{Policy: new(core.Majority(3))}}}))
	f.r.Redefine(f.Meta.Catalog.ByName("s"))
	f.base.Log.Refusal = &core.Error{}
	f.m.Advance(f.r)
	f.base.Log.Refusal = nil
	f.m.Advance(f.r)
	equal(t, "sealing before the retry", f.r.Sealing, false)
	f.Advance(1)
	f.m.Advance(f.r)
	f.m.Advance(f.r)
	equal(t, "sealing, entries and commands", fmt.Sprint(f.r.Sealing, f.r.Log.Tail().Last(), len(f.Commands)), "true 1 0")
	f.base.Commit()
	f.base.Log.Followers[0].Match = 1
	return f
}

func TestNextGenerationBeginsWithTheReplicasThatHaveTheSeal(t *testing.T) {
	for name, tt := range map[string]struct {
		second, third core.Index
		down          bool // the third
		want          string
	}{
		"all":                    {1, 1, false, "1 1"},
		"the third lags":         {1, 0, false, "0 1"},
		"the third is down":      {1, 0, true, "1 1"},
		"only a minority has it": {0, 0, true, "0 0"},
	} {
		f := sealed(t)
		if f.base.Log.Followers[1].Match, f.base.Log.Followers[2].Match = tt.second, tt.third; tt.down {
			f.Disconnect(3)
		}
		f.Marked()
		f.m.Advance(f.r)
		f.Advance(40*core.Millisecond - 1)
		f.m.Advance(f.r)
		early := len(f.Commands)
		f.Advance(1)
		equal(t, name+": marked after the wait", f.Marked(), true)
		f.m.Advance(f.r)
		if equal(t, name, fmt.Sprint(early, len(f.Commands)), tt.want); f.Commit(&core.Error{}) == 0 {
			continue
		}
		f.m.Advance(f.r)
		equal(t, name+": log", f.Logged(), "[sealed log for a replication mode change replication mode change failed; retrying]")
		equal(t, name+": retried", f.Commit(nil), 1)
		equal(t, name+": in sync", f.Meta.Catalog.First(f.r.ID)[2].InSync, tt.third == 1)
	}
}

// A reconnection makes the leader forget that a follower has the seal.
func TestLeaderDoesNotBecomeTheOnlyVoterIfTwoReplicasWereRequired(t *testing.T) {
	f := sealed(t)
	f.r.Def.Policy, f.r.Def.Members = core.InSync(2, 2, core.FlushEach), f.r.Def.Members[:2]
	f.base.Log.Followers[1].Match = 0
	f.Disconnect(2)
	f.m.Advance(f.r)
	equal(t, "commands without the follower", len(f.Commands), 0)
	f.base.Log.Followers[1].Match = 1
	f.m.Advance(f.r)
	equal(t, "commands with the follower", len(f.Commands), 1)
}

func TestReplicaKeepsItsLogUpToTheSealOnlyIfItCounts(t *testing.T) {
	for _, counts := range []bool{true, false} {
		f := sealed(t)
		f.base.Log.Followers[1].Match, f.base.Log.Followers[2].Match = 1, 1
		f.m.Advance(f.r)
		f.Commit(nil)
		_ = f.r.Propose(core.Entry{Kind: core.EntryQueue})
		f.r.Reset()
		f.Meta.Catalog.First(f.r.ID)[0].InSync = counts
		rec, last := f.m.Finish(f.r, func(e *core.Entry) { f.r.Apply(e) })
		equal(t, "last, commit index and entries", fmt.Sprint(last, rec.State.Commit, len(rec.Tail)), map[bool]string{true: "1 1 1", false: "0 0 0"}[counts])
		for gen, want := range map[core.Generation]string{1: "2 1", 2: "0 2"} {
			rec = &core.Recovered{Tail: []core.Entry{{Index: 1, Gen: 1}, {Index: 2, Gen: gen}}}
			cut := f.m.Truncate(f.Meta.Catalog.ByName("s"), rec)
			equal(t, "cut and remaining entries after a restart", fmt.Sprint(cut, len(rec.Tail)), want)
		}
	}
}

func TestForcedElectionIsRefusedUnlessTheMajorityIsLost(t *testing.T) {
	force := func(f *fixture, name string, node core.NodeID) (kind core.Kind) {
		f.m.Force(&core.Elect{Stream: name, Node: node}, func(err error) { kind = core.KindOf(err) })
		return kind
	}
	f, mirror := newFixture(t, core.Majority(3)), newFixture(t, core.Mirror(3, core.FlushEach))
	f.Define(core.Definition{Name: "remote", Policy: core.Majority(1)}, 2)
	equal(t, "errors", []core.Kind{force(f, "s", 1), force(f, "s", 2), force(f, "missing", 1), force(f, "remote", 1), force(mirror, "s", 1)},
		[]core.Kind{core.Conflict, core.Invalid, core.NotExist, core.NotExist, core.Invalid})
	equal(t, "needs force", []bool{f.m.NeedsForce(&core.Elect{Stream: "s"}), f.m.NeedsForce(&core.Elect{}), f.m.NeedsForce(nil),
		mirror.m.NeedsForce(&core.Elect{Stream: "s"})}, "[true false false false]")
	f.Meta.Node(3).Alive, f.base.IsInterrupted = false, true
	remains := func() (got string) {
		f.m.Remains("s", func(r core.Remains, err error) {
			got = fmt.Sprint(r.Votes, r.Living, r.Away, r.Leader, r.Partly, r.Epoch, core.KindOf(err))
		})
		return got
	}
	equal(t, "remains", remains(), "3 [2] [3] 1 true 0 ok")
	f.base.Add("m")
	f.base.Log.Disks, f.Meta.Node(2).Alive = []core.DiskID{90, 30, 20, 10}, false
	equal(t, "without a majority", remains(), "4 [] [2 3] 0 true 1 ok")
	f.Meta.Node(2).Alive, f.Meta.Node(3).Alive = true, true
	equal(t, "with a majority", remains(), "4 [2 3] [] 1 true 1 ok")
	f.Meta.Node(3).Removed = true
	equal(t, "with a removed node", remains(), "4 [2] [] 0 true 1 ok")
	f.m = modechange.New(f.Env, &shardtest.Table[modechange.Replica]{}, func(done func(error)) { done(&core.Error{Kind: core.NoLeader}) })
	equal(t, "without the latest metadata", []any{remains(), force(f, "s", 2)}, []any{fmt.Sprint("0 [] [] 0 false 0 ", core.NoLeader), core.NoLeader})
}

func TestForcedReplicaContinuesAloneAndChangesBack(t *testing.T) {
	f := newFixture(t, core.Majority(3))
	f.Apply(catalog.Fence(shardtest.Process(2)))
	f.Apply(catalog.Fence(shardtest.Process(3)))
	_ = f.r.Propose(core.Entry{Kind: core.EntryQueue})
	f.m.Force(&core.Elect{Stream: "s", Node: 1, Force: true}, func(err error) { equal(t, "error", err, nil) })
	f.Commit(nil)
	tick := func(when string, err error, want string) {
		t.Helper()
		f.m.Tick()
		f.m.Tick()
		equal(t, when, fmt.Sprint(f.Commit(err), f.r.Forced), want)
	}
	tick("with unflushed entries", nil, "0 true")
	f.base.Commit()
	tick("timeout", &core.Error{}, "1 true")
	equal(t, "log", f.Logged(), "[forcing this replica to become leader without the rest of its Raft group forced election failed; retrying]")
	tick("flushed", nil, "1 true")
	def := f.Meta.Catalog.ByName("s")
	equal(t, "alone", fmt.Sprint(def.Gen, def.Policy.Raft(), def.Epoch > 1024), "2 false true")
	f.m.Finish(f.r, nil)
	tick("before it leads", nil, "0 false")
	f.base.Elect()
	tick("as the leader, with a timeout", &core.Error{}, "1 false")
	tick("as the leader", nil, "1 false")
	equal(t, "changes back", f.Meta.Catalog.ByName("s").Changing, true)
	tick("while it changes back", nil, "0 false")
}

func TestOnlyTheLeaderOfAStreamSeals(t *testing.T) {
	f := newFixture(t, core.Mirror(3, core.FlushEach))
	f.r.Def.Changing = true
	f.m.Advance(f.r)
	f.Metadata.Elect()
	f.m.Advance(&modechange.Replica{Replica: f.Metadata.Replica})
	equal(t, "entries", f.r.Log.Tail().Last()+f.Metadata.Log.Tail().Last(), 0)
	f = sealed(t)
	f.base.Log.Followers[1].Match, f.base.Log.Followers[2].Match = 1, 1
	f.m.Advance(f.r)
	f.Commit(nil)
	f.m.Advance(f.r)
	equal(t, "commands after a success", len(f.Commands), 0)
}

func TestReplicaWithAnotherEntryAtTheSealKeepsOnlyWhatItHasApplied(t *testing.T) {
	for kind, want := range map[core.EntryKind]core.Index{core.EntrySeal: 1, core.EntryQueue: 0} {
		f := sealed(t)
		f.base.Log.Followers[1].Match, f.base.Log.Followers[2].Match = 1, 1
		f.m.Advance(f.r)
		f.Commit(nil)
		f.r.Reset()
		f.r.Log.Tail().Entry(1).Kind = kind
		_, last := f.m.Finish(f.r, func(e *core.Entry) { f.r.Apply(e) })
		equal(t, "last", last, want)
	}
}

func TestNextLogBeginsAfterTheCheckpoint(t *testing.T) {
	f := newFixture(t, core.Mirror(3, core.FlushEach))
	f.base.Add("a")
	f.base.Add("b")
	f.r.Checkpoint = &core.Checkpoint{Index: 1}
	rec, _ := f.m.Finish(f.r, nil)
	equal(t, "entries", len(rec.Tail), 1)
	equal(t, "cut", f.m.Truncate(&core.Stream{ID: f.r.ID, Gen: 9}, rec), 2)
}

func TestForcedElectionWaitsForMembershipAndYieldsToALeader(t *testing.T) {
	f := newFixture(t, core.Majority(3))
	f.Meta.Node(2).Alive, f.Meta.Node(3).Alive = false, false
	f.m.Force(&core.Elect{Stream: "s", Node: 1, Force: true}, func(error) {})
	changes := catalog.GoesAlone(f.Meta.Catalog.ByName("s"), f.Self.Disk)
	for i := range changes {
		changes[i].Copied = true
	}
	equal(t, "command for read-only metadata", f.Commands[0].Data, catalog.Put(f.Self, changes))
	f.Commit(nil)
	f.Meta.SetMember(false)
	f.m.Tick()
	equal(t, "before it has registered", f.r.Forced, false)
	f.Meta.SetMember(true)
	f.Meta.Node(2).Alive, f.base.Log.State.Leader = true, 20
	f.m.Tick()
	equal(t, "with a leader", fmt.Sprint(f.r.Forced, len(f.Commands)), "false 0")
	f.Disconnect(2)
	f.Take()
	f.m.Tick()
	equal(t, "with an unreachable leader: commands and warnings", fmt.Sprint(f.Commit(nil), len(f.Logged())), "1 0")
}

func TestNewLeaderAppendsItsOwnSeal(t *testing.T) {
	f := sealed(t)
	f.r.StepDown()
	f.Advance(1)
	f.m.Advance(f.r)
	equal(t, "entries", f.r.Log.Tail().Last(), 2)
}

func TestMetadataLeaderEndsAForcedElectionThatIsNoLongerNeeded(t *testing.T) {
	for name, change := range map[string]func(*fixture){
		"deleted":      func(f *fixture) { f.Apply(catalog.Put(f.Self, []core.Change{{Stream: "s"}})) },
		"changed back": func(f *fixture) { f.Meta.Catalog.ByName("s").Changing = false },
	} {
		f := newFixture(t, core.Majority(3))
		f.Apply(catalog.Put(f.Self, catalog.GoesAlone(f.r.Def, f.Self.Disk)))
		change(f)
		f.m.Tick()
		equal(t, name+": commands of a follower", len(f.Commands), 0)
		f.Metadata.Elect()
		f.m.Tick()
		equal(t, name, []int{f.Commit(nil), len(f.Meta.Catalog.Alones())}, "[1 0]")
	}
}
