package kafka

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/groups"
	"trine/internal/protocol/kafka/produce"
	"trine/internal/protocol/kafka/txn/driver"
)

// coreErrors returns an error of each kind, and those that get special treatment.
func coreErrors() []error {
	all := []error{host.ErrLoading, host.ErrElsewhere, errors.New("not from the core"),
		&core.Error{Kind: core.Full, Detail: core.ProducersFull}, &core.Error{Kind: core.Fenced, Epoch: 1}}
	for kind := core.Invalid; !strings.HasPrefix(kind.String(), "kind "); kind++ {
		all = append(all, &core.Error{Op: "test", Kind: kind})
	}
	return all
}

func TestCoreErrorsBecomeAllowedCodes(t *testing.T) {
	check := func(code func(error) int16, keys ...kmsg.Key) {
		for _, key := range keys {
			for _, cause := range coreErrors() {
				if err := checkCode(key, newAPIs()[key].Min, code(cause)); err != nil {
					t.Errorf("%v: %v", cause, err)
				}
			}
		}
	}
	for _, fewer := range []bool{false, true} {
		for _, transactional := range []bool{false, true} {
			check(func(err error) int16 { return produce.AppendCode(0, err, transactional, fewer) }, kmsg.Produce)
		}
	}
	check(func(err error) int16 { return errcode.ForFetch(err, 2) }, kmsg.Fetch)
	check(func(err error) int16 { return errcode.ForLookup(err, 2) }, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch)
	check(errcode.ForPartition, kmsg.DescribeProducers, kmsg.DescribeShareGroupOffsets)
	check(errcode.ForDeleteRecords, kmsg.DeleteRecords)
	check(errcode.ForAutoCreation, kmsg.Metadata)
	check(func(err error) int16 { code, _ := errcode.ForCreation(err); return code }, kmsg.CreateTopics)
	check(errcode.ForAdmin, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs,
		kmsg.ElectLeaders, kmsg.AlterPartitionAssignments)
	check(driver.Code, kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.EndTxn, kmsg.DescribeTransactions)
}

func TestGroupRequestsAreRefusedWithAllowedCodes(t *testing.T) {
	names := []string{"g"}
	for _, q := range []kmsg.Request{
		&kmsg.JoinGroupRequest{}, &kmsg.SyncGroupRequest{}, &kmsg.HeartbeatRequest{}, &kmsg.LeaveGroupRequest{},
		&kmsg.DescribeGroupsRequest{Groups: names}, &kmsg.DeleteGroupsRequest{Groups: names}, &kmsg.OffsetDeleteRequest{},
		offsetsRequest(),
		&kmsg.OffsetCommitRequest{Topics: []kmsg.OffsetCommitRequestTopic{{Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}}}},
		&kmsg.TxnOffsetCommitRequest{Topics: []kmsg.TxnOffsetCommitRequestTopic{{Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{}}}}},
		&kmsg.ConsumerGroupHeartbeatRequest{}, &kmsg.ConsumerGroupDescribeRequest{Groups: names},
		&kmsg.ShareGroupHeartbeatRequest{}, &kmsg.ShareGroupDescribeRequest{GroupIDs: names},
		&kmsg.AlterShareGroupOffsetsRequest{}, &kmsg.DeleteShareGroupOffsetsRequest{},
	} {
		key := kmsg.Key(q.Key())
		q.SetVersion(newAPIs()[key].Min)
		for _, cause := range coreErrors() {
			checkResponse(key, q.GetVersion(), groups.Refuse(q, groups.ErrorCode(key, cause)), func(err error) {
				if err != nil {
					t.Errorf("%v: %v", cause, err)
				}
			})
		}
	}
}

// TestTemporaryErrorsAreRetriable also checks that a producer does not retry what can never succeed.
func TestTemporaryErrorsAreRetriable(t *testing.T) {
	temporary := []core.Kind{core.NotExist, core.Conflict, core.NotLeader, core.NoLeader, core.Refused, core.Full, core.Shut,
		core.Unknown, core.Unavailable, core.NotWritable}
	retriable := func(code int16) bool { return kerr.IsRetriable(kerr.ErrorForCode(code)) }
	for _, err := range coreErrors() {
		kind := core.KindOf(err)
		if !slices.Contains(temporary, kind) {
			if code := errcode.ForProduce(err, false); retriable(code) && kind != core.OutOfRange {
				t.Errorf("%v: Produce got %v, want a permanent error", err, kerr.ErrorForCode(code))
			}
			continue
		}
		for name, code := range map[string]int16{"Produce": errcode.ForProduce(err, false), "Fetch": errcode.ForFetch(err, 0),
			"OffsetCommit": groups.ErrorCode(kmsg.OffsetCommit, err)} {
			if !retriable(code) {
				t.Errorf("%v: %s got %v, want a retriable error", err, name, kerr.ErrorForCode(code))
			}
		}
	}
}

