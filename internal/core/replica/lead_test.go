package replica

import (
	"testing"

	"trine/internal/core"
)

// oneEntryAtATime limits a leader to one unacknowledged entry.
var oneEntryAtATime = Config{InflightBytesMax: 1, MessageBytesMax: 1}

// newLeader returns a leader with an empty log whose follower has answered the first probe.
func newLeader(t *testing.T, cfg Config, inSync bool) *script {
	s := newScript(t, cfg, nil).assign(true).skip()
	s.ack(0)
	return s.assign(inSync).skip()
}

// newProbingLeader returns a leader with four entries that waits for the answer to its first probe.
func newProbingLeader(t *testing.T, cfg Config, checkpoint int) *script {
	s := newScript(t, cfg, storedLog(checkpoint, 1, 1, 2, 2))
	s.assign(false).expect("empty after 4")
	return s
}

// exhaustRetries lets time pass until the leader considers its follower down.
func (s *script) exhaustRetries() {
	for range retries + 1 {
		s.tickAfter(retryMost)
	}
	s.skip()
}

func (s *script) followerProgress() Progress { return s.Progress(s.now)[1] }

func TestLeaderFindsWhereAFollowersLogDiverges(t *testing.T) {
	for _, tt := range []struct {
		name        string
		index, hint core.Index
		epoch       core.Epoch
		events      []string
	}{
		{"shorter log", 4, 2, 1, []string{"append 3-4"}},
		{"log ends at the checkpoint", 4, 1, 1, []string{"append 2-4"}},
		{"log ends before the checkpoint", 4, 0, 0, []string{"checkpoint 1"}},
		{"divergent log", 4, 3, 1, []string{"empty after 2"}},
		{"answer to another probe", 3, 2, 1, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newProbingLeader(t, Config{}, 1)
			s.reject(tt.index, tt.hint, tt.epoch)
			s.expect(tt.events...)
		})
	}
}

func TestAppendNamesTheEpochOfThePrecedingEntry(t *testing.T) {
	s := newProbingLeader(t, Config{}, 0)
	s.reject(4, 2, 1)
	if s.drain(); len(s.sent) != 1 || s.sent[0].Index != 2 || s.sent[0].LogEpoch != 1 {
		t.Errorf("sent %+v, want an append after entry 2 of epoch 1", s.sent)
	}
}

func TestRejectionOfARepeatedProbeDoesNotResendEntries(t *testing.T) {
	s := newProbingLeader(t, Config{}, 0)
	s.tickAfter(retryAfter)
	s.expect("empty after 4")
	s.reject(4, 2, 1)
	s.expect("append 3-4")
	s.reject(4, 2, 1)
	s.expect()
	s.reject(4, 2, 1) // Both probes are answered, so the entries were lost.
	s.expect("empty after 2")
}

func TestLeaderSkipsEntriesThatADelayedAcknowledgmentCovers(t *testing.T) {
	s := newProbingLeader(t, oneEntryAtATime, 0)
	s.reject(4, 1, 1)
	s.expect("append 2-2")
	s.ack(3)
	s.expect("append 4-4")
}

func TestDelayedAcknowledgmentDuringAProbeDoesNotResendEntries(t *testing.T) {
	s := newProbingLeader(t, Config{}, 0)
	s.ack(2)
	s.expect()
	s.tickAfter(retryAfter)
	s.expect("empty after 4")
}

func TestLeaderProbesTheEndOfItsLogWhenAFollowerReturns(t *testing.T) {
	for name, returns := range map[string]func(*script){
		"late answer":    func(s *script) { s.reject(4, 2, 1) },
		"new connection": func(s *script) { s.Reconnected(s.now, 2) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newProbingLeader(t, Config{}, 0)
			s.exhaustRetries()
			s.propose(1)
			s.ackFrom(9, 5)
			s.Reconnected(s.now, 9)
			s.expect()
			returns(s)
			s.expect("empty after 5")
		})
	}
}

func TestLeaderOverwritesAFollowerThatAcknowledgesForeignEntries(t *testing.T) {
	for name, index := range map[string]core.Index{"other epoch": 3, "beyond the log": 5} {
		t.Run(name, func(t *testing.T) {
			s := newProbingLeader(t, Config{}, 2)
			s.receive(core.Replicate{Type: core.RepAppendAnswer, Index: index, LogEpoch: 1})
			if s.expect("forced checkpoint 2"); s.followerProgress().Match != 0 {
				t.Error("counts the acknowledgment")
			}
		})
	}
	s := newLeader(t, Config{}, true) // It has no checkpoint yet.
	s.ack(1)
	if s.expect("forced checkpoint 0"); !s.followerProgress().CatchingUp {
		t.Error("a follower whose log is being replaced is not reported as catching up")
	}
}

