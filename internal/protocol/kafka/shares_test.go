package kafka

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	kafkagroup "trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/sharegroup/store"
	"trine/internal/service/monitor"
)

// jobber is a member of a share group that sends its requests itself.
type jobber struct {
	t     *testing.T
	c     *kgo.Client
	topic [16]byte
	group string
	id    string
	epoch int32
}

// reads has a group begin to read partition 0 of a topic.
func (s *server) reads(t *testing.T, group, topic string, from int64) [16]byte {
	t.Helper()
	id := s.front.topics.Get(topic).ID
	done := make(chan []int16, 1)
	s.front.shares.States.Apply(kafkagroup.States{Group: group, Epoch: 1, Parts: []kafkagroup.StatePart{{Topic: id, Start: store.NoStart}}},
		func(codes []int16) { done <- codes })
	if codes := <-done; codes[0] != errcode.None {
		t.Fatalf("failed to create the state: error code %d", codes[0])
	}
	return id
}

func (s *server) sharer(t *testing.T, group, topic, id string) *jobber {
	return &jobber{t: t, c: s.client(t), topic: s.reads(t, group, topic, 0), group: group, id: id}
}

type acks = []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch

func ackOf(first, last int64, types ...int8) acks {
	b := kmsg.NewShareFetchRequestTopicPartitionAcknowledgementBatch()
	b.FirstOffset, b.LastOffset, b.AcknowledgeTypes = first, last, types
	return acks{b}
}

// fetch returns what happened as text: what was acquired, and the codes.
func (m *jobber) fetch(records int32, as acks, change func(*kmsg.ShareFetchRequest)) string {
	m.t.Helper()
	q := kmsg.NewPtrShareFetchRequest()
	q.GroupID, q.MemberID, q.ShareSessionEpoch = &m.group, &m.id, m.epoch
	q.MaxWaitMillis, q.MinBytes, q.MaxBytes, q.MaxRecords, q.BatchSize = 300, 1, 1<<20, records, records
	if m.epoch == 0 || as != nil {
		t := kmsg.NewShareFetchRequestTopic()
		t.TopicID = m.topic
		p := kmsg.NewShareFetchRequestTopicPartition()
		p.AcknowledgementBatches = as
		t.Partitions = append(t.Partitions, p)
		q.Topics = append(q.Topics, t)
	}
	if change != nil {
		change(q)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	a, err := q.RequestWith(ctx, m.c)
	if err != nil {
		m.t.Fatal(err)
	}
	if a.ErrorCode != 0 {
		return fmt.Sprint("refused ", a.ErrorCode)
	}
	m.epoch++
	var out []string
	for _, t := range a.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				out = append(out, fmt.Sprint("error ", p.ErrorCode))
			}
			if p.AcknowledgeErrorCode != 0 {
				out = append(out, fmt.Sprint("ack ", p.AcknowledgeErrorCode))
			}
			for _, r := range p.AcquiredRecords {
				out = append(out, fmt.Sprintf("%d-%dx%d", r.FirstOffset, r.LastOffset, r.DeliveryCount))
			}
			if len(p.AcquiredRecords) > 0 && len(p.Records) == 0 {
				out = append(out, "without records")
			}
		}
	}
	return strings.Join(out, " ")
}

