package replica

import (
	"testing"

	"trine/internal/core"
)

var addFollower = InSyncChange{Epoch: scriptEpoch, Disk: 2, Add: true}

// waitsForFollower appends an entry, and reports whether its commit is delayed.
func (s *script) waitsForFollower() bool {
	s.propose(1)
	return s.committed < s.Status().Last
}

func TestCommitsWaitForAFollowerThatMayBeInSync(t *testing.T) {
	for _, tt := range []struct {
		name  string
		play  func(*script)
		waits bool
	}{
		{"no answer", func(s *script) { s.assign(false) }, true},
		{"rejected", func(s *script) { s.Wished(addFollower, false) }, false},
		{"accepted", func(s *script) { s.Wished(addFollower, true) }, true},
		{"accepted and removed again", func(s *script) { s.Wished(addFollower, true); s.assign(false) }, false},
		{"added and removed before the answer", func(s *script) { s.assign(true).assign(false) }, true},
		{"answer for another disk", func(s *script) { s.Wished(InSyncChange{Epoch: scriptEpoch, Disk: 9, Add: true}, false) }, true},
		{"answer for another epoch", func(s *script) { s.Wished(InSyncChange{Epoch: 2, Disk: 2, Add: true}, false) }, true},
		{"answer to a removal", func(s *script) { s.Wished(InSyncChange{Epoch: scriptEpoch, Disk: 2}, false) }, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newLeader(t, Config{}, false)
			s.ack(0)
			s.expect("add")
			if tt.play(s); s.waitsForFollower() != tt.waits {
				t.Errorf("waits = %v, want %v", !tt.waits, tt.waits)
			}
		})
	}
}

func TestLeaderAddsAFollowerThatHasCaughtUp(t *testing.T) {
	sync, async := core.Mirror(2, core.FlushEach), core.Primary(2, core.FlushEach)
	for _, tt := range []struct {
		name   string
		policy core.Policy
		lag    core.Time
		acked  core.Index // of three entries, two of which it had missed
		events []string
	}{
		{"has everything", sync, core.Minute, 3, []string{"add"}},
		{"lacks a committed entry", sync, 0, 2, nil},
		{"asynchronous, small lag", async, caughtWithin - 1, 2, []string{"add"}},
		{"asynchronous, large lag", async, caughtWithin, 2, nil},
		{"asynchronous, lacks a missed entry", async, 0, 1, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newLeader(t, Config{Policy: tt.policy}, true)
			s.propose(2)
			s.assign(false).propose(1)
			s.skip().now += tt.lag
			s.ack(tt.acked)
			s.expect(tt.events...)
		})
	}
}

func TestLeaderDoesNotAddAFollowerThatHasNotAnswered(t *testing.T) {
	s := newScript(t, Config{}, nil).assign(false).skip()
	s.tickAfter(TickEvery)
	s.expect()
}

func TestExcludedFollowerStaysOutOfTheInSyncSet(t *testing.T) {
	for exclusion, afterRemoval := range map[Exclusion][]string{Excluded: {"append 2-2"}, Suspended: nil} {
		s := newLeader(t, Config{}, true)
		s.exclusion = exclusion
		s.tickAfter(TickEvery)
		s.propose(1)
		s.expect("remove", "append 1-1") // Commits need the follower until it is removed.
		s.assign(false).ack(1)
		s.propose(1)
		s.expect(afterRemoval...)
	}
}

// newJoiningLeader returns a leader whose follower has just made two round trips, and still lacks one entry.
func newJoiningLeader(t *testing.T, exclusion Exclusion, first, second core.Time) *script {
	s := newScript(t, Config{}, storedLog(0, 1)).assign(false).skip()
	s.exclusion = exclusion
	s.now += first
	s.ack(0)
	s.propose(1)
	s.now += second
	s.ack(1)
	return s
}

func TestCommitsWaitForAJoiningFollowerOnceItsLagStopsShrinking(t *testing.T) {
	const ms = core.Millisecond
	for _, tt := range []struct {
		exclusion     Exclusion
		first, second core.Time
		waits         bool
	}{{Included, 400 * ms, 300 * ms, true}, {Included, 400 * ms, 300*ms - 1, false}, {Excluded, 400 * ms, 300 * ms, false}} {
		if newJoiningLeader(t, tt.exclusion, tt.first, tt.second).waitsForFollower() != tt.waits {
			t.Errorf("%+v: got the opposite", tt)
		}
	}
}

func TestCommitsResumeWhenAJoiningFollowerIsRejected(t *testing.T) {
	s := newJoiningLeader(t, Included, TickEvery, TickEvery)
	s.propose(1)
	s.skip().ack(2)
	s.expect("add")
	s.tickAfter(TickEvery)
	s.Wished(addFollower, false)
	s.expectCommitted(3)
}

func TestFollowerThatFailedToJoinDoesNotDelayCommitsForAWhile(t *testing.T) {
	s := newJoiningLeader(t, Included, TickEvery, TickEvery)
	s.propose(1)
	s.tickAfter(joinWithin)
	s.expectCommitted(3)
	for elapsed := TickEvery; elapsed <= joinRetry; elapsed += TickEvery {
		s.now += TickEvery
		s.ack(s.Status().Last - 1)
		if waits := s.waitsForFollower(); waits != (elapsed == joinRetry) {
			t.Fatalf("%v after the failed attempt: waits = %v", elapsed, waits)
		}
	}
}
