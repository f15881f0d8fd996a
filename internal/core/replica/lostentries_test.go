package replica

import (
	"slices"
	"testing"

	"trine/internal/core"
)

func TestLeaderResendsEntriesThatAFollowerHasLost(t *testing.T) {
	s, _ := newElectedScript(t, Config{MessageBytesMax: 1})
	s.ack(3)
	s.skip().reject(3, 1, 1)
	if s.drain(); len(s.sent) != 1 || s.sent[0].Commit != 2 {
		t.Errorf("sent %+v, want one append that commits only what it carries", s.sent)
	}
	s.expect("append 2-2")
	s.now += repairRetry - 1
	s.reject(3, 1, 1)
	s.expect()
	s.now++
	s.reject(3, 1, 1)
	s.expect("append 2-2")
	s.ack(2)
	s.expect("append 3-3")
	for _, step := range []struct{ from, repairing core.DiskID }{{3, 2}, {2, 0}} {
		s.ackFrom(step.from, 3)
		if s.expect(); s.Status().Repairing != step.repairing {
			t.Errorf("after the acknowledgment of disk %d: repairs disk %d, want %d", step.from, s.Status().Repairing, step.repairing)
		}
	}
}

func TestLeaderSendsACheckpointForLostEntriesThatItHasCompacted(t *testing.T) {
	s, _ := newElectedScript(t, Config{})
	s.ack(3)
	s.skip().compactTo(3, 3)
	s.reject(3, 1, 1)
	s.expect("checkpoint 3")
}

func TestLeaderConfirmsADamagedLogOnlyIfItIsComplete(t *testing.T) {
	for _, tt := range []struct {
		name           string
		other, earlier core.Index // what disks 3 and 2 have acknowledged
		m              core.Replicate
		want           bool
	}{
		{"has all committed entries", 3, 2, core.Replicate{Index: 3, Vote: 2}, true},
		{"repeats its acknowledgment", 3, 3, core.Replicate{Index: 3, Vote: 2}, true},
		{"not damaged", 3, 2, core.Replicate{Index: 3}, false},
		{"rejects an append", 3, 2, core.Replicate{Index: 3, Vote: 2, Reject: true, Hint: 2}, false},
		{"lacks a committed entry", 3, 2, core.Replicate{Index: 2, Vote: 2}, false},
		{"lacks an entry that it has acknowledged", 3, 4, core.Replicate{Index: 3, Vote: 2}, false},
		{"leader does not know the committed index", 2, 2, core.Replicate{Index: 2, Vote: 2}, false},
	} {
		s, _ := newElectedScript(t, Config{})
		s.stalled = true // Entry 4 is not committed.
		s.propose(1)
		s.ackFrom(3, tt.other)
		s.ack(tt.earlier)
		tt.m.Type = core.RepAppendAnswer
		s.skip().receive(tt.m)
		s.drain()
		if got := slices.ContainsFunc(s.sent, func(m *core.Replicate) bool { return m.Hint > 0 }); got != tt.want {
			t.Errorf("%s: confirmed = %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestDamagedFollowerTrustsOnlyAConfirmationOfItsStoredLog(t *testing.T) {
	for _, tt := range []struct {
		name            string
		epoch, logEpoch core.Epoch
		hint            core.Index
		want            bool
	}{
		{"confirmation", 3, 2, 2, true},
		{"ordinary append", 3, 0, 0, false},
		{"former leader", 2, 2, 2, false},
		{"other entry", 3, 3, 2, false},
		{"entry not yet stored", 3, 3, 3, false},
		{"missing entry", 3, 3, 4, false},
	} {
		rec := storedLog(0, 1, 2)
		rec.State.Epoch = scriptEpoch
		s, _ := newGroupScript(t, Config{Doubtful: true}, rec)
		s.stalled = true
		s.receive(appendAfter(2, 1, 2, 3))
		s.skip().receive(core.Replicate{Type: core.RepAppend, Epoch: tt.epoch, Index: tt.hint, LogEpoch: tt.logEpoch, Hint: tt.hint})
		if s.Status().Level != tt.want {
			t.Errorf("%s: trusts its log = %v, want %v", tt.name, !tt.want, tt.want)
		}
	}
}

func TestVoterWithoutALeaderLearnsTheCommittedIndexFromACandidate(t *testing.T) {
	for _, tt := range []struct {
		name         string
		hasLeader    bool
		epoch        core.DiskID // of the entry at commit; it travels in Replicate.Vote
		commit, want core.Index
	}{
		{"same entry", false, 2, 3, 3},
		{"other entry", false, 1, 3, 2},
		{"missing entry", false, 0, 4, 2},
		{"lower index", false, 1, 1, 2},
		{"has a leader", true, 2, 3, 2},
	} {
		rec := storedLog(0, 1, 1, 2)
		rec.State = core.HardState{Epoch: 2, Commit: 2}
		s, _ := newGroupScript(t, Config{}, rec)
		if tt.hasLeader {
			s.receive(core.Replicate{Type: core.RepHeartbeat, From: 3, Epoch: 2})
		}
		s.skip().receive(core.Replicate{Type: core.RepPreVote, Commit: tt.commit, Vote: tt.epoch})
		if got := s.skip().Status().Committed; got != tt.want {
			t.Errorf("%s: the committed index is %d, want %d", tt.name, got, tt.want)
		}
	}
}
