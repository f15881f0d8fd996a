package elections_test

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/election"
	"trine/internal/core/replica"
	"trine/internal/core/shard/elections"
	"trine/internal/core/shard/shardtest"
)

var equal = shardtest.Equal

type fixture struct {
	*shardtest.Node
	m     elections.Manager
	table shardtest.Table[elections.Replica]
}

func newFixture(t *testing.T, witness bool) *fixture {
	f := &fixture{Node: shardtest.NewNode(t, 3)}
	f.m = elections.New(f.Env, &f.table, witness)
	return f
}

func (f *fixture) add(at ...core.NodeID) (*elections.Replica, *shardtest.Log) {
	r := f.Follower(core.Definition{Policy: core.Majority(3)}, at...)
	return f.table.Add(r.ID, &elections.Replica{Replica: r.Base()}), r.Log
}

// campaignsAfter returns how long it takes until a log campaigns, or -1 if it does not within ten seconds.
func (f *fixture) campaignsAfter(l *shardtest.Log) core.Time {
	for d := core.Time(0); d < 10*core.Second; d += core.Millisecond {
		if slices.Contains(l.Calls(), "Campaign") {
			return d
		}
		f.Advance(core.Millisecond)
	}
	return -1
}

func TestFirstHealthyVoterCampaignsFirstAfterAFailure(t *testing.T) {
	for name, tt := range map[string]struct {
		at       []core.NodeID
		change   func(*fixture, *elections.Replica)
		promptly bool
	}{
		"next in order":         {[]core.NodeID{2, 1, 3}, func(*fixture, *elections.Replica) {}, true},
		"last in order":         {[]core.NodeID{2, 3, 1}, func(*fixture, *elections.Replica) {}, false},
		"after a penalized one": {[]core.NodeID{2, 3, 1}, func(f *fixture, _ *elections.Replica) { f.Report(3, core.Health{Penalty: 1}) }, true},
		"corrupt":               {[]core.NodeID{2, 1, 3}, func(_ *fixture, r *elections.Replica) { r.SetCorrupt(true) }, false},
	} {
		f := newFixture(t, false)
		r, log := f.add(tt.at...)
		_, other := f.add(3, 1, 2)
		tt.change(f, r)
		f.Fail(2)
		f.m.LeaderFailed(20)
		after := f.campaignsAfter(log)
		equal(t, name, fmt.Sprint(after >= 0, after == 0, other.State.Leader), fmt.Sprint(true, tt.promptly, 30))
	}
}

func TestWitnessAndDroppedReplicaNeverCampaign(t *testing.T) {
	for _, witness := range []bool{true, false} {
		f := newFixture(t, witness)
		r, log := f.add(2, 1, 3)
		if !witness {
			r.Drop()
		}
		f.m.LeaderFailed(20)
		equal(t, "campaign", f.campaignsAfter(log), -1)
	}
}

func TestVoterCampaignsSoonerIfTheCandidateLacksEntries(t *testing.T) {
	for index, want := range []bool{true, false} {
		f := newFixture(t, false)
		r, log := f.add(2, 3, 1)
		_ = r.Propose(core.Entry{Kind: core.EntryQueue})
		f.Fail(2)
		f.m.LeaderFailed(20)
		f.m.PreVoted(r, &core.Replicate{LogEpoch: 1, Index: core.Index(index)})
		f.Advance(0)
		equal(t, "campaigned at once", f.campaignsAfter(log) == 0, want)
	}
}

func TestOpenedReplicaCampaignsUnlessItsLeaderIsReachable(t *testing.T) {
	f := newFixture(t, false)
	r, log := f.add(1, 2, 3)
	log.State.Leader = 20
	f.m.Opened(r)
	f.m.Reconnected(30)
	equal(t, "with a leader", f.campaignsAfter(log), -1)
	f.Disconnect(2)
	f.m.Opened(r)
	equal(t, "with an unreachable leader", f.campaignsAfter(log), election.OpenWait)
	log.State.Leader = 30
	f.campaignsAfter(log)
	log.State.Leader = 0
	f.m.Reconnected(30)
	equal(t, "after a new connection", f.campaignsAfter(log), election.OpenWait)
	r, log = f.add(1, 2, 3)
	f.m.Reopened(r)
	equal(t, "first member after a mode change", log.Calls(), "[Campaign]")
	r, log = f.add(3, 1, 2)
	log.State.Leader = 0
	f.m.Reopened(r)
	equal(t, "another member", f.campaignsAfter(log) >= election.OpenWait, true)
}

