package replica

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
)

// raftGrants reports whether a replica grants a request for a vote or pre-vote from a candidate with a long log.
func raftGrants(r Copy, kind core.ReplicateType, from core.DiskID, epoch core.Epoch) bool {
	sent := raftExchange(r, core.Replicate{Type: kind, From: from, Epoch: epoch, Index: 9, LogEpoch: 2})
	return slices.ContainsFunc(sent, func(m *core.Replicate) bool {
		return (m.Type == core.RepVoteAnswer || m.Type == core.RepPreVoteAnswer) && !m.Reject
	})
}

// raftCampaigns reports whether a replica starts an election when it is asked to.
func raftCampaigns(r Copy, now core.Time) bool {
	r.Campaign(now)
	sent, _ := flush(r)
	return len(sent) > 0
}

func TestRaftVoteSurvivesARestartUnlessTheFloorIsHigher(t *testing.T) {
	for floor, want := range map[core.Epoch]bool{2: false, 3: false, 4: true} {
		r := openRaft(t, Config{Self: 2, Floor: floor}, &core.Recovered{State: core.HardState{Epoch: 3, Vote: 1}})
		raftEqual(t, fmt.Sprint("voted for another candidate with floor ", floor), raftGrants(r, core.RepVote, 3, max(3, floor)), want)
	}
}

func TestRaftRestartedReplicaRewritesNothingAndDoesNotLead(t *testing.T) {
	r := openRaft(t, Config{Self: 1, First: 1, Born: true}, &core.Recovered{Tail: raftLog(0, 1, 1)})
	var rd Ready
	r.Ready(&rd)
	raftEqual(t, "writes", len(rd.Writes), 0)
	raftEqual(t, "leads", r.Status().Leads, false)
}

func TestRaftDoubtfulReplicaTakesNoPartInElections(t *testing.T) {
	r := openRaft(t, Config{Self: 2, Doubtful: true}, nil)
	raftEqual(t, "voted", raftGrants(r, core.RepVote, 1, 2), false)
	raftEqual(t, "confirmed a leader", len(raftExchange(r, core.Replicate{Type: core.RepReadIndex})), 0)
	for range 2 * electionTicks {
		r.Tick(core.Hour)
	}
	raftEqual(t, "campaigned", raftCampaigns(r, core.Hour), false)
}

func TestRaftOnlyASoleVoterTrustsItsDamagedLog(t *testing.T) {
	for _, tt := range []struct {
		voters raftIDs
		want   bool
	}{{raftIDs{1}, true}, {raftIDs{2}, false}, {raftIDs{1, 2}, false}} {
		r, err := NewRaft(Config{Self: 1, Gen: 1, Members: raftMemberList(tt.voters...), Doubtful: true}, nil)
		if err != nil {
			t.Fatal(err)
		}
		raftEqual(t, fmt.Sprint("level with voters ", tt.voters), r.Status().Level, tt.want)
	}
}

func TestRaftSoleVoterIsElectedWithOneWrite(t *testing.T) {
	c := raftOpen(t, 1, Config{})
	c.leader.Campaign(c.now)
	var rd Ready
	if c.leader.Ready(&rd); len(rd.Writes) != 1 {
		t.Fatalf("got %+v, want a write of the vote", rd)
	}
	c.leader.Persisted(rd.Writes[0].ID)
	c.leader.Ready(&rd)
	raftEqual(t, "leads", c.leader.Status().Leads, true)
}

func TestRaftFollowerDropsALeaderThatCampaignsForALaterEpoch(t *testing.T) {
	for _, tt := range []struct {
		from, leader core.DiskID
		epoch        core.Epoch
	}{{from: 1, epoch: 3, leader: 0}, {from: 1, epoch: 2, leader: 1}, {from: 3, epoch: 3, leader: 1}} {
		r := raftFollower(t, Config{})
		raftEqual(t, fmt.Sprintf("%+v: granted", tt), raftGrants(r, core.RepPreVote, tt.from, tt.epoch), tt.leader == 0)
		raftEqual(t, fmt.Sprintf("%+v: leader", tt), r.Status().Leader, tt.leader)
	}
}

func TestRaftForgetDropsOnlyTheNamedLeader(t *testing.T) {
	for suspect, want := range map[core.DiskID]core.DiskID{0: 0, 1: 0, 3: 1} {
		r := raftFollower(t, Config{})
		r.Forget(core.Hour, suspect)
		raftEqual(t, fmt.Sprint("leader after forgetting ", suspect), r.Status().Leader, want)
		raftEqual(t, fmt.Sprint("voted after forgetting ", suspect), raftGrants(r, core.RepVote, 3, 3), want == 0)
	}
}

