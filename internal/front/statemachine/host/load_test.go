package host

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/front/statemachine"
)

// startRegister defines a stream if necessary, and starts a leader that loads a register from it.
func startRegister(t *testing.T, b *fronttest.Broker, log *slog.Logger) *Leader {
	hosts := New(Config{Log: b.Log, Self: func() core.NodeID { return b.Self().Node }, Now: b.Now, Logger: log,
		Machine: func(int32) statemachine.Machine { return &register{} },
		Refuse:  func(_ any, why error) any { return why },
		Later:   func(at core.Time, do func()) { time.AfterFunc(time.Duration(at-b.Now().Mono), do) }})
	t.Cleanup(hosts.Close)
	defined := make(chan struct{})
	b.Streams().Define(core.Definition{Name: "register", Policy: core.Majority(1)}, func(*core.Stream, error) { close(defined) })
	<-defined
	hosts.Led(0, b.Streams().Lookup("register"))
	return hosts.Get(0)
}

func askRegister(l *Leader, question string) any {
	answer := make(chan any, 1)
	l.Ask(statemachine.Event{What: question}, func(a any) { answer <- a })
	return <-answer
}

func TestStateIsLoadedWhileTheDiskIsFull(t *testing.T) {
	b := fronttest.New(fronttest.RealTime())
	t.Cleanup(b.Close)
	askRegister(startRegister(t, b, slog.Default()), "stored")
	b.Fail(func(verb, _ string) error {
		if verb == "append" {
			return core.Fail(verb, core.Full, "the leader's disk is full")
		}
		return nil
	})
	if got := askRegister(startRegister(t, b, slog.Default()), ""); got != "stored" {
		t.Errorf("got %v, want the stored value", got)
	}
}

func TestRepeatedFailureToLoadIsLoggedOnce(t *testing.T) {
	b := fronttest.New(fronttest.RealTime())
	t.Cleanup(b.Close)
	attempts := 0
	b.Fail(func(verb, _ string) error {
		if verb != "append" {
			return nil
		}
		if attempts++; attempts <= 3 {
			return core.Fail(verb, core.Refused, "too few replicas are in sync")
		}
		return nil
	})
	var log bytes.Buffer
	askRegister(startRegister(t, b, slog.New(slog.NewTextHandler(&log, nil))), "")
	if n := strings.Count(log.String(), "failed to load"); n != 1 {
		t.Errorf("got %d warnings, want 1:\n%s", n, &log)
	}
}