func TestReplicasBeyondTheLimitStartDormant(t *testing.T) {
	f := newFixture(t, false)
	template, log := f.add(1, 2, 3)
	log.State.Leader = 0
	all := make([]elections.Replica, 2048+600)
	dormant := func() (count int) {
		for i := range all {
			if all[i].Dormant {
				count++
			}
		}
		return count
	}
	for i := range all {
		all[i].Replica = template.Replica
		f.m.Opened(&all[i])
	}
	f.Meta.SetMember(false)
	f.m.Tick()
	equal(t, "before the registration", dormant(), 600)
	f.Meta.SetMember(true)
	f.m.Tick()
	equal(t, "while the searches continue", dormant(), 600-32)
	log.State.Leader = 20
	f.Advance(core.Minute)
	log.State.Leader = 0
	equal(t, "a new replica waits for its turn", f.m.StartsDormant(template), true)
	f.m.Tick()
	equal(t, "after they have ended", dormant(), 600-32-512)
	template.SetCorrupt(true)
	equal(t, "a corrupt replica waits", f.m.StartsDormant(template), false)
}

func TestOnlyLeaderMessagesOfAFailedNodeAndVotesOfAnEmptyReplicaAreIgnored(t *testing.T) {
	f := newFixture(t, false)
	r, _ := f.add(2, 1, 3)
	ignored := func(r *elections.Replica, empty bool) (list []core.ReplicateType) {
		for _, kind := range []core.ReplicateType{core.RepAppend, core.RepHeartbeat, core.RepQuiet, core.RepVote, core.RepPreVote, core.RepVoteAnswer} {
			if f.m.Ignores(r, f.Peers.Get(2), &core.Replicate{Type: kind, From: 20}, empty) {
				list = append(list, kind)
			}
		}
		return list
	}
	f.Fail(2)
	equal(t, "from its current leader", ignored(r, true), "[]")
	f.m.LeaderFailed(20)
	f.Meta.SetMember(false)
	equal(t, "from its former leader", ignored(r, false), []core.ReplicateType{core.RepAppend, core.RepHeartbeat, core.RepQuiet})
	equal(t, "empty metadata replica", ignored(&elections.Replica{Replica: f.Meta.Replica}, true), []core.ReplicateType{core.RepVote, core.RepPreVote})
}

func TestRemovedReplicaVotesUntilItsLeaderReleasesIt(t *testing.T) {
	f := newFixture(t, false)
	r, log := f.add(2, 3, 1)
	members := r.Def.Members
	r.Def.Members = members[:2]
	f.Meta.SetMember(false)
	equal(t, "kept while empty, during the replay of the metadata", f.m.Retire(r, r.Def), false)
	f.Meta.SetMember(true)
	equal(t, "kept while empty, as a first voter", f.m.Retire(r, r.Def), true)
	_ = r.Propose(core.Entry{Kind: core.EntryQueue})
	equal(t, "kept", []bool{f.m.Retire(r, nil), f.m.Retire(r, &core.Stream{Gen: 2}), f.m.Retire(r, r.Def), f.m.Retire(r, r.Def), f.m.Retired(r)},
		"[false false true true false]")
	f.Advance(2 * core.Second)
	sent := shardtest.Sent[*core.Replicate](f.Take())
	equal(t, "questions", fmt.Sprint(len(sent), sent[0].To, sent[0].Epoch, sent[0].Index), "2 20 2 1")
	log.State.Released = true
	equal(t, "released", []bool{f.m.Retired(r), f.m.Retire(r, r.Def)}, "[true false]")
	r.Def.Members = members
	equal(t, "placed here again", f.m.Retired(r), false)
	f.Advance(core.Minute)
	equal(t, "retiring and questions", fmt.Sprint(r.Retiring, len(f.Take().Sends)), "false 0")
	from := func(d core.DiskID) bool { return r.FromRetiring(&core.Replicate{From: d}) }
	equal(t, "a follower recognizes it", from(40), false)
	r.Lead(&replica.Status{}, 0)
	r.Def.Witness.Disk = 50
	equal(t, "a leader recognizes it", []bool{from(30), from(40), from(50)}, "[false true false]")
}

