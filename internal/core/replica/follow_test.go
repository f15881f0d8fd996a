package replica

import (
	"slices"
	"testing"

	"trine/internal/core"
)

// newFollower returns a replica that follows disk 2.
func newFollower(t *testing.T, rec *core.Recovered) *script {
	s := newScript(t, Config{}, rec)
	s.assignment.Leader = 2
	return s.assign(true).skip()
}

func checkpointMessage(index core.Index, epoch core.Epoch, forced bool) core.Replicate {
	return core.Replicate{Type: core.RepCheckpoint, Reject: forced, Checkpoint: &core.Checkpoint{Index: index, Epoch: epoch, Gen: 1}}
}

func TestFollowerMakesItsLogMatchTheLeaders(t *testing.T) {
	for _, tt := range []struct {
		name   string
		stored *core.Recovered
		m      core.Replicate
		start  core.Index // the end of the leader's log when its epoch began
		events []string
		last   core.Index
	}{
		{"first entries", nil, appendAfter(0, 3, 3), 0, []string{"ack 2"}, 2},
		{"gap", storedLog(0, 1), appendAfter(2, 1, 3, 3), 1, []string{"reject 2, hint 1 in epoch 1"}, 1},
		{"other epoch before the entries", storedLog(0, 1, 2, 2), appendAfter(3, 1, 1, 1, 3), 3, []string{"reject 3, hint 1 in epoch 1"}, 3},
		{"conflicting entries", storedLog(0, 1, 2, 2), appendAfter(0, 1, 3), 1, []string{"truncate 2", "ack 2"}, 2},
		{"duplicate entries", storedLog(0, 1, 3, 3), appendAfter(0, 1, 3), 1, []string{"ack 2"}, 3},
		{"old entries that the leader lacks", storedLog(0, 1, 2, 2), appendAfter(1, 1), 1, []string{"truncate 2", "ack 1"}, 1},
		{"old entries that the leader may have", storedLog(0, 1, 2, 2), appendAfter(1, 1), 3, []string{"ack 1"}, 3},
		{"entries below the checkpoint", storedLog(2, 1, 1, 1), appendAfter(0, 1), 3, []string{"ack 2"}, 3},
		{"entries across the checkpoint", storedLog(2, 1, 1), appendAfter(1, 1, 1, 3, 3), 2, []string{"ack 2", "ack 4"}, 4},
		{"logs agree only at the checkpoint", storedLog(2, 1, 1, 2), appendAfter(3, 1, 1, 1), 3, []string{"reject 3, hint 2 in epoch 1"}, 3},
		{"other epoch at the checkpoint", storedLog(2, 1, 2), appendAfter(2, 1, 1, 3), 2, []string{"reject 2, hint 1 in epoch 0"}, 2},

		{"older checkpoint", storedLog(2, 1, 1, 1), checkpointMessage(1, 1, false), 0, []string{"ack 2"}, 3},
		{"checkpoint of a stored entry", storedLog(0, 1, 1, 1), checkpointMessage(2, 1, false), 0, []string{"ack 2"}, 3},
		{"checkpoint beyond the log", storedLog(0, 1), checkpointMessage(5, 1, false), 0, []string{"install 5", "ack 5"}, 5},
		{"conflicting checkpoint", storedLog(2, 1, 1, 1), checkpointMessage(2, 2, false), 0, []string{"install 2", "ack 2"}, 2},
		{"forced checkpoint", storedLog(2, 1, 1, 1), checkpointMessage(1, 1, true), 0, []string{"install 1", "ack 1"}, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newFollower(t, tt.stored)
			tt.m.Hint = tt.start
			s.receive(tt.m)
			s.expect(tt.events...)
			if got := s.Status(); got.Last != tt.last || got.Persisted != tt.last {
				t.Errorf("the log ends at %d and is stored up to %d, want %d", got.Last, got.Persisted, tt.last)
			}
		})
	}
}

