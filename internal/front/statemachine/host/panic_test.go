package host

import (
	"log/slog"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/front/statemachine"
	"trine/internal/util/panics"
)

// fragile is a register that corrupts its value and panics when it is asked "bug".
type fragile struct{ register }

func (m *fragile) Step(now core.Now, e *statemachine.Event, out *statemachine.Effects) {
	if e.What == "bug" {
		m.value = "corrupt"
		panic("bug")
	}
	m.register.Step(now, e, out)
}

func TestCoordinatorReloadsAfterAPanic(t *testing.T) {
	panics.Contain(true)
	defer panics.Contain(false)
	b := fronttest.New(fronttest.RealTime())
	defer b.Close()
	hosts := New(Config{Log: b.Log, Self: func() core.NodeID { return b.Self().Node }, Now: b.Now, Logger: slog.Default(),
		Machine: func(int32) statemachine.Machine { return &fragile{} },
		Refuse:  func(_ any, why error) any { return why },
		Later:   func(at core.Time, do func()) { time.AfterFunc(time.Duration(at-b.Now().Mono), do) }})
	defer hosts.Close()
	defined := make(chan *core.Stream)
	b.Streams().Define(core.Definition{Name: "register", Policy: core.Majority(1)}, func(s *core.Stream, _ error) { defined <- s })
	hosts.Led(0, <-defined)

	for _, step := range []struct{ question, want any }{{"one", "written"}, {"bug", errPanicked}, {"", "one"}} {
		answer := make(chan any, 1)
		hosts.Get(0).Ask(statemachine.Event{What: step.question}, func(a any) { answer <- a })
		if got := <-answer; got != step.want {
			t.Errorf("%q is answered with %v, want %v", step.question, got, step.want)
		}
	}
}
