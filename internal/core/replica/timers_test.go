package replica

import (
	"slices"
	"testing"

	"trine/internal/core"
)

// scriptedLeader leads a stream with one follower, whose answers the test provides.
type scriptedLeader struct {
	Copy
	t      *testing.T
	now    core.Time
	sent   []*core.Replicate
	wishes []InSyncChange
}

func newScriptedLeader(t *testing.T, inSync bool, inflightBytes int) *scriptedLeader {
	members := []core.Member{{Node: 1, Disk: 1, InSync: true}, {Node: 2, Disk: 2, InSync: inSync}}
	policy := core.Mirror(2, core.FlushEach)
	l := &scriptedLeader{t: t, now: core.Hour}
	l.Copy = NewFollowing(Config{Stream: 5, Self: 1, Gen: 1, Policy: policy, Members: members, InflightBytesMax: inflightBytes}, nil)
	l.Assign(l.now, Assignment{Gen: 1, Epoch: 3, Leader: 1, Members: members, Policy: policy})
	l.collect()
	return l
}

func (l *scriptedLeader) collect() {
	l.sent, l.wishes = nil, nil
	for rd := new(Ready); l.Ready(rd); {
		for _, w := range rd.Writes {
			l.Persisted(w.ID)
		}
		l.sent, l.wishes = append(l.sent, rd.Sends...), append(l.wishes, rd.InSync...)
	}
}

func (l *scriptedLeader) wait(d core.Time) {
	l.now += d
	l.Tick(l.now)
	l.collect()
}

func (l *scriptedLeader) write() {
	if err := l.Propose(l.now, []core.Entry{{Kind: core.EntryEmpty}}); err != nil {
		l.t.Fatal(err)
	}
	l.collect()
}

func (l *scriptedLeader) acknowledge(index core.Index) {
	epoch, _ := l.Tail().EpochAt(index)
	l.Step(l.now, &core.Replicate{Stream: 5, Gen: 1, Type: core.RepAppendAnswer, From: 2, To: 1, Epoch: 3, Index: index, LogEpoch: epoch})
	l.collect()
}

func TestLeaderRetriesWithBackoffAndThenWaitsForAConnection(t *testing.T) {
	const step = 100 * core.Millisecond
	l := newScriptedLeader(t, false, 0)
	var pauses []core.Time
	for last, end := l.now, l.now+core.Minute; l.now < end; {
		if l.wait(step); len(l.sent) > 0 {
			pauses, last = append(pauses, (l.now-last)/step), l.now
		}
	}
	if want := []core.Time{5, 10, 20, 40, 40, 40, 40, 40}; !slices.Equal(pauses, want) {
		t.Errorf("retried after %v tenths of a second, want %v", pauses, want)
	}
	l.Reconnected(l.now, 2)
	if l.collect(); len(l.sent) != 1 {
		t.Errorf("sent %d messages on a new connection, want 1", len(l.sent))
	}
}

func TestLeaderStopsSendingWhenItsWindowIsFull(t *testing.T) {
	l := newScriptedLeader(t, true, 2*(&core.Entry{Kind: core.EntryEmpty}).Size())
	l.acknowledge(0)
	for i, want := range []int{1, 1, 0} {
		if l.write(); len(l.sent) != want {
			t.Errorf("entry %d: sent %d messages, want %d", i+1, len(l.sent), want)
		}
	}
	if l.acknowledge(1); len(l.sent) != 1 || len(l.sent[0].Entries) != 1 || l.sent[0].Entries[0].Index != 3 {
		t.Errorf("after the first acknowledgment, sent %+v, want entry 3", l.sent)
	}
}

func TestLeaderAsksRepeatedlyToRemoveAFollowerThatLagsTooLong(t *testing.T) {
	l := newScriptedLeader(t, true, 0)
	l.acknowledge(0)
	l.write()
	for _, step := range []struct {
		wait   core.Time
		wishes int
	}{{10 * core.Second, 0}, {1, 1}, {wishAfter - 1, 0}, {1, 1}} {
		if l.wait(step.wait); len(l.wishes) != step.wishes || step.wishes > 0 && l.wishes[0].Add {
			t.Errorf("after a lag of %v: got %+v, want %d removals", l.now-core.Hour, l.wishes, step.wishes)
		}
	}
}

// While the result of a request to add a follower is unknown, the follower may already be eligible as the leader.
func TestLeaderWaitsForAFollowerUntilItsAdditionIsRejected(t *testing.T) {
	l := newScriptedLeader(t, false, 0)
	if l.acknowledge(0); len(l.wishes) != 1 || !l.wishes[0].Add {
		t.Fatalf("got %+v, want a request to add the follower", l.wishes)
	}
	add := l.wishes[0]
	if l.wait(answerAfter - 1); len(l.wishes) != 0 {
		t.Error("repeated the request too early")
	}
	if l.wait(1); len(l.wishes) != 1 {
		t.Error("did not repeat the request")
	}
	l.write()
	for i, want := range []core.Index{0, 0, 1} {
		if l.collect(); l.Status().Committed != want {
			t.Errorf("after %d of two rejections, %d entries are committed, want %d", i, l.Status().Committed, want)
		}
		l.Wished(add, false)
	}
}

