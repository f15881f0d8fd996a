package host

import (
	"log/slog"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/statemachine"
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
	register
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
