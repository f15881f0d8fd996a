package replica

import (
	"testing"

	"trine/internal/core"
)

func TestImplicitVoteAppliesOnlyToTheFirstEpoch(t *testing.T) {
	for _, tt := range []struct {
		name        string
		cfg         Config
		stored      *core.Recovered
		epoch, vote uint64
	}{
		{"new replica", Config{First: 2}, nil, 1, 2},
		{"no initial leader", Config{}, nil, 0, 0},
		{"later generation", Config{First: 2, Floor: 2}, nil, 2, 0},
		{"entries of the first epoch", Config{First: 2, Floor: 1}, storedLog(0, 1), 1, 2},
		{"entries of a later epoch", Config{First: 2}, storedLog(0, 2), 2, 0},
		{"stored first epoch", Config{First: 2}, &core.Recovered{State: core.HardState{Epoch: 1}}, 1, 2},
		{"stored later epoch", Config{First: 2}, &core.Recovered{State: core.HardState{Epoch: 2}}, 2, 0},
		{"stored vote", Config{First: 2}, &core.Recovered{State: core.HardState{Epoch: 1, Vote: 3}}, 1, 3},
	} {
		if _, g := newGroupScript(t, tt.cfg, tt.stored); g.state.Term != tt.epoch || g.state.Vote != tt.vote {
			t.Errorf("%s: voted for %d in epoch %d, want %d in epoch %d", tt.name, g.state.Vote, g.state.Term, tt.vote, tt.epoch)
		}
	}
}

func TestInitialLeaderIsKnownOnlyInANewGroup(t *testing.T) {
	for name, tt := range map[string]struct {
		cfg    Config
		leader core.DiskID
	}{
		"leader":            {Config{First: 1, Born: true}, 1},
		"follower":          {Config{First: 2, Born: true, Floor: 1}, 2},
		"restarted":         {Config{First: 1}, 0},
		"later generation":  {Config{First: 1, Born: true, Floor: 2}, 0},
		"no initial leader": {Config{Born: true}, 0},
	} {
		s, _ := newGroupScript(t, tt.cfg, nil)
		if got := s.Status(); got.Leader != tt.leader || got.Leads != (tt.leader == 1) || got.Quiet != (tt.leader != 0) {
			t.Errorf("%s: got %+v, want leader %d", name, got, tt.leader)
		}
	}
}

func TestOnlyTheInitialLeaderSkipsTheElection(t *testing.T) {
	s, _ := newGroupScript(t, Config{First: 1, Born: true}, nil)
	s.propose(1)
	s.expect("append 1-1")

	newElectedScript(t, Config{First: 1}) // It expects requests for votes in a later epoch.

	s, _ = newGroupScript(t, Config{}, nil)
	s.Campaign(s.now)
	s.skip().receive(core.Replicate{Type: core.RepPreVoteAnswer, Epoch: firstEpoch})
	s.expect("vote")
}
