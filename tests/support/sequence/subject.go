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
	Results() ([]string, error)
	// Close disconnects, and deletes what the script has created.
	Close()
}

// Rule accepts one kind of difference.
type Rule struct {
	Name string
	In   Comparison
	// Page is the path of a page in the repository, and Quote is its sentence that describes the difference.
	Page, Quote string
	// Matches reports whether the last step of the transcript shows this difference.
	Matches func(Transcript) bool
	// Harmless is set if both brokers are in the same state afterward, so that the script can continue.
	Harmless bool
}

// checkRules fails the test if the manual does not contain the sentence that a rule cites.
func (s *Subject) checkRules(t *testing.T) {
	t.Helper()
	for _, rule := range s.Rules {
		page := nodes.Must(os.ReadFile(filepath.Join(repository(t), rule.Page)))(t)
		if rule.Quote == "" || !strings.Contains(string(page), rule.Quote) {
			t.Errorf("rule %s: %s does not contain %q", rule.Name, rule.Page, rule.Quote)
		}
	}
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
