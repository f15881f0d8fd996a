//go:build full

package amqp091

import (
	"os"
	"testing"

	"trine/tests/support/nodes"
	"trine/tests/support/sequence"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

var subject = &sequence.Subject{Generate: generate, Open: open, Account: account, Drain: drainCommands, Rules: rules}

func TestSequencesSurviveFaults(t *testing.T) { subject.CompareUnderFaults(t, 40) }

func TestRulesExcuseNoLoss(t *testing.T) {
	subject.CheckRulesExcuseNoLoss(t, "testdata/rules/losses.txt")
}

func TestRecordedSequences(t *testing.T) { subject.Replay(t, "testdata/*.txt") }
