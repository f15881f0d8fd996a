package sequence

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// counter is a broker with one number. The one that is not the peer fails to add after it has doubled.
type counter struct {
	faulty, doubled bool
	value           int
}

func (c *counter) Do(command string) error {
	switch command {
	case "add":
		if !c.faulty || !c.doubled {
			c.value++
		}
	case "double":
		c.value, c.doubled = 2*c.value, true
	}
	return nil
}

func (c *counter) Results() ([]string, error) { return []string{fmt.Sprint(c.value)}, nil }
func (c *counter) Close()                     {}

func counterRunner(rules ...Rule) *runner {
	open := func(b Broker, _ string) (Session, error) { return &counter{faulty: !b.Peer}, nil }
	subject := &Subject{Open: open, Rules: rules, Account: func(Transcript, *Ledger) {}}
	return &runner{subject: subject, kind: Peer, reference: Broker{Peer: true}, paces: make([]pace, len(paces))}
}

func TestDifferenceIsReducedToTheCommandsThatCauseIt(t *testing.T) {
	r := counterRunner()
	commands := strings.Fields(strings.Repeat("add wait ", 10) + strings.Repeat("double wait ", 5) + "add add")
	found := r.runAll([]script{{commands: commands}}, pace{})[0]
	if found.verdict != differed || len(found.transcript) != len(commands)-1 {
		t.Fatalf("expected a difference at the first addition after doubling, got:\n%s", found.transcript)
	}
	got := r.shrink(found).describe("reduced")
	if want := "== reduced\ndouble\n< 0\nadd\n< 1\n~ 0\n"; got != want {
		t.Fatalf("reduced to:\n%s\nwant:\n%s", got, want)
	}

	recordings, err := parseRecordings(got)
	if err != nil {
		t.Fatal(err)
	}
	steps := recordings[0].steps
	if replayed := r.runAll([]script{{commands: steps.Commands(), recorded: steps}}, pace{})[0]; replayed.verdict != differed {
		t.Errorf("the printed transcript passes as a test:\n%s", replayed.transcript)
	}
}

func TestRuleAppliesOnlyToItsComparisons(t *testing.T) {
	always := func(Transcript) bool { return true }
	for name, test := range map[string]struct {
		rule Rule
		want verdict
	}{
		"other comparison": {Rule{In: Faults | Release, Matches: always}, differed},
		"changed state":    {Rule{In: Peer, Matches: always}, stopped},
		"same state":       {Rule{In: Peer, Matches: always, SameState: true}, completed},
	} {
		scripts := []script{{commands: []string{"double", "add", "wait"}}}
		if got := counterRunner(test.rule).runAll(scripts, pace{})[0].verdict; got != test.want {
			t.Errorf("%s: verdict %d, want %d", name, got, test.want)
		}
	}
}

func TestScriptsShareOneFault(t *testing.T) {
	r := counterRunner()
	var events []string
	r.disturb = func(kind string, prefixes []string) func() {
		events = append(events, fmt.Sprint(kind, " for ", len(prefixes)))
		return func() { events = append(events, "repair") }
	}
	// The second script differs before it reaches the fault, which must not hold up the first.
	outcomes := r.runAll([]script{{commands: []string{"add", "fault kill", "add"}}, {commands: []string{"double", "add", "fault kill"}}}, pace{})
	if want := []string{"kill for 2", "repair"}; !slices.Equal(events, want) {
		t.Errorf("events %q, want %q", events, want)
	}
	if outcomes[0].verdict != completed || outcomes[1].verdict != differed {
		t.Errorf("verdicts %d and %d, want %d and %d", outcomes[0].verdict, outcomes[1].verdict, completed, differed)
	}
}
