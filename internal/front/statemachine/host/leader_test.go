package host

import (
	"log/slog"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/statemachine"
	"trine/internal/util/panics"
)

// helper is a goroutine that takes part in the node's work, and makes these calls afterwards.
type helper struct {
	front.Work
	calls []func()
}

func (h *helper) Later(do func()) bool {
	h.calls = append(h.calls, do)
	return true
}

// counter is a machine that counts its steps.
type counter struct {
	statemachine.Machine
	steps int
}

func (m *counter) Step(core.Now, *statemachine.Event, *statemachine.Effects) { m.steps++ }

func TestAHelperRunsOnlyWhatIsBrief(t *testing.T) {
	for name, one := range map[string]struct {
		events int
		early  bool
		brief  bool
	}{"a few": {briefMax, false, true}, "many": {briefMax + 1, false, false}, "an early one": {1, true, false}} {
		h, m := &helper{}, &counter{}
		var others []func()
		c := newLeader(&Config{Work: h, Logger: slog.Default(), Now: func() core.Now { return core.Now{} },
			Machine: func(int32) statemachine.Machine { return m },
			Later:   func(_ core.Time, do func()) { others = append(others, do) }}, 0, &core.Stream{})
		c.loaded = true
		for range one.events {
			c.Tell(statemachine.Event{What: "step", Early: one.early})
		}
		for _, do := range h.calls {
			do()
		}
		if (m.steps > 0) != one.brief || len(h.calls) != 1 {
			t.Errorf("%s: the helper made %d steps in %d calls", name, m.steps, len(h.calls))
		}
		for _, do := range others {
			do()
		}
		if m.steps != one.events || c.running {
			t.Errorf("%s: %d steps in the end, running: %t", name, m.steps, c.running)
		}
	}
}

func (m *counter) Lead(core.Now, *statemachine.Effects) {}

// slowLog calls appended before Append returns, as happens if the calling goroutine is descheduled.
type slowLog struct {
	front.Log
	appended func(core.Append)
}

func (l *slowLog) Append(appends []core.Append) { l.appended(appends[0]) }

func TestOnlyOneRunStartsIfLoadingEndsBeforeAppendReturns(t *testing.T) {
	var scheduled []func()
	log := &slowLog{}
	c := newLeader(&Config{Logger: slog.Default(), Now: func() core.Now { return core.Now{} },
		Log:     func() front.Log { return log },
		Machine: func(int32) statemachine.Machine { return &counter{} },
		Later:   func(_ core.Time, do func()) { scheduled = append(scheduled, do) }}, 0, &core.Stream{})
	log.appended = func(barrier core.Append) {
		barrier.To.Appended(0, core.Appended{}, nil)
		shift(&scheduled)() // loads the empty partition
		c.Tell(statemachine.Event{What: "step"})
	}
	c.load()
	if len(scheduled) != 1 {
		t.Errorf("%d runs are scheduled, want 1", len(scheduled))
	}
}

func TestWritesAreAnsweredAfterTheirCommit(t *testing.T) {
	play(t, loaded+`
		ask set a; ask set b => append a b @1
		ask set c => append c @1
		ok => apply a, apply b, set a: done, set b: done
		fail Full => set c: Full
		ask peek => peek: b`)
}

func TestRejectedWritesAreRepeatedInOrder(t *testing.T) {
	play(t, loaded+`
		ask set a => append a @1
		ask set b => append b @1
		fail NoLeader; ask set c
		pass 20ms
		fail Fenced; pass 19ms
		pass 1ms => append a @1, append b @1, append c @1
		ask set d => append d @1
		ok; ok => apply a, apply b, set a: done, set b: done
		fail NoLeader; pass 20ms
		fail Full => append c @1, set d: Full
		pass 2920ms; fail NoLeader; pass 20ms => append c @1
		fail NoLeader => set c: NoLeader
		ask set e => append e @1
		fail NoLeader; replace => resign, set e: elsewhere
		pass 1s`)
}

func TestTransactionalWriteIsRepeatedOnlyAfterAChangeOfTheEpoch(t *testing.T) {
	play(t, loaded+`
		ask transact a => append a @1 in a transaction
		fail Fenced 2; pass 20ms => append a @1 in a transaction
		fail Fenced => transact a: Fenced
		ask transact b => append b @1 in a transaction
		fail NotBegun => transact b: not begun at 1`)
}

func TestUnknownOutcomeReloadsTheState(t *testing.T) {
	play(t, loaded+`
		ask set a => append a @1
		ask set b => append b @1
		ask set c => append c @1
		ask consult; ask consult; tell wake 1s => question @1, question @1
		ask peek; fail Unknown; ok; answer; ask peek; tell set d => WARN, peek: none, resign, set a: unknown, set b: unknown, set c: unknown, consult: unknown, consult: unknown, append barrier @1
		fail Full; pass 1s
		ok => read 0 @1
		ok => apply a, apply b, lead, append d @1, peek: b
		ask consult; ask consult => question @1, question @1
		answer
		ok => apply d
		answer => consult: answered
		replace => resign, consult: elsewhere
		answer`)
}

func TestCoordinatorReloadsAfterAPanic(t *testing.T) {
	panics.Contain(true)
	defer panics.Contain(false)
	play(t, loaded+`
		ask set a => append a @1
		ok => apply a, set a: done
		ask panic; ask peek => WARN, resign, panic: panicked
		pass 99ms
		pass 1ms => append barrier @1
		ok => read 0 @1
		ok => apply a, lead, peek: a
		tell panic => WARN, resign
		ask peek; replace => resign, peek: elsewhere
		pass 1s`)
}

func TestTimerOfTheMachineIsScheduledOnce(t *testing.T) {
	play(t, loaded+`
		tell wake 2s
		tell wake 2s
		tell wake 3s
		timers => 1 timers
		tell wake 1s
		pass 999ms
		pass 1ms => timer
		tell wake 5s
		pass 1s
		timers => 1 timers
		pass 4s => timer
		timers => 0 timers
		tell wake 1s
		replace => resign
		pass 1s`)
}

func TestDistantTimersDoNotAccumulate(t *testing.T) {
	play(t, loaded+`
		tell wake 168h
		tell wake 1s
		pass 1s => timer
		tell wake 168h
		pass 1m
		timers => 1 timers
		pass 168h => timer
		tell wake 168h
		replace => resign
		pass 1m
		timers => 0 timers`)
}

func TestAReplacedLeaderAnswersNothingFromMemory(t *testing.T) {
	play(t, loaded+`
		ask set a => append a @1
		ok => apply a, set a: done
		ask get => find
		ask get; ask get; ask peek => peek: a
		ok => find, get: a
		fail NotLeader => get: elsewhere, get: elsewhere
		epoch 2; ask get => find
		ok => get: a
		epoch 3; ask get => find
		ok => get: elsewhere`)
}

func TestRepliesWaitBrieflyWhileAStreamWakes(t *testing.T) {
	play(t, loaded+`
		ask set a => append a @1
		ok => apply a, set a: done
		suspend; ask get => find
		fail NoLeader; lead 2; pass 20ms => find
		ok => get: a
		suspend; ask get => find
		fail NoLeader; pass 500ms => find
		fail NoLeader => get: elsewhere`)
}

func TestOnlyACommittedWriteProvesTheLeadership(t *testing.T) {
	play(t, loaded+`
		ask set a; ask wait => append a @1
		ok => apply a, set a: done, wait: a
		ask set b; ask wait => append b @1
		fail Full => find, set b: Full
		ok => wait: a`)
}