func TestRaftTransferIsRecognizedOnlyInRequestsForVotes(t *testing.T) {
	for kind, want := range map[core.ReplicateType]bool{core.RepVote: true, core.RepPreVote: true, core.RepHeartbeat: false} {
		raftEqual(t, fmt.Sprint(kind, " with the context"), Transfer(&core.Replicate{Type: kind, Context: []byte(transferContext)}), want)
		raftEqual(t, fmt.Sprint(kind, " without it"), Transfer(&core.Replicate{Type: kind}), false)
	}
}

func TestRaftVoterDoesNotCampaignDuringTheElection(t *testing.T) {
	for name, before := range map[string]core.HardState{"first vote in the epoch": {Epoch: 2}, "same candidate again": {Epoch: 1, Vote: 1}} {
		r := openRaft(t, Config{Self: 2}, &core.Recovered{State: before})
		raftGrants(r, core.RepVote, 1, 2)
		raftEqual(t, name+": campaigned early", raftCampaigns(r, core.Hour+ballotWait-1), false)
		raftEqual(t, name+": campaigned after the wait", raftCampaigns(r, core.Hour+ballotWait), true)
	}
	r := openRaft(t, Config{Self: 2}, nil)
	raftGrants(r, core.RepVote, 1, 2)
	raftExchange(r, core.Replicate{Type: core.RepHeartbeat})
	r.Forget(core.Hour, 1)
	raftEqual(t, "campaigned after the winner was lost", raftCampaigns(r, core.Hour), true)
}

func TestRaftCandidateRetriesEarlyOnlyAfterARejectedVote(t *testing.T) {
	for _, tt := range []struct {
		kind  core.ReplicateType
		epoch core.Epoch
		want  bool
	}{{core.RepVoteAnswer, 2, true}, {core.RepVoteAnswer, 1, false}, {core.RepPreVoteAnswer, 2, false}} {
		r := openRaft(t, Config{Self: 2, Floor: 1}, nil)
		raftCampaigns(r, core.Hour)
		raftExchange(r, core.Replicate{Type: core.RepPreVoteAnswer})
		raftExchange(r, core.Replicate{Type: tt.kind, From: 3, Epoch: tt.epoch, Reject: true})
		raftEqual(t, fmt.Sprintf("%+v: campaigned", tt), raftCampaigns(r, core.Hour), tt.want)
	}
}

func TestRaftVoterSupportsItsLeaderForTheFailureTimeout(t *testing.T) {
	for timeout, ticks := range map[core.Time]int{core.Millisecond: 10, 3 * core.Second: 30, 3*core.Second + 1: 31} {
		for _, witness := range []bool{false, true} {
			r := raftFollower(t, Config{Witness: witness, FailureTimeout: func() core.Time { return timeout }})
			silence := 0
			for ; silence < 50 && !raftGrants(r, core.RepPreVote, 3, 3); silence++ {
				r.Tick(core.Hour)
			}
			raftEqual(t, fmt.Sprintf("timeout %v, witness %v: ticks until it votes", timeout, witness), silence, ticks)
		}
	}
}

func TestRaftLeaderWithoutAMajorityStepsDownAfterTheFailureTimeout(t *testing.T) {
	for timeout, ticks := range map[core.Time]int{core.Second: 10, 3 * core.Second: 30, 3*core.Second + 1: 40} {
		c := raftStart(t, 3, Config{FailureTimeout: func() core.Time { return timeout }})
		c.assign(raftIDs{1, 2, 3}, 4) // The learner keeps answering.
		c.cut[3] = true
		c.tick(4 * electionTicks)
		c.cut[2] = true
		silence := 0
		for ; silence < 60 && c.leader.Status().Leads; silence++ {
			c.tick(1)
		}
		raftEqual(t, fmt.Sprintf("timeout %v: ticks until it steps down", timeout), silence, ticks)
	}
}

func TestRaftLeaderIsReelectedAboveTheMinimumEpoch(t *testing.T) {
	for name, tt := range map[string]struct {
		prepare   func(*raftCluster)
		min, want core.Epoch
	}{
		"at the minimum":        {func(*raftCluster) {}, 1, 1},
		"below it":              {func(*raftCluster) {}, 5, 6},
		"asleep":                {(*raftCluster).sleep, 5, 6},
		"asleep at the minimum": {(*raftCluster).sleep, 1, 1},
		"transferring":          {func(c *raftCluster) { c.cut[3] = true; c.leader.Yield(c.now, 3) }, 5, 1},
		"changing members":      {func(c *raftCluster) { c.paused[1] = true; c.assign(raftIDs{1, 2}); c.settle() }, 5, 1},
	} {
		c := raftStart(t, 3, Config{QuietAfter: core.Minute})
		tt.prepare(c)
		c.asg.EpochMin = tt.min
		for _, r := range c.replicas[1:] {
			r.Assign(c.now, c.asg)
		}
		c.settle()
		raftEqual(t, name+": leads", c.leader.Status().Leads, true)
		raftEqual(t, name+": epoch", c.leader.Status().Epoch, tt.want)
	}
}

