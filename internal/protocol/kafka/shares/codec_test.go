package shares

import (
	"testing"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/sharegroup"
)

func TestShareErrorWithoutALeaderNamesNoNode(t *testing.T) {
	for _, code := range []int16{errcode.NotLeaderForPartition, errcode.CoordinatorNotAvailable, errcode.KafkaStorageError,
		errcode.InvalidRecordState, errcode.UnknownTopicOrPartition} {
		part := result{Got: sharegroup.Got{Code: code}}
		if leader, epoch := part.leaderHint(); leader != -1 || epoch != -1 {
			t.Errorf("code %d: got leader %d in epoch %d, want -1 for both", code, leader, epoch)
		}
		part.leader, part.leaderEpoch = 2, 7
		if leader, epoch := part.leaderHint(); leader != 2 || epoch != 7 {
			t.Errorf("code %d: got leader %d in epoch %d, want 2 in epoch 7", code, leader, epoch)
		}
	}
}