func (s *server) produce(t *testing.T, topic string, values ...string) {
	t.Helper()
	c := s.client(t)
	var rs []*kgo.Record
	for _, v := range values {
		rs = append(rs, &kgo.Record{Topic: topic, Value: []byte(v)})
	}
	if err := c.ProduceSync(within(t), rs...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func TestAShareGroupsMembersShareAPartition(t *testing.T) {
	s := serve(t, Config{})
	s.topic(t, "jobs", 1, nil)
	s.topic(t, "other", 1, nil)
	a, b := s.sharer(t, "g", "jobs", "a"), s.sharer(t, "g", "jobs", "b")
	is := func(got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	is(a.fetch(10, nil, nil), "") // the group begins at the end
	s.produce(t, "jobs", "0", "1", "2")
	is(a.fetch(10, nil, nil), "0-2x1")
	s.produce(t, "jobs", "3")
	is(b.fetch(10, nil, nil), "3-3x1")
	is(b.fetch(10, ackOf(0, 0, 1), nil), "ack 121")
	is(a.fetch(10, ackOf(0, 2, 1, 2, 3), nil), "1-1x2")
	is(a.fetch(0, ackOf(1, 1, 4), func(q *kmsg.ShareFetchRequest) { q.IsRenewAck, q.MaxBytes, q.MinBytes, q.MaxWaitMillis = true, 0, 0, 0 }), "")
	b.c.Close() // its connection ends, and 3 is anybody's
	is(a.fetch(10, nil, nil), "3-3x2")
	is(a.fetch(10, ackOf(1, 3, 1, 0, 1), nil), "ack 121")
}

// tell changes a setting of a group.
func (s *server) tellGroup(t *testing.T, group, name, value string) {
	t.Helper()
	q, r := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeGroupConfig, group
	r.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}}
	q.Resources = append(q.Resources, r)
	if a, err := q.RequestWith(within(t), s.client(t)); err != nil || a.Resources[0].ErrorCode != 0 {
		t.Fatal(err, a)
	}
}

func TestAShareGroupMayReadCommittedRecordsOnly(t *testing.T) {
	s := serve(t, Config{})
	s.topic(t, "jobs", 1, nil)
	c := s.client(t, kgo.TransactionalID("x"), kgo.DefaultProduceTopic("jobs"))
	send := func(end kgo.TransactionEndTry) {
		t.Helper()
		if err := c.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := c.ProduceSync(within(t), kgo.StringRecord("1"), kgo.StringRecord("2")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := c.EndTransaction(within(t), end); err != nil {
			t.Fatal(err)
		}
	}
	send(kgo.TryCommit) // 0, 1, and its marker at 2
	send(kgo.TryAbort)  // 3, 4, 5
	send(kgo.TryCommit) // 6, 7, 8
	for group, want := range map[string]string{"all": "0-1x1 3-4x1 6-7x1", "committed": "0-1x1 6-7x1"} {
		s.tellGroup(t, group, "share.auto.offset.reset", "earliest")
		if group == "committed" {
			s.tellGroup(t, group, "share.isolation.level", "read_committed")
		}
		m := s.sharer(t, group, "jobs", "a")
		got := m.fetch(100, nil, nil)
		for got == "" {
			got = m.fetch(100, nil, nil)
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", group, got, want)
		}
	}
}

func TestOperatorsSeeAndMoveShareGroups(t *testing.T) {
	s := serve(t, Config{})
	s.topic(t, "jobs", 1, nil)
	s.tellGroup(t, "g", "share.auto.offset.reset", "earliest")
	s.produce(t, "jobs", "0", "1", "2", "3")
	c := s.client(t, kgo.ShareGroup("g"), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecordsStrict(), kgo.ShareMaxRecords(4))
	rs := c.PollRecords(within(t), 4).Records()
	for len(rs) < 4 {
		rs = append(rs, c.PollRecords(within(t), 4).Records()...)
	}
	for i, status := range []kgo.AckStatus{kgo.AckAccept, kgo.AckRelease, kgo.AckAccept, kgo.AckReject} {
		rs[i].Ack(status)
	}
	if err := c.FlushAcks(within(t)); err != nil {
		t.Fatal(err)
	}
	group := func() monitor.Group {
		t.Helper()
		all, err := s.front.monitor.Groups(within(t))
		if err != nil || len(all) != 1 || len(all[0].Partitions) != 1 {
			t.Fatal(all, err)
		}
		return all[0]
	}
	g := group()
	if p := g.Partitions[0]; g.State != "stable" || g.MemberCount != 1 || p.Member != g.Members[0].ID || *p.Offset != 1 || p.Settled != 2 {
		t.Errorf("%+v, %+v", g, p)
	}
	if err := s.front.monitor.SetOffsets(within(t), "g", g.Partitions); core.KindOf(err) != core.Conflict {
		t.Errorf("with a member, offsets are set: %v", err)
	}
	c.Close()
	first := core.Offset(0)
	g.Partitions[0].Offset = &first
	if err := s.front.monitor.SetOffsets(within(t), "g", g.Partitions); err != nil {
		t.Fatal(err)
	}
	if p := group().Partitions[0]; *p.Offset != 0 || p.Settled != 0 {
		t.Errorf("%+v", p)
	}
	if err := s.front.monitor.DeleteGroup(within(t), "g"); err != nil {
		t.Fatal(err)
	}
	if all, err := s.front.monitor.Groups(within(t)); err != nil || len(all) > 0 {
		t.Error(all, err)
	}
}

// TestShareGroupReadsAddedPartitionFromItsBeginning uses the default reset, "latest", which must skip only what a
// topic had before the group subscribed to it.
func TestShareGroupReadsAddedPartitionFromItsBeginning(t *testing.T) {
	s := serve(t, Config{})
	s.topic(t, "jobs", 1, nil)
	s.produce(t, "jobs", "old")
	client := s.client(t, kgo.ShareGroup("g"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(50*time.Millisecond))
	producer := s.client(t, kgo.DefaultProduceTopic("jobs"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	ctx := within(t)
	poll := func() (values []string) {
		brief, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		for _, r := range client.PollFetches(brief).Records() {
			values = append(values, string(r.Value))
		}
		if slices.Contains(values, "old") || ctx.Err() != nil {
			t.Fatalf("got %v, %v", values, ctx.Err())
		}
		return values
	}
	for len(poll()) == 0 {
		s.produce(t, "jobs", "probe")
	}
	client.Close()

	if r, err := kadm.NewClient(producer).CreatePartitions(ctx, 1, "jobs"); err != nil || r.Error() != nil {
		t.Fatal(err, r)
	}
	if err := producer.ProduceSync(ctx, &kgo.Record{Partition: 1, Value: []byte("added")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	client = s.client(t, kgo.ShareGroup("g"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(50*time.Millisecond))
	for !slices.Contains(poll(), "added") {
	}
}
