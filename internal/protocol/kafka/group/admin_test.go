package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Each of these requests leaves the group empty, with a write in progress.
func TestGroupDeletionWaitsForPendingWrite(t *testing.T) {
	heartbeat := func(epoch int32) kmsg.Request {
		q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		q.Version, q.Group, q.MemberID, q.MemberEpoch = 1, "g", "m", epoch
		if epoch == 0 {
			q.RebalanceTimeoutMillis, q.SubscribedTopicNames = 1000, []string{"t"}
			q.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		}
		return q
	}
	commit := &kmsg.TxnOffsetCommitRequest{Group: "g", ProducerID: 7, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: make([]kmsg.TxnOffsetCommitRequestTopicPartition, 1)}}}
	for name, requests := range map[string][]kmsg.Request{
		"last member leaves":   {heartbeat(0), heartbeat(-1)},
		"transactional commit": {commit},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(Config{Topics: oneTopic{}})
			for i, q := range requests {
				s.hold = i == len(requests)-1
				s.ask("client", q)
			}
			s.ask("admin", &kmsg.DeleteGroupsRequest{Groups: []string{"g"}})
			deletion := s.id
			if s.asked[deletion] == "" {
				t.Fatalf("DeleteGroups did not wait for the write: %q", s.lines)
			}
			s.hold = false
			s.drain()
			if s.asked[deletion] != "" {
				t.Errorf("DeleteGroups got no response: %q", s.lines)
			}
		})
	}
}