func TestLeaderHoldsCommitsBackOnlyBrieflyForAFollowerThatIsClose(t *testing.T) {
	for roundTrip, want := range map[core.Time]bool{joinWithin - 1: true, joinWithin: false} {
		l := newScriptedLeader(t, false, 0)
		l.write()
		l.acknowledge(0)
		l.write()
		l.now += roundTrip
		l.acknowledge(1)
		l.write()
		waits := func() bool { return l.Status().Committed < l.Status().Last }
		if l.wait(joinWithin - 1); waits() != want {
			t.Errorf("round trip of %v: waits = %v, want %v", roundTrip, waits(), want)
		}
		if l.wait(1); waits() {
			t.Errorf("round trip of %v: still waits after %v", roundTrip, joinWithin)
		}
	}
}

func TestVoterGivesAnElectionLimitedTimeToFinish(t *testing.T) {
	failed := false
	voter := openRaft(t, Config{Self: 2, Failed: func(d core.DiskID) bool { return failed && d == 1 }}, nil).(*group)
	if voter.ballotOpen(ballotWait) {
		t.Error("waits although it has not voted")
	}
	voter.Step(core.Hour, &core.Replicate{Stream: 5, Gen: 1, Type: core.RepVote, From: 1, To: 2, Epoch: 2})
	flush(voter)
	for _, tt := range []struct {
		after, limit core.Time
		failed, want bool
	}{
		{ballotWait - 1, ballotWait, false, true}, {ballotWait, ballotWait, false, false},
		{core.Second - 1, core.Second, false, true}, {core.Second, core.Second, false, false},
		{0, ballotWait, true, false},
	} {
		if voter.now, failed = core.Hour+tt.after, tt.failed; voter.ballotOpen(tt.limit) != tt.want {
			t.Errorf("%+v: got the opposite", tt)
		}
	}
}

func TestFollowerIsAddedOnlyWithTheLogOfEarlierEpochs(t *testing.T) {
	// The third replica does not answer, so the leader does not know yet that the entry is committed.
	members := []core.Member{{Node: 1, Disk: 1, InSync: true}, {Node: 2, Disk: 2}, {Node: 3, Disk: 3, InSync: true}}
	policy := core.Mirror(3, core.FlushEach)
	l := &scriptedLeader{t: t, now: core.Hour}
	l.Copy = NewFollowing(Config{Stream: 5, Self: 1, Gen: 1, Policy: policy, Members: members},
		&core.Recovered{Tail: []core.Entry{{Index: 1, Epoch: 1, Gen: 1, Kind: core.EntryEmpty}}})
	l.Assign(l.now, Assignment{Gen: 1, Epoch: 3, Leader: 1, Members: members, Policy: policy})
	l.collect()
	for index, want := range []int{0, 1} {
		if l.acknowledge(core.Index(index)); len(l.wishes) != want {
			t.Errorf("with %d of one entry: got %+v, want %d requests to add the follower", index, l.wishes, want)
		}
	}
}

func TestCommitStallLastsUntilTheNextCommit(t *testing.T) {
	l := newScriptedLeader(t, true, 0)
	l.acknowledge(0)
	l.write()
	l.write()
	l.wait(TickEvery)
	if l.wait(core.Second); l.CommitStall(l.now) != core.Second {
		t.Errorf("got a stall of %v, want one second", l.CommitStall(l.now))
	}
	if l.acknowledge(1); l.CommitStall(l.now) != 0 {
		t.Errorf("got a stall of %v after a commit", l.CommitStall(l.now))
	}
}

func TestFollowerWaitsForTheWholeFailureTimeoutBeforeItCampaigns(t *testing.T) {
	const timeout = 10 * core.Second
	follower := openRaft(t, Config{Self: 2, FailureTimeout: func() core.Time { return timeout }}, nil)
	follower.Step(core.Hour, &core.Replicate{Stream: 5, Gen: 1, Type: core.RepHeartbeat, From: 1, To: 2, Epoch: 2})
	flush(follower)
	var silence core.Time
	for sent := []*core.Replicate(nil); len(sent) == 0 && silence < 2*timeout; sent, _ = flush(follower) {
		silence += TickEvery
		follower.Tick(core.Hour + silence)
	}
	if silence < timeout || silence > timeout+electionTicks*TickEvery {
		t.Errorf("campaigned after %v, want just after %v", silence, timeout)
	}
}

func TestRetryAsksWhereTheLogsAgreeOnceTheTailLacksTheNextEntry(t *testing.T) {
	l := newScriptedLeader(t, false, 1)
	l.write()
	l.acknowledge(0) // entry 1 now fills the window
	l.write()
	l.write()
	l.Applied(2)
	cp := &core.Checkpoint{}
	l.Checkpoint(cp)
	l.Compact(cp, cp.Index)
	if l.wait(retryAfter); len(l.sent) != 1 || l.sent[0].Index != 3 {
		t.Errorf("sent %+v, want a probe at the end of the log", l.sent)
	}
}

func TestCandidateKeepsItsElectionWhenARivalReportsAHigherCommitIndex(t *testing.T) {
	r := raftFollower(t, Config{})
	r.Forget(core.Hour, 1)
	r.Campaign(core.Hour)
	flush(r)
	raftExchange(r, core.Replicate{Type: core.RepPreVoteAnswer, From: 3, Epoch: 3})
	raftExchange(r, core.Replicate{Type: core.RepPreVote, From: 3, Epoch: 3, Index: 1, LogEpoch: 2, Commit: 1, Vote: 2})
	raftExchange(r, core.Replicate{Type: core.RepVoteAnswer, From: 3, Epoch: 3})
	raftEqual(t, "leads", r.Status().Leads, true)
}
