package replica

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
)

func TestRaftMembersComeFromACheckpointOfTheSameGeneration(t *testing.T) {
	for name, tt := range map[string]struct {
		cp   core.Checkpoint
		want raftIDs
	}{
		"same generation":    {core.Checkpoint{Gen: 1, Members: Alone(2)}, raftIDs{2}},
		"earlier generation": {core.Checkpoint{Members: Alone(2)}, raftIDs{1, 2, 3}},
		"no members":         {core.Checkpoint{Gen: 1}, raftIDs{1, 2, 3}},
	} {
		raftEqual(t, name, openRaft(t, Config{Self: 2}, &core.Recovered{Checkpoint: &tt.cp}).Voters(), tt.want)
	}
	if _, err := NewRaft(Config{Self: 1, Members: []core.Member{{Disk: 1}}}, nil); err == nil {
		t.Error("opened a group without voters")
	}
	voters, _ := Voters(&core.Recovered{}, 1, raftMemberList(3, 1, 2))
	raftEqual(t, "initial voters", voters, raftIDs{1, 2, 3})
}

func TestRaftRejectsCheckpointsWithInvalidMembers(t *testing.T) {
	one, two := []uint64{1}, []uint64{2}
	for name, members := range map[string][]byte{
		"later version":   append([]byte{membersVersion + 1}, Alone(1)[1:]...),
		"truncated":       Alone(1)[:2],
		"trailing byte":   append(Alone(1), 0xff),
		"no voters":       encodeMembers(raftMembers{Learners: two}),
		"zero disk":       Alone(0),
		"duplicate":       encodeMembers(raftMembers{Voters: two, Learners: two}),
		"outgoing voters": encodeMembers(raftMembers{Voters: two, VotersOutgoing: one}),
		"future learners": encodeMembers(raftMembers{Voters: two, LearnersNext: one}),
		"automatic leave": encodeMembers(raftMembers{Voters: two, AutoLeave: true}),
	} {
		rec := &core.Recovered{Checkpoint: &core.Checkpoint{Index: 5, Epoch: 2, Gen: 1, Members: members}}
		if _, err := NewRaft(Config{Self: 2, Gen: 1, Members: threeMembers}, rec); err == nil {
			t.Errorf("%s: NewRaft succeeded", name)
		}
		if _, err := Voters(rec, 1, threeMembers); err == nil {
			t.Errorf("%s: Voters succeeded", name)
		}
		r := raftFollower(t, Config{})
		raftExchange(r, core.Replicate{Type: core.RepCheckpoint, Checkpoint: rec.Checkpoint})
		raftEqual(t, name+": last index after receiving it", r.Status().Last, 1)
	}
}

// Recovery reads the voters from a log without starting Raft, and must agree with a replica that applies the log.
func TestRaftVotersFollowTheChangesInTheLog(t *testing.T) {
	type log = []core.Entry
	entry := func(ch change, d core.DiskID) core.Entry {
		return core.Entry{Gen: 1, Kind: core.EntryMembers, Data: encodeChange(ch, d)}
	}
	removal := encodeChange(remove, 1)
	for name, tt := range map[string]struct {
		log  log
		want raftIDs
	}{
		"learner":            {log{entry(addLearner, 4)}, raftIDs{1, 2, 3}},
		"promotion":          {log{entry(addLearner, 4), entry(promote, 4)}, raftIDs{1, 2, 3, 4}},
		"removal":            {log{entry(remove, 1)}, raftIDs{2, 3}},
		"last voter":         {log{entry(remove, 1), entry(remove, 3), entry(remove, 2)}, raftIDs{2}},
		"growth from one":    {log{entry(remove, 1), entry(remove, 3), entry(promote, 4)}, raftIDs{2, 4}},
		"earlier generation": {log{{Kind: core.EntryMembers, Data: removal}}, raftIDs{1, 2, 3}},
		"other kind":         {log{{Gen: 1, Kind: core.EntryQueue, Data: removal}}, raftIDs{1, 2, 3}},
		"empty change":       {log{{Gen: 1, Kind: core.EntryMembers}}, raftIDs{1, 2, 3}},
		"corrupt change":     {log{{Gen: 1, Kind: core.EntryMembers, Data: append(slices.Clone(removal), 0xff)}}, raftIDs{1, 2, 3}},
	} {
		rec := &core.Recovered{State: core.HardState{Epoch: 1, Commit: core.Index(len(tt.log))}, Tail: tt.log}
		for i := range tt.log {
			tt.log[i].Index, tt.log[i].Epoch = core.Index(i+1), 1
		}
		voters, _ := Voters(rec, 1, threeMembers)
		raftEqual(t, name+": read", voters, tt.want)
		r := openRaft(t, Config{Self: 2}, rec)
		raftEqual(t, name+": campaigned before applying the log", raftCampaigns(r, core.Hour),
			tt.log[0].Gen != 1 || tt.log[0].Kind != core.EntryMembers)
		r.Applied(rec.State.Commit)
		raftEqual(t, name+": applied", r.Voters(), tt.want)
		raftEqual(t, name+": campaigned after applying the log", raftCampaigns(r, core.Hour) || r.Status().Leads, true)
	}
}

