package host

import (
	"log/slog"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/fronttest"
	"trine/internal/front/statemachine"
)

// register is a machine with one value: "" reads it, any other text replaces it.
type register struct{ value string }

func (m *register) Apply(_ *record.Header, _ core.Offset, r *core.Record) { m.value = string(r.Value) }
func (m *register) End(statemachine.Ending)                               {}
func (m *register) Lead(core.Now, *statemachine.Effects)                  {}
func (m *register) Resign()                                               {}

func (m *register) Step(_ core.Now, e *statemachine.Event, out *statemachine.Effects) {
	if e.What == "" {
		out.Reply(e.ID, m.value)
		return
	}
	out.Write(statemachine.Write{Records: []core.Record{{Key: []byte("key"), Value: []byte(e.What.(string))}},
		Replies: []statemachine.Reply{{ID: e.ID, What: "written"}}})
}

func TestAReplacedLeaderAnswersNothingFromMemory(t *testing.T) {
	b := fronttest.New(fronttest.RealTime())
	defer b.Close()
	hosts := New(Config{Log: b.Log, Self: func() core.NodeID { return b.Self().Node }, Now: b.Now, Logger: slog.Default(),
		Machine: func(int32) statemachine.Machine { return &register{} },
		Refuse:  func(_ any, why error) any { return why },
		Later:   func(at core.Time, do func()) { time.AfterFunc(time.Duration(at-b.Now().Mono), do) }})
	defer hosts.Close()
	defined := make(chan *core.Stream)
	b.Streams().Define(core.Definition{Name: "register", Policy: core.Majority(1)}, func(s *core.Stream, _ error) { defined <- s })
	hosts.Led(0, <-defined)
	expect := func(question string, want any) {
		t.Helper()
		answer := make(chan any, 1)
		hosts.Get(0).Ask(statemachine.Event{What: question}, func(a any) { answer <- a })
		if got := <-answer; got != want {
			t.Errorf("%q is answered with %v, not %v", question, got, want)
		}
	}
	expect("one", "written")
	expect("", "one")
	b.Fail(func(verb, _ string) error {
		if verb == "find" {
			return core.Fail(verb, core.NoLeader, "the lease is over")
		}
		return nil
	})
	expect("", ErrElsewhere)
	expect("two", "written") // a committed write needs no other proof
	b.Fail(nil)
	expect("", "two")
}
