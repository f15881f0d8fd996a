//go:build full

package amqp10conformance

import (
	"testing"

	"trine/tests/support/sequence"
)

func newSubject(t *testing.T) *sequence.Subject {
	return &sequence.Subject{Generate: generate, Rules: sequenceRules(), Account: account, Drain: drainCommands,
		Open: func(broker sequence.Broker, prefix string) (sequence.Session, error) {
			return openSequenceSession(t, broker, prefix), nil
		}}
}

func TestSequencesSurviveFaults(t *testing.T) { newSubject(t).CompareUnderFaults(t, 16) }

func TestRulesExcuseNoLoss(t *testing.T) {
	newSubject(t).CheckRulesExcuseNoLoss(t, "testdata/rules/losses.txt")
}

func TestRecordedSequences(t *testing.T) { newSubject(t).Replay(t, "testdata/sequences/*.txt") }