func TestOnlyAppendsOfAFailedFormerLeaderAreIgnored(t *testing.T) {
	f := newFixture(t, false)
	r, _ := f.add(3, 2, 1)
	ignores := func() bool {
		return f.m.Ignores(r, f.Peers.Get(2), &core.Replicate{Type: core.RepAppend, From: 20}, false)
	}
	equal(t, "alive", ignores(), false)
	f.Fail(2)
	equal(t, "failed", ignores(), true)
}

func TestLeaderIgnoresAStalledVoterOnlyIfTheOthersCanReplaceIt(t *testing.T) {
	for name, tt := range map[string]struct {
		voters, unreachable, down []core.NodeID
		from                      core.NodeID // the disk of node 2 has stalled
		want                      bool
	}{
		"only the others have a majority": {[]core.NodeID{1, 2, 3, 4, 5}, []core.NodeID{3, 4}, nil, 2, true},
		"answer of a healthy voter":       {[]core.NodeID{1, 2, 3, 4, 5}, []core.NodeID{3, 4}, nil, 5, false},
		"the leader has a majority":       {[]core.NodeID{1, 2, 3, 4, 5}, []core.NodeID{3}, nil, 2, false},
		"one of the others is down":       {[]core.NodeID{1, 2, 3, 4, 5}, []core.NodeID{3}, []core.NodeID{4}, 2, false},
		"no link is cut":                  {[]core.NodeID{1, 2, 3, 4, 5}, nil, []core.NodeID{3, 4}, 2, false},
		"three voters":                    {[]core.NodeID{1, 2, 3}, []core.NodeID{3}, nil, 2, false},
	} {
		n := shardtest.NewNode(t, 5)
		m := elections.New(n.Env, &shardtest.Table[elections.Replica]{}, false)
		r := n.Leader(core.Definition{Policy: core.Majority(len(tt.voters))}, tt.voters...)
		n.Disconnect(slices.Concat(tt.unreachable, tt.down)...)
		n.Report(1, core.Health{Unreachable: tt.unreachable})
		n.Report(2, core.Health{Disk: core.DiskStalled})
		answer := &core.Replicate{Type: core.RepHeartbeatAnswer}
		equal(t, name, m.Ignores(&elections.Replica{Replica: r.Base()}, n.Peers.Get(tt.from), answer, false), tt.want)
	}
}

func TestReconnectionStartsNoElectionInADormantGroup(t *testing.T) {
	for _, dormant := range []bool{true, false} {
		f := newFixture(t, false)
		r, log := f.add(1, 2, 3)
		r.Dormant, log.State.Leader = dormant, 0
		f.m.Reconnected(20)
		equal(t, "campaigns", f.campaignsAfter(log) >= 0, !dormant)
	}
}

func TestReleasedReplicaIsRetiredOnlyOnAMember(t *testing.T) {
	f := newFixture(t, false)
	r, log := f.add(2, 3, 1)
	r.Def, r.Retiring, log.State.Released = f.Define(core.Definition{Policy: core.Mirror(2, core.FlushEach)}, 2, 3), true, true
	for _, member := range []bool{false, true} {
		f.Meta.SetMember(member)
		equal(t, "retired", f.m.Retired(r), member)
	}
}

func TestLeaderThatStepsDownCampaignsOnlyAmongManyGroups(t *testing.T) {
	for groups, want := range map[int]bool{1: false, 2100: true} {
		f := newFixture(t, false)
		for range groups {
			f.add(1, 2, 3)
		}
		r, log := f.add(1, 2, 3)
		log.State.Leader = 0
		f.m.SteppedDown(r)
		equal(t, "campaigns", f.campaignsAfter(log) > 0, want)
	}
}

func TestDormantReplicasWaitWhileIdleLeadersAreAnnounced(t *testing.T) {
	f := newFixture(t, false)
	searching, searchingLog := f.add(1, 2, 3)
	r, log := f.add(1, 2, 3)
	searchingLog.State.Leader, log.State.Leader = 0, 0
	for !f.m.StartsDormant(searching) {
		f.m.Opened(&elections.Replica{Replica: searching.Replica})
	}
	f.m.Opened(r)
	f.m.LeadersAnnounced([]core.Lead{{Stream: r.ID}})
	f.m.Tick()
	equal(t, "dormant during the announcements", r.Dormant, true)
	f.Advance(core.Second)
	f.m.LeadersAnnounced([]core.Lead{{Stream: searching.ID}})
	f.m.Tick()
	equal(t, "dormant after the result of an election", r.Dormant, false)
}
