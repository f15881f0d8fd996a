//go:build full

package streams

import (
	"testing"

	"trine/tests/support/sequence"
)

func TestSequencesAgreeWithPeer(t *testing.T) {
	sequence.StartPeer(t, "rabbitmq", "-v", "4.2", "-p", "stream")
	subject.CompareWithPeer(t, 200)
}