// changes returns the membership changes in the leader's log.
func (c *raftCluster) changes() (changes []string) {
	for _, e := range c.leader.Tail().entries {
		if ch, d, ok := decodeChange(e.Data); ok {
			changes = append(changes, fmt.Sprint(map[change]string{addLearner: "add ", promote: "promote ", remove: "remove "}[ch], d))
		}
	}
	return changes
}

func TestRaftLeaderAddsMembersBeforeItRemovesAny(t *testing.T) {
	c := raftStart(t, 3, Config{})
	c.assign(raftIDs{1, 2, 4}, 5)
	c.tick(beatTicks)
	raftEqual(t, "changes", c.changes(), []string{"add 4", "add 5", "promote 4", "remove 3"})
	raftEqual(t, "votes of disks 3, 4 and 5", []bool{c.leader.Votes(3), c.leader.Votes(4), c.leader.Votes(5)}, []bool{false, true, false})
	raftEqual(t, "in sync", c.leader.Status().InSync, 3)
	raftEqual(t, "progress of the learner", c.progress(5), Progress{Disk: 5, Match: 5})
	c.changed[1] = false
	c.write(1)
	raftEqual(t, "change reported for a later entry", c.changed[1], false)

	c.assign(raftIDs{1}, 5)
	c.settle()
	c.assign(raftIDs{1})
	c.settle()
	raftEqual(t, "members of the shrunken group", len(c.leader.Progress(c.now)), 1)
}

func TestRaftLeaderChangesOneMemberAtATime(t *testing.T) {
	c := raftOpen(t, 3, Config{})
	c.paused[1] = true
	c.elect()
	c.assign(raftIDs{1, 2, 3}, 4, 5)
	c.write(1)
	raftEqual(t, "before the leader has applied its first entry", c.changes(), nil)
	c.leader.Applied(1)
	c.tick(1)
	raftEqual(t, "before it has applied the first change", c.changes(), []string{"add 4"})
	raftEqual(t, "last index", c.leader.Status().Last, 3)
}

func TestRaftLeaderIgnoresOutdatedAndEmptyAssignments(t *testing.T) {
	for name, a := range map[string]Assignment{
		"earlier epoch":    {Gen: 1, Epoch: 2, Members: raftMemberList(1, 2)},
		"other generation": {Gen: 2, Epoch: 3, Members: raftMemberList(1, 2)},
		"no members":       {Gen: 1, Epoch: 3},
	} {
		c := raftStart(t, 3, Config{})
		c.asg.Epoch = 3
		c.assign(raftIDs{1, 2, 3})
		c.leader.Assign(c.now, a)
		c.settle()
		raftEqual(t, name, c.changes(), nil)
	}
}

func TestRaftLearnerIsPromotedOnlyWhenItKeepsUp(t *testing.T) {
	lag := func(ticks int) func(*raftCluster) {
		return func(c *raftCluster) { c.starved[4] = true; c.write(1); c.tick(ticks) }
	}
	for name, tt := range map[string]struct {
		witnesses raftIDs
		starved   bool // from the start
		then      func(*raftCluster)
		want      bool
	}{
		"lags briefly":          {nil, false, lag(beatTicks), true},
		"lags":                  {nil, false, lag(2 * beatTicks), false},
		"is silent":             {nil, false, func(c *raftCluster) { c.cut[4] = true; c.tick(12) }, false},
		"is being probed":       {nil, false, func(c *raftCluster) { c.starved[4] = true; c.leader.Reconnected(c.now, 4) }, false},
		"witness that lags":     {raftIDs{4}, false, lag(2 * beatTicks), true},
		"witness without a log": {raftIDs{4}, true, lag(2 * beatTicks), false},
	} {
		c := raftStart(t, 3, Config{}, tt.witnesses...)
		c.starved[4] = tt.starved
		c.assign(raftIDs{1, 2, 3}, 4)
		c.settle()
		c.tick(beatTicks)
		tt.then(c)
		c.assign(raftIDs{1, 2, 3, 4})
		c.settle()
		raftEqual(t, name+": promoted", c.leader.Votes(4), tt.want)
	}
}

