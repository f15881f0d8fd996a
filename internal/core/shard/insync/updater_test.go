package insync_test

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/replica"
	"trine/internal/core/shard/insync"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/shardtest"
)

var (
	equal  = shardtest.Equal
	mirror = core.Definition{Policy: core.InSync(3, 2, core.FlushEach)}
)

func newUpdater(t *testing.T) (*shardtest.Node, *insync.Updater, func(*shardtest.Replica) *shardtest.Replica) {
	n, table := shardtest.NewNode(t, 3), &shardtest.Table[local.Replica]{}
	return n, new(insync.New(n.Env, table)), func(r *shardtest.Replica) *shardtest.Replica {
		table.Add(r.ID, r.Base())
		return r
	}
}

func TestChangesOfOneStepShareACommand(t *testing.T) {
	n, u, add := newUpdater(t)
	r, outdated := add(n.Leader(mirror, 1, 2, 3)), add(n.Leader(mirror, 1, 2, 3))
	n.Meta.Node(3).Alive = false
	u.Request(r.Base(), replica.InSyncChange{Epoch: 1, Disk: 30})
	u.Request(outdated.Base(), replica.InSyncChange{Epoch: 9, Disk: 20, Add: true})
	u.Request(n.Meta.Replica, replica.InSyncChange{Disk: 30, Add: true})
	u.Flush()
	u.Flush()
	equal(t, "addition of a fenced node", n.Metadata.Log.Calls(), "[Wished 30 false]")
	equal(t, "commands", n.Commit(nil), 1)
	equal(t, "results", [][]string{r.Log.Calls(), outdated.Log.Calls()}, "[[Wished 30 true] [Wished 20 false]]")
	u.Request(r.Base(), replica.InSyncChange{Disk: 20})
	u.Flush()
	n.Commit(&core.Error{Kind: core.Unknown})
	equal(t, "after a timeout", r.Log.Calls(), "[]")
	n.Meta.SetMember(false)
	u.Request(r.Base(), replica.InSyncChange{Disk: 20})
	u.Flush()
	equal(t, "before the registration", fmt.Sprint(r.Log.Calls(), len(n.Commands)), "[Wished 20 false] 0")
}

func TestFullFollowerLeavesOnlyIfTheStreamCanCommitWithoutIt(t *testing.T) {
	n, u, _ := newUpdater(t)
	for name, r := range map[string]*shardtest.Replica{
		"":             n.Follower(mirror, 2, 1, 3),
		"leader":       n.Leader(mirror, 1, 2, 3),
		"required":     n.Follower(core.Definition{Policy: core.InSync(3, 3, core.FlushEach)}, 2, 1, 3),
		"asynchronous": n.Follower(core.Definition{Policy: core.Primary(3, core.FlushEach)}, 2, 1, 3),
		"Raft":         n.Follower(core.Definition{Policy: core.Majority(3)}, 2, 1, 3),
	} {
		u.DiskFull(r.Base())
		u.Flush()
		equal(t, name, n.Commit(nil) == 1, name == "")
	}
}

func TestRaftLeaderReportsPromotedVotersEverySecond(t *testing.T) {
	n, u, _ := newUpdater(t)
	base := n.Leader(core.Definition{Policy: core.Majority(3)}, 1, 2, 3)
	r := &insync.Replica{Replica: base.Base()}
	report := func(after core.Time, want string) {
		t.Helper()
		n.Advance(after)
		incomplete := u.ReportVoters(r)
		u.Flush()
		equal(t, "incomplete, and commands", fmt.Sprint(incomplete, n.Commit(&core.Error{})), want)
	}
	report(0, "false 0")
	r.Def.Members[2].InSync, base.Log.Followers[2].InSync = false, false
	report(0, "true 0")
	base.Log.Followers[2].InSync = true
	report(core.Second-1, "true 0")
	report(1, "true 1")
	r.StepDown()
	report(core.Second, "false 0")
}

func TestOnlyLeadersContactTheirRemovedFollowers(t *testing.T) {
	n, u, add := newUpdater(t)
	all := []*shardtest.Replica{add(n.Leader(mirror, 1, 2, 3)), add(n.Follower(mirror, 3, 2, 1)), add(n.Leader(core.Definition{Policy: core.Majority(3)}, 1, 2, 3))}
	for _, r := range all {
		r.Def.Members[1].InSync = false
	}
	u.Reconsider(30)
	u.Reconsider(20)
	equal(t, "calls", [][]string{all[0].Log.Calls(), all[1].Log.Calls(), all[2].Log.Calls()}, "[[Reconnected 20] [] []]")
	equal(t, "marked", n.Marked(), true)
}

func TestEachRefusalReachesItsStreamAndAnUnknownResultNone(t *testing.T) {
	n, u, add := newUpdater(t)
	all := []*shardtest.Replica{add(n.Leader(mirror, 1, 2, 3)), add(n.Leader(mirror, 1, 2, 3)), add(n.Leader(mirror, 1, 2, 3))}
	for _, r := range slices.Backward(all) {
		u.Request(r.Base(), replica.InSyncChange{Epoch: 9, Disk: 20})
	}
	u.Flush()
	command := n.Commands[0]
	result := n.Apply(command.Data)
	command.Done(result, &core.Error{Kind: core.Unknown})
	command.Done([]byte{0xff}, nil)
	equal(t, "marked without a result", n.Marked(), false)
	command.Done(result, nil)
	for _, r := range all {
		equal(t, "calls", r.Log.Calls(), "[Wished 20 false]")
	}
	equal(t, "marked by the result", n.Marked(), true)
}

func TestEveryRequestToAddAFollowerGetsAResult(t *testing.T) {
	n, u, add := newUpdater(t)
	r := add(n.Leader(mirror, 1, 2, 3))
	for range 2 {
		for range 3 {
			u.Request(r.Base(), replica.InSyncChange{Epoch: 1, Disk: 20, Add: true})
			u.Flush()
		}
		equal(t, "proposed without a timeout", n.Commands[0].NoTimeout, true)
		equal(t, "commands", n.Commit(nil), 1)
		equal(t, "results", r.Log.Calls(), slices.Repeat([]string{"Wished 20 true"}, 3))
	}
}
