package replica

import (
	"testing"

	"trine/internal/core"
)

var threeMembers = []core.Member{{Node: 1, Disk: 1, InSync: true}, {Node: 2, Disk: 2, InSync: true}, {Node: 3, Disk: 3, InSync: true}}

// flush completes a replica's writes, and returns its messages and whether it has reported a change of its status.
func flush(c Copy) (sent []*core.Replicate, changed bool) {
	for rd := new(Ready); c.Ready(rd); {
		for _, w := range rd.Writes {
			c.Persisted(w.ID)
		}
		sent, changed = append(sent, rd.Sends...), changed || rd.Changed
	}
	return sent, changed
}

func openRaft(t *testing.T, cfg Config, rec *core.Recovered) Copy {
	cfg.Stream, cfg.Gen, cfg.Policy, cfg.Members = 5, 1, core.Majority(3), threeMembers
	c, err := NewRaft(cfg, rec)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// The initial leader leads epoch 1 without an election, so a vote for another candidate would create two leaders.
func TestNoOtherCandidateWinsTheEpochOfTheInitialLeader(t *testing.T) {
	for _, tt := range []struct {
		floor, epoch core.Epoch
		want         bool
	}{{0, 1, false}, {1, 1, false}, {1, 2, true}, {2, 2, true}} {
		voter := openRaft(t, Config{Self: 2, First: 1, Floor: tt.floor}, &core.Recovered{})
		voter.Step(core.Second, &core.Replicate{Stream: 5, Gen: 1, Type: core.RepVote, From: 3, To: 2, Epoch: tt.epoch})
		if sent, _ := flush(voter); len(sent) != 1 || sent[0].Reject == tt.want {
			t.Errorf("floor %d, epoch %d: sent %+v, want granted = %v", tt.floor, tt.epoch, sent, tt.want)
		}
	}
}

func TestCandidateWinsAfterARejectionThatHasNoNewCommit(t *testing.T) {
	candidate := openRaft(t, Config{Self: 1}, &core.Recovered{State: core.HardState{Epoch: 1, Commit: 1},
		Tail: []core.Entry{{Index: 1, Epoch: 1, Gen: 1, Kind: core.EntryEmpty}}})
	answer := func(kind core.ReplicateType, from core.DiskID, reject bool) {
		flush(candidate)
		candidate.Step(core.Second, &core.Replicate{Stream: 5, Gen: 1, Type: kind, From: from, To: 1, Epoch: 2, Reject: reject, Commit: 1, Vote: 1})
	}
	candidate.Campaign(core.Second)
	answer(core.RepPreVoteAnswer, 3, false)
	answer(core.RepVoteAnswer, 2, true)
	answer(core.RepVoteAnswer, 3, false)
	if flush(candidate); !candidate.Status().Leads {
		t.Error("the candidate has two of three votes and does not lead")
	}
}

func TestLeaderRejectsWritesUntilItsTransferTimesOut(t *testing.T) {
	policy := core.InSync(3, 2, core.FlushEach)
	leader := NewFollowing(Config{Stream: 5, Self: 1, Gen: 1, Policy: policy, Members: threeMembers}, nil)
	leader.Assign(core.Second, Assignment{Gen: 1, Epoch: 3, Leader: 1, Members: threeMembers, Policy: policy})
	leader.Yield(core.Second, 2)
	for _, after := range []core.Time{TickEvery, yieldFor - 1, yieldFor} {
		leader.Tick(core.Second + after)
		if err := leader.Propose(core.Second+after, []core.Entry{{Kind: core.EntryEmpty}}); (err == nil) != (after == yieldFor) {
			t.Errorf("%v after the transfer began: got %v", after, err)
		}
	}
}

func TestWitnessIsNeededUntilAFailedReplicaHasCaughtUp(t *testing.T) {
	var failed, cut bool // disk 2
	var replicas [4]Copy
	now := core.Second
	for d := core.DiskID(1); d <= 3; d++ {
		replicas[d] = openRaft(t, Config{Self: d, Witness: d == 3, Failed: func(d core.DiskID) bool { return failed && d == 2 }}, nil)
		replicas[d].Assign(now, Assignment{Gen: 1, Members: threeMembers, Witnesses: []core.DiskID{3}, Policy: core.Majority(3)})
	}
	leader := replicas[1]
	deliver := func() {
		for busy := true; busy; {
			busy = false
			for _, c := range replicas[1:] {
				sent, _ := flush(c)
				for _, m := range sent {
					if busy = true; !cut || m.To != 2 {
						replicas[m.To].Step(now, m)
					}
				}
			}
		}
	}
	// write reports whether each of some entries was committed at once.
	write := func() (prompt bool) {
		prompt = true
		for range 5 {
			now += TickEvery
			leader.Tick(now)
			if err := leader.Propose(now, []core.Entry{{Kind: core.EntryEmpty}}); err != nil {
				t.Fatal(err)
			}
			deliver()
			prompt = prompt && leader.Status().Committed == leader.Status().Last
		}
		return prompt
	}
	leader.Campaign(now)
	if deliver(); !write() || leader.Status().Lone {
		t.Fatalf("a healthy group has the status %+v", leader.Status())
	}

	failed, cut = true, true
	if _, changed := flush(leader); !changed || !leader.Status().Lone {
		t.Errorf("after the failure, reported a change = %v and needs the witness = %v; want both", changed, leader.Status().Lone)
	}
	write()
	if failed = false; !write() {
		t.Error("writes wait for a replica that has returned and lacks entries")
	}
	cut = false
	leader.Reconnected(now, 2)
	if write(); !write() || leader.Status().Lone {
		t.Errorf("after the replica has caught up, the status is %+v", leader.Status())
	}
}
