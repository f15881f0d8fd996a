package sequence

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestAllowanceCoversOnlyItsCount(t *testing.T) {
	var l Ledger
	first, second, third := l.Confirm("q", "m1"), l.Confirm("q", "m2"), l.Confirm("q", "m3")
	l.Allow("purged", 1, first, second, third)
	l.Allow("expired", 1, first)
	// The purge must be left to m2, although it comes first for m1.
	if got, want := l.Missing(), []*Entry{third}; !slices.Equal(got, want) {
		t.Errorf("missing %v, want %v", got, want)
	}
	third.Resolve(Delivered)
	second.Seen()
	if got, want := l.Missing(), []*Entry{second}; !slices.Equal(got, want) {
		t.Errorf("missing after m2 was seen: %v, want %v", got, want)
	}
}

// mailbox is a broker with one message. It returns it to the command "take", after a number of empty results.
type mailbox struct {
	command string
	stored  bool
	empty   int
}

func (m *mailbox) Do(command string) error {
	m.command, m.stored = command, m.stored || command == "put"
	return nil
}

func (m *mailbox) Results() ([]string, error) {
	if m.command != "take" || !m.stored {
		return nil, nil
	}
	if m.empty--; m.empty >= 0 {
		return nil, nil
	}
	return []string{"m1"}, nil
}

func (m *mailbox) Close() {}

func accountForMailbox(t Transcript, l *Ledger) {
	for _, step := range t {
		if step.Command == "put" {
			l.Confirm("mailbox", "m1")
		}
		for _, message := range step.Got {
			l.Resolve("mailbox", message, Delivered)
		}
	}
}

func TestOnlyTheAccountingDecidesAboutALoss(t *testing.T) {
	const never = 1 << 30
	acceptAll := Rule{In: Peer, Matches: func(Transcript) bool { return true }}
	acceptAndContinue := acceptAll
	acceptAndContinue.SameState = true
	for name, test := range map[string]struct {
		script string
		empty  int // in Trine's first run
		rules  []Rule
		pace   pace
		want   verdict
		runs   int64
	}{
		"loss that would not repeat":  {"put take", never, nil, pace{}, lost, 1},
		"loss that a rule accepts":    {"put take wait", never, []Rule{acceptAll}, pace{}, lost, 1},
		"loss in a script that ends":  {"put take wait", never, []Rule{acceptAndContinue}, pace{}, lost, 1},
		"loss without a difference":   {"put", never, nil, pace{}, lost, 1},
		"late result":                 {"put take", 3, nil, pace{late: time.Minute}, completed, 1},
		"message that a drain finds":  {"put take wait", 3, []Rule{acceptAll}, pace{drain: time.Minute}, stopped, 1},
		"difference without any loss": {"put take", 1, nil, pace{}, completed, 2},
	} {
		var runs atomic.Int64
		subject := &Subject{Rules: test.rules, Account: accountForMailbox,
			Drain: func(Transcript, []*Entry) []string { return []string{"take"} },
			Open: func(b Broker, _ string) (Session, error) {
				if !b.Peer && runs.Add(1) == 1 {
					return &mailbox{empty: test.empty}, nil
				}
				return &mailbox{}, nil
			}}
		r := &runner{subject: subject, kind: Peer, reference: Broker{Peer: true}, paces: []pace{test.pace, {}, {}}}
		o := r.runAndConfirm(t, []script{{commands: strings.Fields(test.script)}})[0]
		if o.verdict != test.want || runs.Load() != test.runs {
			t.Errorf("verdict %d after %d runs, want %d after %d:\n%s", o.verdict, runs.Load(), test.want, test.runs, o.describe(name))
		}
	}
}

func TestPlantedLossIsTheOnlyOneIfADrainNeededSeveralRounds(t *testing.T) {
	subject := &Subject{Account: accountForMailbox, Drain: func(Transcript, []*Entry) []string { return []string{"take"} }}
	late := Transcript{{Command: "put"}, {Command: "take", Drain: true}, {Command: "take", Drain: true, Got: []string{"m1"}}}
	subject.checkPlantedLoss(t, []outcome{{transcript: late}})
}