func TestRaftLeaderRemovesTheLeastHealthyVoterFirst(t *testing.T) {
	for _, tt := range []struct{ lagging, silent, first core.DiskID }{
		{0, 0, 4}, {4, 0, 4}, {5, 0, 5}, {0, 4, 4}, {0, 5, 5}, {4, 5, 4}, {5, 4, 5},
	} {
		c := raftStart(t, 5, Config{})
		c.starved[tt.lagging] = true
		c.write(1)
		c.cut[tt.silent] = true
		c.tick(15)
		c.assign(raftIDs{1, 2, 3})
		c.settle()
		raftEqual(t, fmt.Sprintf("%+v", tt), c.changes(), []string{fmt.Sprint("remove ", tt.first), fmt.Sprint("remove ", 9-tt.first)})
	}
}

func TestRaftUnwantedLeaderTransfersInsteadOfRemovingItself(t *testing.T) {
	c := raftStart(t, 3, Config{})
	c.assign(raftIDs{2, 3})
	c.settle()
	raftEqual(t, "retiring before the transfer", c.leader.Status().Retiring, true)
	c.tick(1)
	raftEqual(t, "leader", c.leader.Status().Leader, 2)
	raftEqual(t, "changes", c.changes(), nil)
}

func TestRaftLeaderTellsOnlyFormerMembersThatTheyAreRemoved(t *testing.T) {
	for name, tt := range map[string]struct {
		kind      core.ReplicateType
		from      core.DiskID
		epoch     core.Epoch
		unapplied bool
		want      int
	}{
		"pre-vote":                {core.RepPreVote, 6, 2, false, 1},
		"vote":                    {core.RepVote, 6, 2, false, 1},
		"answer":                  {core.RepHeartbeatAnswer, 6, 1, false, 1},
		"leader of a later epoch": {core.RepHeartbeat, 6, 2, false, 0},
		"before the log applies":  {core.RepPreVote, 6, 2, true, 0},
		"unwanted member":         {core.RepPreVote, 3, 2, false, 0},
		"future voter":            {core.RepPreVote, 4, 2, false, 0},
		"future learner":          {core.RepPreVote, 5, 2, false, 0},
	} {
		c := raftOpen(t, 3, Config{})
		c.paused[1] = tt.unapplied
		c.elect()
		c.cut[1] = true
		c.assign(raftIDs{1, 2, 4}, 5)
		c.step(core.Replicate{Type: tt.kind, From: tt.from, Epoch: tt.epoch})
		raftEqual(t, name+": notices", len(c.take(core.RepQuiet, tt.from)), tt.want)
	}
}

func TestRaftRemovedReplicaStopsUntilItIsAddedAgain(t *testing.T) {
	notice := core.Replicate{Type: core.RepQuiet, Reject: true, Epoch: 1}
	c := raftStart(t, 3, Config{})
	notice.From = 2
	c.step(notice)
	raftEqual(t, "leader removed", c.leader.Status().Removed, false)

	r := raftFollower(t, Config{})
	notice.From = 1
	raftExchange(r, notice)
	raftEqual(t, "removed by an earlier leader", r.Status().Removed, false)
	notice.Epoch = 2
	raftExchange(r, notice)
	for range 2 * electionTicks {
		r.Tick(core.Hour)
	}
	if sent, _ := flush(r); !r.Status().Removed || !r.Status().Quiet || r.Status().TickAt != 0 || len(sent) > 0 {
		t.Errorf("a removed replica has the status %+v and sent %d messages", r.Status(), len(sent))
	}
	raftExchange(r, core.Replicate{Type: core.RepAppend, Index: 1, LogEpoch: 2})
	raftEqual(t, "removed after an append", r.Status().Removed, false)
}

