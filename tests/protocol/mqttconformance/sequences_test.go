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
	Listeners: []string{"mqtt"},
	Parallel:  40,
	// These are Mosquitto's limit on unacknowledged messages, and its rule for logins.
	Flags: []string{"--amqp-settings", "mqtt.prefetch=20,mqtt.allow_anonymous=true"},
}

func TestSequencesSurviveFaults(t *testing.T) { subject.CompareUnderFaults(t, 12) }

func TestRecordedSequences(t *testing.T) { subject.Replay(t, "testdata/sequences/*.txt") }
