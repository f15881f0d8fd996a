package operation

import (
	"context"
	"errors"
	"strings"
	"testing"

	"trine/internal/core"
)

func planOf(changes ...Change) *Plan {
	var s Steps
	s.Add(nil, changes...)
	return s.Plan()
}

func TestConfirmationCoversOnlyASimilarPlan(t *testing.T) {
	purge := func(name string, messages int64) Change {
		return Change{Action: Run, Kind: "queue", Name: name, Text: "Purge", Messages: messages}
	}
	deletion := Change{Action: Delete, Kind: "policy", Name: "p"}
	for name, c := range map[string]struct {
		then, now []Change
		refusal   string
	}{
		"the same":                {[]Change{purge("q", 5)}, []Change{purge("q", 5)}, ""},
		"fewer messages":          {[]Change{purge("q", 5)}, []Change{purge("q", 0)}, ""},
		"a few more messages":     {[]Change{purge("q", 5)}, []Change{purge("q", 15)}, ""},
		"half as many again":      {[]Change{purge("q", 1000)}, []Change{purge("q", 1500)}, ""},
		"nothing left to do":      {[]Change{purge("q", 5)}, nil, ""},
		"an unknown number":       {[]Change{{Action: Run, Kind: "queue", Name: "q", Uncounted: true}}, []Change{purge("q", 1e9)}, ""},
		"many more messages":      {[]Change{purge("q", 5)}, []Change{purge("q", 3005)}, "3,005 messages instead of 5"},
		"a queue that was empty":  {[]Change{purge("q", 0)}, []Change{purge("q", 1)}, "1 message instead of 0"},
		"another queue":           {[]Change{purge("q", 5)}, []Change{purge("r", 5)}, "other changes"},
		"a plan that was empty":   {nil, []Change{purge("q", 0)}, "other changes"},
		"no count any more":       {[]Change{purge("q", 5)}, []Change{{Action: Run, Kind: "queue", Name: "q", Uncounted: true}}, "cannot be counted"},
		"skipped messages":        {[]Change{purge("q", 5)}, []Change{purge("q", 5), {Action: Run, Skipped: 100}}, "105 messages"},
		"another replica":         {[]Change{{Action: Update, Replicas: 1}}, []Change{{Action: Update, Replicas: 2}}, "2 replicas instead of 1"},
		"another deleted object":  {[]Change{deletion}, []Change{deletion, deletion}, "2 objects instead of 1"},
		"another grant of access": {[]Change{deletion}, []Change{deletion, {Action: Create, Widens: []string{"all"}}}, "more access"},
		"another harmless change": {[]Change{deletion}, []Change{deletion, {Action: Create}}, ""},
	} {
		err := planOf(c.now...).Check(planOf(c.then...).Confirmation)
		if c.refusal == "" && err != nil || c.refusal != "" && (core.KindOf(err) != core.Conflict || !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%s: got %v, want the refusal %q", name, err, c.refusal)
		}
	}
	for _, text := range []string{"true", "yes", "0-0-0-0", "0-0-0-0-0x"} {
		if err := planOf().Check(text); core.KindOf(err) != core.Invalid {
			t.Errorf("confirmation %q: got %v, want an invalid request", text, err)
		}
	}
}

func TestFailedOperationReportsWhatItHasDone(t *testing.T) {
	failure := core.Fail("create queue", core.Unavailable, "no leader")
	named := func(name string) Change { return Change{Action: Create, Kind: "queue", Name: name} }
	var s Steps
	s.Add(func(context.Context) error { return nil }, named("a"))
	s.Add(func(context.Context) error { return Partial([]Change{named("b")}, failure) }, named("b"), named("c"))
	s.Add(func(context.Context) error { panic("a step ran after a failure") }, named("d"))

	err := s.Apply(t.Context())
	if !errors.Is(err, failure) || !strings.HasSuffix(err.Error(), `(already done: Create queue "a"; Create queue "b")`) {
		t.Errorf("got %v", err)
	}
	first := Single(func(context.Context) (None, error) { return None{}, failure }, named("a"))
	if err := first.Apply(t.Context()); err != error(failure) {
		t.Errorf("got %v, want the error itself, because nothing was done", err)
	}
}
