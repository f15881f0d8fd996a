package sequence

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"trine/tests/support/nodes"
)

// Comparison is a set of the kinds of comparison.
type Comparison int

// The kinds of comparison, named after what distinguishes the two brokers.
const (
	Peer Comparison = 1 << iota
	Faults
	Release
)

// Subject describes the sequences of one protocol, or of a part of it.
type Subject struct {
	// Generate returns the commands of a script. Every subsequence must be a valid script.
	Generate func(*Source) []string
	// Open connects to a broker. The session starts all names with the prefix, which the harness removes from results.
	Open  func(broker Broker, prefix string) (Session, error)
	Rules []Rule
	// Account records what has become of each message that Trine has confirmed. It must use only the commands, Trine's
	// results and the notes, so that neither the reference nor a rule can hide a loss.
	Account func(Transcript, *Ledger)
	// Drain returns the commands that look for missing messages after a script has ended, at whichever step. They run
	// only on Trine, and again while messages are missing.
	Drain func(t Transcript, missing []*Entry) []string

	Flags     []string // additional flags of Trine's nodes
	Listeners []string // listeners that are off by default, such as "mqtt"
	Parallel  int      // the number of scripts that run at once; the default is 25
	Clustered bool     // compare three nodes with the real broker, instead of one

	// ChangeMode replaces the default fault "mode", which changes all logs whose names contain a session's prefix.
	ChangeMode func(*testing.T, *nodes.Cluster)
}

// Broker is one side of a comparison. Its nodes use the standard ports.
type Broker struct {
	Hosts []string // faults never stop the first node
	Peer  bool     // set for the real broker
}

// Session runs one script on one broker.
type Session interface {
	// Do runs a command. An error means that the script cannot continue; a broker's refusal is a result instead.
	Do(command string) error
	// Results waits until the broker is quiet, and returns everything observable that the last command caused, in a
	// canonical order. The harness calls it again while the brokers differ, and each call returns the complete list.
	// Lines that start with NotePrefix are not compared.
	Results() ([]string, error)
	// Close disconnects, and deletes what the script has created.
	Close()
}

// NotePrefix starts a result that tells the accounting what only the client knows, such as which message it has
// acknowledged. A note about a confirmation starts with the word "confirmed".
const NotePrefix = "* "

// Rule accepts one kind of difference. It has no effect on the accounting.
type Rule struct {
	Name string
	In   Comparison
	// A difference that can affect an application must be in the manual. Page is the path of a page in the repository,
	// and Quote is its sentence that describes the difference.
	Page, Quote string
	// Reason explains any other difference, and why it is harmless.
	Reason string
	// Matches reports whether the last step of the transcript shows this difference.
	Matches func(Transcript) bool
	// SameState is set if both brokers are in the same state afterward, so that the script can continue.
	SameState bool
}

// checkRules fails the test unless each rule has either a reason, or a sentence that the manual contains.
func (s *Subject) checkRules(t *testing.T) {
	t.Helper()
	for _, rule := range s.Rules {
		if (rule.Reason == "") == (rule.Quote == "") {
			t.Errorf("rule %s must have either a reason or a quote", rule.Name)
		}
		if rule.Quote == "" {
			continue
		}
		page := nodes.Must(os.ReadFile(filepath.Join(repository(t), rule.Page)))(t)
		if !strings.Contains(string(page), rule.Quote) {
			t.Errorf("rule %s: %s does not contain %q", rule.Name, rule.Page, rule.Quote)
		}
	}
}

func (s *Subject) account(t Transcript) *Ledger {
	ledger := new(Ledger)
	s.Account(t, ledger)
	return ledger
}

// ruleFor returns the rule that accepts the last step of a transcript, or nil.
func (s *Subject) ruleFor(kind Comparison, transcript Transcript) *Rule {
	for i := range s.Rules {
		if rule := &s.Rules[i]; rule.In&kind != 0 && rule.Matches(transcript) {
			return rule
		}
	}
	return nil
}

// repository returns the root of the source tree.
func repository(t *testing.T) string {
	for dir := nodes.Must(os.Getwd())(t); ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		} else if dir == filepath.Dir(dir) {
			nodes.Check(t, fmt.Errorf("find the root of the repository: %w", err))
		}
	}
}