func TestLeaderWaitsForACheckpointToBeInstalled(t *testing.T) {
	for name, finish := range map[string]func(*script){
		"installed": func(s *script) {
			s.ack(2)
			s.expect("append 3-4")
		},
		"tail has moved on": func(s *script) {
			s.compactTo(3, 0)
			s.ack(2)
			s.expect("checkpoint 3")
		},
		"timeout": func(s *script) {
			s.tickAfter(1)
			s.expect("empty after 4")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newProbingLeader(t, Config{}, 2)
			s.reject(4, 0, 0)
			s.expect("checkpoint 2")
			s.ack(1) // These answers predate the checkpoint.
			s.reject(4, 0, 0)
			s.tickAfter(installAfter - 1)
			if s.expect(); !s.followerProgress().Restoring {
				t.Error("the follower is not reported as restoring")
			}
			finish(s)
		})
	}
}

func TestRetryTimerRunsFromTheOldestUnacknowledgedAppend(t *testing.T) {
	s := newLeader(t, Config{}, true)
	s.tickAfter(core.Hour)
	s.expect()
	s.propose(1)
	s.tickAfter(retryAfter - 1)
	s.propose(1)
	s.expect("append 1-1", "append 2-2")
	s.tickAfter(1)
	s.expect("empty after 2")
}

func TestRetryAsksOnlyAboutEntriesThatWereSent(t *testing.T) {
	s := newLeader(t, oneEntryAtATime, true)
	s.propose(2)
	s.tickAfter(retryAfter)
	s.expect("append 1-1", "empty after 1")
}

func TestAcknowledgmentFreesOnlyItsPartOfTheWindow(t *testing.T) {
	s := newLeader(t, Config{InflightBytesMax: 2 * core.EntryOverhead, MessageBytesMax: 1}, true)
	s.propose(4)
	s.expect("append 1-1", "append 2-2")
	s.ack(1)
	s.expect("append 3-3")
}

func TestLeaderAnnouncesACommitOnceToAnIdleFollower(t *testing.T) {
	s := newLeader(t, Config{}, true)
	s.propose(2)
	s.skip().ack(1)
	s.Announce(s.now)
	s.expect()
	s.ack(2)
	s.Announce(s.now)
	s.expect("empty after 2")
	s.Announce(s.now)
	s.expect()
}

func TestLeaderAnnouncesNothingToAFollowerThatCannotAppend(t *testing.T) {
	s := newProbingLeader(t, oneEntryAtATime, 0)
	s.propose(1)
	s.Announce(s.now)
	s.expect()
	s.reject(4, 1, 1)
	s.propose(1)
	s.expect("append 2-2")
	s.ack(2)
	s.compactTo(3, 3)
	s.Announce(s.now)
	s.expect("checkpoint 3")
}

func TestCommitFollowsThePolicy(t *testing.T) {
	primary := core.Primary(2, core.FlushEach)
	primary.MinInSync = 2
	for _, tt := range []struct {
		name      string
		policy    core.Policy
		inSync    bool
		committed core.Index
		enough    bool
	}{
		{"waits for the follower", core.InSync(2, 2, core.FlushEach), true, 1, true},
		{"too few in sync", core.InSync(2, 2, core.FlushEach), false, 0, false},
		{"minimum above the replication factor", core.InSync(2, 3, core.FlushEach), true, 1, true},
		{"leader is enough", core.InSync(2, 1, core.FlushEach), false, 2, true},
		{"asynchronous", primary, true, 2, true},
		{"asynchronous without the follower", primary, false, 2, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newLeader(t, Config{Policy: tt.policy}, tt.inSync)
			s.propose(2)
			s.ack(1)
			if s.expectCommitted(tt.committed); s.Status().MinOK != tt.enough {
				t.Errorf("enough replicas are in sync = %v, want %v", !tt.enough, tt.enough)
			}
		})
	}
}

func TestLeaderNeedsTicksOnlyWhileWorkIsPending(t *testing.T) {
	for _, tt := range []struct {
		name   string
		inSync bool
		play   func(*script)
		quiet  bool
	}{
		{"idle", true, func(*script) {}, true},
		{"probe", true, func(s *script) { s.Reconnected(s.now, 2) }, false},
		{"unacknowledged entry", true, func(s *script) { s.propose(1) }, false},
		{"unannounced commit", true, func(s *script) { s.propose(1); s.ack(1) }, false},
		{"announced commit", true, func(s *script) { s.propose(1); s.ack(1); s.Announce(s.now) }, true},
		{"leadership transfer", true, func(s *script) { s.Yield(s.now, 2) }, false},
		{"follower to add", false, func(*script) {}, false},
		{"follower to remove", true, func(s *script) { s.exclusion = Excluded }, false},
		{"excluded follower", false, func(s *script) { s.exclusion = Excluded }, true},
		{"excluded follower lags", false, func(s *script) { s.exclusion = Excluded; s.propose(1) }, false},
		{"in-sync follower is down", true, func(s *script) { s.propose(1); s.exhaustRetries() }, false},
		{"removed follower is down", false, func(s *script) { s.propose(1); s.exhaustRetries() }, true},
		{"follower being added is down", false, func(s *script) { s.ack(0); s.propose(1); s.exhaustRetries() }, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newLeader(t, Config{}, tt.inSync)
			if tt.play(s); s.skip().Status().Quiet != tt.quiet {
				t.Errorf("quiet = %v, want %v", !tt.quiet, tt.quiet)
			}
		})
	}
}