func TestFollowerAcknowledgesOnlyStoredEntries(t *testing.T) {
	s := newFollower(t, storedLog(0, 3))
	s.stalled = true
	s.receive(appendAfter(1, 3, 3))
	s.expect("ack 1")
	s.receive(appendAfter(2, 3, 3, 3))
	s.expect()
	s.receive(appendAfter(3, 3, 3, 3)) // The leader's retry needs an answer, or it gives up.
	s.expect("ack 1")
	s.Persisted(s.writes[1].ID)
	s.expect()
	s.Persisted(s.writes[0].ID)
	s.expect("ack 3")
}

// After an unclean election, the new leader may lack committed entries.
func TestFollowerRollsBackBeforeItAnswers(t *testing.T) {
	rec := storedLog(0, 1, 2, 2)
	rec.State.Commit = 3
	s := newFollower(t, rec)
	s.Applied(3)
	s.stalled = true
	s.receive(appendAfter(1, 1, 3, 3))
	s.expect("truncate 2")
	s.expectCommitted(1)
	var cp core.Checkpoint
	if s.Checkpoint(&cp); cp.Index != 1 || s.writes[0].State.Commit != 1 {
		t.Errorf("applied %d entries and stored the committed index %d, want 1", cp.Index, s.writes[0].State.Commit)
	}
	s.Persisted(s.writes[0].ID)
	s.expect("ack 3")
}

func TestFollowerIsCaughtUpOnceItHasTheCommittedAndInheritedEntries(t *testing.T) {
	for _, tt := range []struct {
		start, commit core.Index
		want          bool
	}{{2, 2, true}, {0, 1, true}, {3, 2, false}, {2, 3, false}} {
		s := newFollower(t, nil)
		m := appendAfter(0, 1, 1)
		m.Hint, m.Commit = tt.start, tt.commit
		s.receive(m)
		if s.expectCommitted(min(tt.commit, 2)); s.Status().Level != tt.want {
			t.Errorf("%+v: got the opposite", tt)
		}
	}
}

func TestFollowerAcceptsEntriesOnlyFromItsLeader(t *testing.T) {
	restarted := storedLog(0, 1)
	restarted.State.Epoch = 4
	for _, tt := range []struct {
		name   string
		stored *core.Recovered
		change func(*core.Replicate)
		events []string
	}{
		{"older epoch", storedLog(0, 1), func(m *core.Replicate) { m.Epoch = 2 }, []string{"reject 1, hint 1 in epoch 1"}},
		{"newer epoch on disk", restarted, func(*core.Replicate) {}, []string{"reject 1, hint 1 in epoch 1"}},
		{"other sender", storedLog(0, 1), func(m *core.Replicate) { m.From = 3 }, nil},
		{"other receiver", storedLog(0, 1), func(m *core.Replicate) { m.To = 3 }, nil},
		{"other generation", storedLog(0, 1), func(m *core.Replicate) { m.Gen = 2 }, nil},
		{"malformed", storedLog(0, 1), func(m *core.Replicate) { m.Commit = -1 }, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s, m := newFollower(t, tt.stored), appendAfter(1, 1, 2)
			tt.change(&m)
			s.receive(m)
			if s.expect(tt.events...); s.Status().Last != 1 {
				t.Error("appended the entry")
			}
		})
	}
}

func TestFollowerBuffersALimitedNumberOfAppendsUntilTheirEpochIsAssigned(t *testing.T) {
	s := newFollower(t, nil)
	for i := range heldMax + 1 {
		m := appendAfter(core.Index(i), slices.Repeat([]core.Epoch{4}, i+1)...)
		m.Epoch = 4
		s.receive(m)
	}
	s.expect()
	s.assignment.Epoch = 4
	s.assign(true).expect("ack 16")
}

func TestFollowerReportsDamageOnceItHasHeardFromItsLeader(t *testing.T) {
	s := newFollower(t, storedLog(0, 1))
	s.Hurt(s.now, true)
	s.expect()
	m := appendAfter(1, 1)
	m.Commit = 2 // The follower is still catching up.
	s.receive(m)
	s.expect("damaged, ack 1")
	s.Hurt(s.now, true)
	s.expect()
	s.Hurt(s.now, false)
	s.expect("ack 1")
}