func TestRaftLeaderTransfersToTheBestVoter(t *testing.T) {
	all := raftIDs{1, 2, 3, 4}
	for name, tt := range map[string]struct {
		wanted, lagging, witnesses raftIDs
		to                         core.DiskID
		want                       uint64
	}{
		"first of equals":         {all, nil, nil, 0, 2},
		"longest log":             {all, raftIDs{2, 4}, nil, 0, 3},
		"wanted":                  {raftIDs{1, 3}, nil, nil, 0, 3},
		"wanted before longest":   {raftIDs{1, 3}, raftIDs{3}, nil, 0, 3},
		"longest of the unwanted": {raftIDs{1, 5}, raftIDs{2}, nil, 0, 3},
		"not a witness":           {all, raftIDs{3, 4}, raftIDs{2}, 0, 3},
		"named":                   {all, raftIDs{4}, nil, 4, 4},
		"named witness":           {all, nil, raftIDs{2}, 2, 0},
		"named learner":           {all, nil, nil, 5, 0},
	} {
		c := raftStart(t, 4, Config{}, tt.witnesses...)
		c.assign(all, 5)
		c.tick(beatTicks)
		for _, d := range tt.lagging {
			c.starved[d] = true
		}
		c.write(1)
		c.assign(tt.wanted)
		c.leader.Yield(c.now, tt.to)
		raftEqual(t, name+": successor", c.leader.node.BasicStatus().LeadTransferee, tt.want)
		raftEqual(t, name+": transferring", c.leader.Yields(), tt.want != 0)
	}
}

func TestRaftLeaderReliesOnlyOnVotersThatAnsweredRecently(t *testing.T) {
	for silence, recent := range map[core.Time]bool{heardWithin: true, heardWithin + 1: false} {
		c := raftStart(t, 3, Config{})
		c.tick(electionTicks - 1)
		heard := c.now
		c.cut[1], c.changed[1] = true, false
		c.tick(beatTicks - 1)
		c.now = heard + silence - TickEvery
		c.tick(1)
		raftEqual(t, fmt.Sprint("in sync after ", silence), c.leader.Status().InSync, map[bool]int{true: 3, false: 1}[recent])
		raftEqual(t, fmt.Sprint("change reported after ", silence), c.changed[1], !recent)
		c.leader.Yield(c.now, 0)
		raftEqual(t, fmt.Sprint("transferring after ", silence), c.leader.Yields(), recent)
	}
}

func TestRaftProgressShowsLagAndCatchUp(t *testing.T) {
	const interval = beatTicks * TickEvery
	c := raftStart(t, 3, Config{})
	raftEqual(t, "on a follower", c.replicas[2].Progress(c.now), nil)
	c.tick(beatTicks)
	c.now += core.Hour
	raftEqual(t, "idle", c.progress(3), Progress{Disk: 3, Match: 1, InSync: true})
	c.starved[3] = true
	c.write(1)
	c.tick(2 * beatTicks)
	want := Progress{Disk: 3, Match: 1, InSync: true, Lag: 2 * interval, Stalled: interval}
	raftEqual(t, "lagging", c.progress(3), want)
	c.leader.Reconnected(c.now, 3)
	want.CatchingUp, want.Probing = true, true
	raftEqual(t, "reconnected", c.progress(3), want)

	c.starved[3] = false
	c.settle()
	c.starved[3] = true
	c.write(1)
	raftEqual(t, "at its target", c.progress(3), Progress{Disk: 3, Match: 2, InSync: true, Lag: interval})
	c.tick(beatTicks)
	raftEqual(t, "lag of the next entry", c.progress(3).Lag, 2*interval)
	c.starved[2] = true
	c.step(core.Replicate{Type: core.RepAppendAnswer, From: 2, Epoch: 1, Index: 3, Reject: true})
	raftEqual(t, "after losing entries", c.progress(2), Progress{Disk: 2, Match: 3, InSync: true, CatchingUp: true})
}

func TestRaftLagCountsFromTheLastTimeAMemberHadEverything(t *testing.T) {
	const interval = beatTicks * TickEvery
	var a account
	a.advance(core.Hour, 10, 10)
	raftEqual(t, "right after it had everything", a.lag(core.Hour+TickEvery, 10), TickEvery)
	a.advance(core.Hour+interval, 10, 20)
	a.advance(core.Hour+2*interval, 20, 30)
	raftEqual(t, "with the log of the second check", a.lag(core.Hour+3*interval, 29), 2*interval)
	raftEqual(t, "with the log of the third check", a.lag(core.Hour+3*interval, 30), interval)
}

func TestRaftSoleVoterPromotesTwoLearnersTogether(t *testing.T) {
	for name, failed := range map[string]bool{"catches up": false, "fails": true} {
		c := raftStart(t, 1, Config{})
		c.starved[3] = true
		c.assign(raftIDs{1, 2, 3})
		c.tick(2 * beatTicks)
		raftEqual(t, name+": voters while one learner lags", c.leader.Voters(), raftIDs{1})
		c.failed[3], c.starved[3] = failed, failed
		c.tick(2 * beatTicks)
		want := raftIDs{1, 2, 3}
		if failed {
			want = raftIDs{1, 2}
		}
		raftEqual(t, name+": voters afterward", c.leader.Voters(), want)
	}
}
