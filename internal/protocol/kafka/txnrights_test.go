package kafka

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"trine/internal/service/auth"
)

// TestATransactionalProducerStaysWithinItsRights has one who may use the id "mine" and write to the topic "open".
func TestATransactionalProducerStaysWithinItsRights(t *testing.T) {
	s := guardedServer(t, Config{}, auth.Options{})
	s.user(t, "ann", "secret")
	s.topic(t, "open", 1, nil)
	s.topic(t, "closed", 1, nil)
	ctx := within(t)
	guest := s.client(t, asGuest)
	for _, b := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("User:ann").AllowHosts("*").Topics("open").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpWrite),
		kadm.NewACLs().Allow("User:ann").AllowHosts("*").TransactionalIDs("mine").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpWrite),
	} {
		if rs, err := kadm.NewClient(guest).CreateACLs(ctx, b); err != nil || rs[0].Err != nil {
			t.Fatal(rs, err)
		}
	}
	ann := s.client(t, kgo.SASL(plain.Auth{User: "ann", Pass: "secret"}.AsMechanism()), kgo.MaxVersions(nil))
	a := &txnAsker{t: t, cl: ann, ctx: ctx}
	for _, key := range []string{"mine", "theirs"} { // the topic of coordinators is made
		q := kmsg.NewPtrFindCoordinatorRequest()
		q.CoordinatorType, q.CoordinatorKeys = 1, []string{key}
		if _, err := q.RequestWith(ctx, guest); err != nil {
			t.Fatal(err)
		}
	}
	begin := kmsg.NewPtrInitProducerIDRequest()
	begin.TransactionalID, begin.TransactionTimeoutMillis, begin.ProducerID, begin.ProducerEpoch = kmsg.StringPtr("mine"), 1000, -1, -1
	mine := send[*kmsg.InitProducerIDResponse](a, begin, 5)
	got := map[string]any{"begin mine": mine.ErrorCode}
	for _, id := range []string{"mine", "theirs"} {
		begin.TransactionalID = &id
		add := kmsg.NewPtrAddPartitionsToTxnRequest()
		add.TransactionalID, add.ProducerID, add.ProducerEpoch = id, mine.ProducerID, mine.ProducerEpoch
		add.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "open", Partitions: []int32{0}}, {Topic: "closed", Partitions: []int32{0}}}
		added := send[*kmsg.AddPartitionsToTxnResponse](a, add, 3)
		got["add "+id] = fmt.Sprint(added.Topics[0].Partitions[0].ErrorCode, added.Topics[1].Partitions[0].ErrorCode)
		group := kmsg.NewPtrAddOffsetsToTxnRequest()
		group.TransactionalID, group.Group = id, "g"
		got["add group "+id] = send[*kmsg.AddOffsetsToTxnResponse](a, group, 4).ErrorCode
		offsets := kmsg.NewPtrTxnOffsetCommitRequest()
		offsets.TransactionalID, offsets.Group = id, "g"
		offsets.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "open", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{}}}}
		got["offsets "+id] = send[*kmsg.TxnOffsetCommitResponse](a, offsets, 5).Topics[0].Partitions[0].ErrorCode
		end := kmsg.NewPtrEndTxnRequest()
		end.TransactionalID, end.ProducerID, end.ProducerEpoch = id, mine.ProducerID, mine.ProducerEpoch
		got["end "+id] = send[*kmsg.EndTxnResponse](a, end, 5).ErrorCode
		describe := kmsg.NewPtrDescribeTransactionsRequest()
		describe.TransactionalIDs = []string{id}
		got["describe "+id] = send[*kmsg.DescribeTransactionsResponse](a, describe, 0).TransactionStates[0].ErrorCode
	}
	got["begin theirs"] = send[*kmsg.InitProducerIDResponse](a, begin, 5).ErrorCode
	got["nodes' own"] = send[*kmsg.AddPartitionsToTxnResponse](a, kmsg.NewPtrAddPartitionsToTxnRequest(), 5).ErrorCode
	markers := kmsg.NewPtrWriteTxnMarkersRequest()
	markers.Markers = []kmsg.WriteTxnMarkersRequestMarker{{Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "open", Partitions: []int32{0}}}}}
	got["markers"] = send[*kmsg.WriteTxnMarkersResponse](a, markers, 1).Markers[0].Topics[0].Partitions[0].ErrorCode
	want := map[string]any{"begin mine": 0, "begin theirs": 53, "add mine": "55 29", "add theirs": "53 53", "add group mine": 30,
		"add group theirs": 53, "offsets mine": 30, "offsets theirs": 53, "end mine": 0, "end theirs": 53, "describe mine": 0,
		"describe theirs": 53, "nodes' own": 31, "markers": 31}
	for what := range want {
		if fmt.Sprint(got[what]) != fmt.Sprint(want[what]) {
			t.Errorf("%s: %v, should be %v", what, got[what], want[what])
		}
	}
	if len(got) != len(want) {
		t.Errorf("asked %d times, not %d", len(got), len(want))
	}
}
