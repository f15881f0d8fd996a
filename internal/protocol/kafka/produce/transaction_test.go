package produce

import (
	"testing"

	"trine/internal/protocol/kafka/errcode"
)

func TestOnlyNewClientsLearnThatThePreviousTransactionIsEnding(t *testing.T) {
	for version := int16(3); version <= 13; version++ {
		want := errcode.NotEnoughReplicas
		if version >= 12 {
			want = errcode.ConcurrentTransactions
		}
		if got := joinCode(version, errcode.ConcurrentTransactions); got != want {
			t.Errorf("version %d: got error code %d, want %d", version, got, want)
		}
	}
}
