//go:build full

package amqp091

import (
	"testing"

	"trine/tests/support/sequence"
)

func TestSequencesAgreeWithPeer(t *testing.T) {
	sequence.StartPeer(t, "rabbitmq", "-v", "4.2")
	subject.CompareWithPeer(t, 1000)
}

func TestSequencesAgreeWithPeerOnMirroredQueues(t *testing.T) {
	sequence.StartPeer(t, "rabbitmq", "-v", "3.10", "-n", "2")
	mirrored := &sequence.Subject{Generate: generateMirrored, Open: open, Account: account, Drain: drainCommands, Rules: rules, Clustered: true}
	mirrored.CompareWithPeer(t, 300)
}
