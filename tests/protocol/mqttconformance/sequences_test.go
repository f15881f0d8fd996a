//go:build full

package mqttconformance

import (
	"testing"

	"trine/tests/support/sequence"
)

var subject = sequence.Subject{
	Generate:  generate,
	Open:      open,
	Rules:     rules,
	Account:   account,
	Drain:     drainCommands,
	Listeners: []string{"mqtt"},
	Parallel:  40,
	// These are Mosquitto's limit on unacknowledged messages, and its rule for logins.
	Flags: []string{"--amqp-settings", "mqtt.prefetch=20,mqtt.allow_anonymous=true"},
}

func TestSequencesSurviveFaults(t *testing.T) { subject.CompareUnderFaults(t, 12) }

func TestRulesExcuseNoLoss(t *testing.T) {
	subject.CheckRulesExcuseNoLoss(t, "testdata/rules/losses.txt")
}

func TestRecordedSequences(t *testing.T) { subject.Replay(t, "testdata/sequences/*.txt") }
