package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/errcode"
)

// TestTransactionsAreRefusedForGood: a client that may not have its transaction hears the one code
// that none retries, in whichever request it sends first.
func TestTransactionsAreRefusedForGood(t *testing.T) {
	p := newPeer(t, Config{})
	p.b.SetVersion(env.TransactionsVersion - 1)
	id := p.make("t", 1, nil)
	name := "orders"
	codes := map[string][]int16{}
	note := func(what string, code int16) { codes[what] = append(codes[what], code) }

	for v := int16(1); v <= 6; v++ {
		q := kmsg.NewPtrFindCoordinatorRequest()
		q.CoordinatorType, q.CoordinatorKey, q.CoordinatorKeys = 1, name, []string{name}
		a := ask[*kmsg.FindCoordinatorResponse](p, q, v)
		for _, c := range a.Coordinators {
			a.ErrorCode = c.ErrorCode
		}
		note("FindCoordinator", a.ErrorCode)
	}
	for v := int16(0); v <= 5; v++ {
		q := kmsg.NewPtrInitProducerIDRequest()
		q.TransactionalID = &name
		note("InitProducerId", ask[*kmsg.InitProducerIDResponse](p, q, v).ErrorCode)
	}
	for v := int16(0); v <= 3; v++ {
		q := kmsg.NewPtrAddPartitionsToTxnRequest()
		q.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0, 1}}}
		for _, one := range ask[*kmsg.AddPartitionsToTxnResponse](p, q, v).Topics[0].Partitions {
			note("AddPartitionsToTxn", one.ErrorCode)
		}
	}
	for v := int16(0); v <= 4; v++ {
		note("AddOffsetsToTxn", ask[*kmsg.AddOffsetsToTxnResponse](p, kmsg.NewPtrAddOffsetsToTxnRequest(), v).ErrorCode)
	}
	for v := int16(0); v <= 5; v++ {
		note("EndTxn", ask[*kmsg.EndTxnResponse](p, kmsg.NewPtrEndTxnRequest(), v).ErrorCode)
		q := kmsg.NewPtrTxnOffsetCommitRequest()
		q.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t",
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: 3}}}}
		note("TxnOffsetCommit", ask[*kmsg.TxnOffsetCommitResponse](p, q, v).Topics[0].Partitions[0].ErrorCode)
	}
	for v := int16(3); v <= 13; v++ {
		q := produceTo("t", id, -1, map[int32][]byte{0: testBatch(1, "v")})
		q.TransactionID = &name
		note("Produce", ask[*kmsg.ProduceResponse](p, q, v).Topics[0].Partitions[0].ErrorCode)
	}
	if len(codes) != 7 {
		t.Errorf("%d requests were asked", len(codes))
	}
	for what, came := range codes {
		for i, code := range came {
			if code != errcode.TransactionalIDAuthorizationFailed {
				t.Errorf("%s, answer %d: code %d", what, i, code)
			}
		}
	}
}
