package replica

import (
	"testing"

	"trine/internal/core"
)

func TestFollowerLagIsTheAgeOfWhatItLacks(t *testing.T) {
	s := newLeader(t, Config{}, true)
	expectLag := func(want core.Time) {
		t.Helper()
		if got := s.followerProgress().Lag; got != want {
			t.Fatalf("the lag is %v, want %v", got, want)
		}
	}
	s.propose(1)
	s.ack(1)
	s.now += core.Hour
	expectLag(0)
	s.propose(2)
	s.now += core.Second
	s.ack(2)
	s.propose(1)
	expectLag(core.Second)
	s.now += core.Second
	s.assign(true).ack(2) // Neither is progress.
	expectLag(2 * core.Second)
	s.ack(3)
	expectLag(core.Second)
}

func TestFollowerIsCatchingUpUntilItHasWhatItMissed(t *testing.T) {
	for name, miss := range map[string]func(*script){
		"reconnected": func(s *script) { s.Reconnected(s.now, 2) },
		"removed":     func(s *script) { s.assign(false) },
	} {
		s := newLeader(t, Config{}, true)
		s.propose(2)
		if s.assign(true).followerProgress().CatchingUp {
			t.Error("a follower that has missed nothing is catching up")
		}
		miss(s)
		s.propose(1)
		for index, want := range []bool{true, true, false} {
			s.ack(core.Index(index))
			if p := s.followerProgress(); p.CatchingUp != want || p.Restoring || p.Match != core.Index(index) {
				t.Errorf("%s, with %d of two missed entries: got %+v", name, index, p)
			}
		}
	}
}

func TestStallTimerRunsOnlyWhileThePositionIsStuck(t *testing.T) {
	var timer stallTimer
	for i, step := range []struct {
		position, end core.Index
		seconds       core.Time
	}{
		{0, 0, 0}, {0, 0, 0}, // idle
		{0, 5, 0}, {0, 5, 1}, {0, 6, 2}, // stuck
		{2, 6, 0}, {2, 6, 1}, // stuck after progress
		{0, 6, 2}, {2, 6, 3}, {2, 6, 4}, // forgotten at a reconnection, and learned again
		{2, 2, 0}, {2, 3, 0}, // the log was truncated
	} {
		now := core.Time(i+1) * core.Second
		if got := timer.elapsed(now, step.position, step.end); got != step.seconds*core.Second {
			t.Errorf("step %d: stalled for %v, want %d seconds", i, got, step.seconds)
		}
		timer.observe(now, step.position, step.end)
	}
}

func TestMembersOfAnIdleGroupAreNotCatchingUpAfterItsElection(t *testing.T) {
	for quiescedAt, want := range map[core.Index]bool{1: true, 2: false} {
		s, g := newElectedScript(t, Config{})
		if g.quiescedAt = quiescedAt; s.followerProgress().CatchingUp != want {
			t.Errorf("quiesced with %d of two entries: catching up = %v, want %v", quiescedAt, !want, want)
		}
	}
}
