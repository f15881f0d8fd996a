//go:build full

package amqp10conformance

import (
	"testing"

	"trine/tests/support/sequence"
)

func TestSequencesAgreeWithPeer(t *testing.T) {
	sequence.StartPeer(t, "rabbitmq", "-v", "4.3")
	newSubject(t).CompareWithPeer(t, 200)
}