func TestSpecificErrorsKeepTheirMeaning(t *testing.T) {
	produce := func(err error) int16 { return errcode.ForProduce(err, false) }
	fetch := func(err error) int16 { return errcode.ForFetch(err, 0) }
	commit := func(err error) int16 { return groups.ErrorCode(kmsg.OffsetCommit, err) }
	for i, row := range []struct {
		code func(error) int16
		kind core.Kind
		want int16
	}{
		{produce, core.Duplicate, errcode.None},
		{produce, core.Invalid, errcode.InvalidRecord},
		{produce, core.NotExist, errcode.UnknownTopicOrPartition},
		{produce, core.NoLeader, errcode.NotLeaderForPartition},
		{produce, core.Fenced, errcode.InvalidProducerEpoch},
		{produce, core.Refused, errcode.NotEnoughReplicas},
		{produce, core.NotWritable, errcode.NotEnoughReplicas},
		{produce, core.OutOfOrder, errcode.OutOfOrderSequenceNumber},
		{produce, core.TooLarge, errcode.MessageTooLarge},
		{produce, core.Denied, errcode.TopicAuthorizationFailed},
		{fetch, core.OutOfRange, errcode.OffsetOutOfRange},
		{fetch, core.Conflict, errcode.FencedLeaderEpoch},
		{commit, core.TooLarge, errcode.InvalidCommitOffsetSize},
		{errcode.ForDeleteRecords, core.OutOfRange, errcode.OffsetOutOfRange},
		{errcode.ForDeleteRecords, core.Unknown, errcode.RequestTimedOut},
		{errcode.ForDeleteRecords, core.Full, errcode.KafkaStorageError},
		{errcode.ForDeleteRecords, core.NotWritable, errcode.PolicyViolation},
		{errcode.ForAdmin, core.NotExist, errcode.UnknownTopicOrPartition},
		{errcode.ForAdmin, core.Invalid, errcode.InvalidRequest},
		{errcode.ForAdmin, core.TooLarge, errcode.PolicyViolation},
		{errcode.ForAdmin, core.NotWritable, errcode.PolicyViolation},
		{errcode.ForAdmin, core.Unknown, errcode.RequestTimedOut},
		{errcode.ForAutoCreation, core.Unknown, errcode.LeaderNotAvailable},
	} {
		if got := row.code(&core.Error{Kind: row.kind}); got != row.want {
			t.Errorf("row %d, %v: got %v, want %v", i, row.kind, kerr.ErrorForCode(got), kerr.ErrorForCode(row.want))
		}
	}
}

func TestUnavailablePartitionNamesNoLeader(t *testing.T) {
	for _, kind := range []core.Kind{core.NoLeader, core.Unavailable} {
		p := newPeer(t, Config{})
		p.make("t", 1, nil)
		p.failData(core.Error{Kind: kind, Leader: 2, Epoch: 9})
		if a := p.produceIn(13, "t", good()); a.ErrorCode != errcode.NotLeaderForPartition || a.CurrentLeader.LeaderID != -1 {
			t.Errorf("%v: Produce got error %d and leader %d", kind, a.ErrorCode, a.CurrentLeader.LeaderID)
		}
		if a := p.fetchIn(16, "t", nil); a.ErrorCode != errcode.NotLeaderForPartition || a.CurrentLeader.LeaderID != -1 {
			t.Errorf("%v: Fetch got error %d and leader %d", kind, a.ErrorCode, a.CurrentLeader.LeaderID)
		}
	}
}

func TestProducerWithoutMemoryRetriesAndIsReported(t *testing.T) {
	s := serve(t, Config{})
	s.topic(t, "t", 1, nil)
	var attempts atomic.Int32
	s.core.Fail(func(verb, _ string) error {
		if verb == "append" && attempts.Add(1) <= 2 {
			return &core.Error{Kind: core.Full, Detail: core.ProducersFull}
		}
		return nil
	})
	stored, err := s.client(t).ProduceSync(within(t), &kgo.Record{Topic: "t"}).First()
	if err != nil || stored.Offset != 0 {
		t.Fatalf("got offset %d and error %v, want offset 0", stored.Offset, err)
	}
	want := "NOT_ENOUGH_REPLICAS: " + fmt.Sprintf(produce.TooManyProducersReason, "t")
	refusals := s.events.Since(0, events.EventRefused)
	if !slices.ContainsFunc(refusals, func(e events.Event) bool { return e.Text == want }) {
		t.Errorf("got the events %+v, want one with the text %q", refusals, want)
	}
}

func TestAnAppendThatMayHaveBeenTakenIsToldWhetherCopiesAreMissing(t *testing.T) {
	err := &core.Error{Op: "append", Kind: core.Unknown}
	if c := errcode.ForProduce(err, true); c != kerr.NotEnoughReplicasAfterAppend.Code {
		t.Fatal(c)
	}
	if c := errcode.ForProduce(errors.New("foreign"), false); c != kerr.RequestTimedOut.Code {
		t.Fatal(c)
	}
}

func TestAReaderAheadOfTheEpochIsToldToWait(t *testing.T) {
	err := &core.Error{Op: "read", Kind: core.Fenced, Epoch: 4}
	if c := errcode.ForFetch(err, 5); c != kerr.UnknownLeaderEpoch.Code {
		t.Fatal(c)
	}
	if c := errcode.ForFetch(err, 3); c != kerr.FencedLeaderEpoch.Code {
		t.Fatal(c)
	}
}