func TestRaftLeaderIsCaughtUpOnceItsFirstEntryIsCommitted(t *testing.T) {
	c := raftOpen(t, 3, Config{})
	c.starved[2], c.starved[3] = true, true
	c.elect()
	raftEqual(t, "before the commit", c.leader.Status().Caught, false)
	c.starved[2] = false
	c.tick(2 * beatTicks)
	raftEqual(t, "after the commit", c.leader.Status().Caught, true)
}

func TestRaftLeaderIsConfirmedByAMajorityOfDistinctVoters(t *testing.T) {
	c := raftOpen(t, 5, Config{Floor: 1})
	c.elect() // in epoch 2
	c.cut[1] = true
	confirmed := uint64(0)
	for i, step := range []struct {
		ask    uint64
		from   core.DiskID
		epoch  core.Epoch
		number core.Index
		want   uint64
	}{
		{1, 2, 2, 1, 0},
		{1, 2, 2, 1, 0}, // a duplicate
		{1, 6, 2, 1, 0}, // not a voter
		{1, 3, 1, 1, 0}, // an earlier epoch
		{1, 3, 2, 1, 1},
		{1, 4, 2, 1, 1},
		{2, 4, 2, 2, 1},
		{2, 5, 2, 1, 1}, // an earlier request
		{2, 5, 2, 2, 2},
	} {
		c.changed[1] = false
		c.leader.Confirm(c.now, step.ask)
		c.step(core.Replicate{Type: core.RepReadIndexAnswer, From: step.from, Epoch: step.epoch, Hint: step.number})
		raftEqual(t, fmt.Sprint("step ", i, ": requests to disk 5"), len(c.take(core.RepReadIndex, 5)), 1)
		raftEqual(t, fmt.Sprint("step ", i, ": confirmed"), c.leader.Status().Confirmed, step.want)
		raftEqual(t, fmt.Sprint("step ", i, ": change reported"), c.changed[1], step.want != confirmed)
		confirmed = step.want
	}
	c.step(core.Replicate{Type: core.RepReadIndexAnswer, From: 2, Epoch: 3, Hint: 2})
	raftEqual(t, "leads after an answer from a later epoch", c.leader.Status().Leads, false)
}

func TestRaftVoterReportsAnEpochThatItHasNotWrittenYet(t *testing.T) {
	r := raftFollower(t, Config{})
	raftDeliver(r, core.Replicate{Type: core.RepVote, From: 3, Epoch: 3, Index: 1, LogEpoch: 2, Context: []byte(transferContext)})
	raftEqual(t, "answer", raftExchange(r, core.Replicate{Type: core.RepReadIndex, Hint: 7})[0],
		&core.Replicate{Stream: 5, Gen: 1, Type: core.RepReadIndexAnswer, From: 2, To: 1, Epoch: 3, Hint: 7})
}

func TestFormerLeaderAbstainsAfterAForcedTransferHasFailed(t *testing.T) {
	c := raftStart(t, 3, Config{})
	c.starved[2] = true
	c.write(1)
	c.leader.Yield(c.now, 2)
	c.leader.ForceYield()
	c.settle()
	raftEqual(t, "disk 2 leads without the last entry", c.replicas[2].Status().Leads, false)
	c.tick(3*electionTicks - 1)
	c.leader.Campaign(c.now)
	c.settle()
	raftEqual(t, "disk 1 leads while the others may elect", c.leader.Status().Leads, false)
	c.tick(2*electionTicks + 1)
	raftEqual(t, "disk 1 leads after they have not", c.leader.Status().Leads, true)
}

func TestTransferIsNotForcedIfNoFollowerCanWin(t *testing.T) {
	for name, witnesses := range map[string][]core.DiskID{"the third voter is down": nil, "the third voter is a witness": {3}} {
		c := raftStart(t, 3, Config{}, witnesses...)
		c.cut[3] = witnesses == nil
		c.tick(3 * electionTicks)
		c.starved[2] = true
		c.write(1)
		c.leader.Yield(c.now, 2)
		c.leader.ForceYield()
		c.settle()
		raftEqual(t, name+": disk 1 leads", c.leader.Status().Leads, true)
	}
}

func TestAbstentionDoesNotGrowWithTheFailureTimeout(t *testing.T) {
	c := raftStart(t, 3, Config{FailureTimeout: func() core.Time { return 10 * core.Second }})
	c.starved[2] = true
	c.write(1)
	c.leader.Yield(c.now, 2)
	c.leader.ForceYield()
	c.settle()
	c.cut[3] = true // only disk 1 can win now
	c.tick(6 * electionTicks)
	raftEqual(t, "disk 1 leads", c.leader.Status().Leads, true)
}
