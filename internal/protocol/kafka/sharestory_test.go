package kafka

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
)

// TestShareGroupsAreAnsweredAsByKafka plays testdata/shares as TestGroupsAreAnsweredAsByKafka does its stories. The
// answers are those of Kafka 4.2.0, a new node of it for each recording.
func TestShareGroupsAreAnsweredAsByKafka(t *testing.T) {
	addr := os.Getenv("KAFKA_PEER")
	if addr == "" {
		addr = serve(t, Config{}).addr
	}
	datadriven.Walk(t, "testdata/shares", func(t *testing.T, path string) {
		s := &clients{t: t, addr: addr, ids: map[string]string{}, conns: map[string]*rawClient{}}
		s.prepare()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "hang-up":
				s.conns[d.CmdArgs[0].Key].Close()
				delete(s.conns, d.CmdArgs[0].Key)
				return ""
			case "reads":
				s.reads(storyArgs{t, d})
				return ""
			}
			return s.play(t, d)
		})
	})
}

// reads waits until a group reads some topics: their states are made while its members go on.
func (s *clients) reads(a storyArgs) {
	topics := a.list("topics")
	for range 1000 {
		q, g := kmsg.NewPtrDescribeShareGroupOffsetsRequest(), kmsg.NewDescribeShareGroupOffsetsRequestGroup()
		g.GroupID = a.str("group", "")
		q.Groups = append(q.Groups, g)
		s.send("ids", q, 1)
		s.answer("ids")
		if len(s.last.(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics) == len(topics) {
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
	s.t.Fatalf("group %s does not read %s", a.str("group", ""), topics)
}

// shareTopic returns the id of a topic with one partition, which is made if it is not there.
func (s *clients) shareTopic(name string) [16]byte {
	q, t := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, 1, 1
	q.TimeoutMillis, q.Topics = 10_000, append(q.Topics, t)
	s.send("ids", q, 7)
	s.answer("ids")
	if s.last.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode == 0 && os.Getenv("KAFKA_PEER") != "" {
		time.Sleep(time.Second) // until its coordinators know of it
	}
	return s.topicID(name)
}

// shareRequest makes the requests of members of share groups, and about them. Members name themselves.
func (s *clients) shareRequest(a storyArgs, group string) kmsg.Request {
	who := a.str("id", a.d.CmdArgs[0].Key)
	topic := a.str("topic", "s")
	switch a.d.Cmd {
	case "share-beat":
		q := kmsg.NewPtrShareGroupHeartbeatRequest()
		q.GroupID, q.MemberID, q.MemberEpoch = group, who, int32(a.num("epoch", 0))
		for _, t := range a.list("topics") {
			s.shareTopic(t)
			q.SubscribedTopicNames = append(q.SubscribedTopicNames, t)
		}
		return q
	case "share-fetch":
		q := kmsg.NewPtrShareFetchRequest()
		q.GroupID, q.MemberID, q.ShareSessionEpoch = &group, &who, int32(a.num("epoch", 0))
		q.MaxWaitMillis, q.MinBytes, q.MaxBytes = int32(a.num("wait", 500)), int32(a.num("least", 1)), int32(a.num("bytes", 1<<20))
		q.MaxRecords, q.BatchSize = int32(a.num("max", 500)), int32(a.num("split", 500))
		q.ShareAcquireMode, q.IsRenewAck = int8(a.num("exact", 0)), a.d.HasArg("renews")
		if acks := a.list("ack"); len(acks) > 0 || a.d.HasArg("topic") {
			t, p := kmsg.NewShareFetchRequestTopic(), kmsg.NewShareFetchRequestTopicPartition()
			t.TopicID, p.Partition = s.shareTopic(topic), int32(a.num("partition", 0))
			for _, x := range acks {
				b := kmsg.NewShareFetchRequestTopicPartitionAcknowledgementBatch()
				b.FirstOffset, b.LastOffset, b.AcknowledgeTypes = ackText(x)
				p.AcknowledgementBatches = append(p.AcknowledgementBatches, b)
			}
			t.Partitions = append(t.Partitions, p)
			q.Topics = append(q.Topics, t)
		}
		if f := a.str("forget", ""); f != "" {
			t := kmsg.NewShareFetchRequestForgottenTopicsData()
			t.TopicID, t.Partitions = s.shareTopic(f), []int32{0}
			q.ForgottenTopicsData = append(q.ForgottenTopicsData, t)
		}
		return q
	case "share-ack":
		q := kmsg.NewPtrShareAcknowledgeRequest()
		q.GroupID, q.MemberID, q.ShareSessionEpoch, q.IsRenewAck = &group, &who, int32(a.num("epoch", 0)), a.d.HasArg("renews")
		if acks := a.list("ack"); len(acks) > 0 || a.d.HasArg("topic") {
			t, p := kmsg.NewShareAcknowledgeRequestTopic(), kmsg.NewShareAcknowledgeRequestTopicPartition()
			t.TopicID, p.Partition = s.shareTopic(topic), int32(a.num("partition", 0))
			for _, x := range acks {
				b := kmsg.NewShareAcknowledgeRequestTopicPartitionAcknowledgementBatch()
				b.FirstOffset, b.LastOffset, b.AcknowledgeTypes = ackText(x)
				p.AcknowledgementBatches = append(p.AcknowledgementBatches, b)
			}
			t.Partitions = append(t.Partitions, p)
			q.Topics = append(q.Topics, t)
		}
		return q
	case "produce":
		return s.produceRequest(topic, int(a.num("n", 1)))
	}
	return s.shareAdminRequest(a, group, topic)
}

// shareAdminRequest makes the requests of operators.
func (s *clients) shareAdminRequest(a storyArgs, group, topic string) kmsg.Request {
	switch a.d.Cmd {
	case "share-describe":
		q := kmsg.NewPtrShareGroupDescribeRequest()
		q.GroupIDs = strings.Split(group, ",")
		return q
	case "share-offsets":
		q, g := kmsg.NewPtrDescribeShareGroupOffsetsRequest(), kmsg.NewDescribeShareGroupOffsetsRequestGroup()
		g.GroupID = group
		if a.d.HasArg("topic") {
			g.Topics = []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: topic, Partitions: []int32{int32(a.num("partition", 0))}}}
		}
		q.Groups = append(q.Groups, g)
		return q
	case "share-alter":
		q := kmsg.NewPtrAlterShareGroupOffsetsRequest()
		q.GroupID = group
		q.Topics = []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{
			{Partition: int32(a.num("partition", 0)), StartOffset: a.num("offset", 0)}}}}
		return q
	case "share-forget":
		q := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
		q.GroupID, q.Topics = group, []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: topic}}
		return q
	case "told":
		q := kmsg.NewPtrIncrementalAlterConfigsRequest()
		r := kmsg.NewIncrementalAlterConfigsRequestResource()
		r.ResourceType, r.ResourceName = kmsg.ConfigResourceType(32), group
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Value = a.str("name", ""), kmsg.StringPtr(a.str("value", ""))
		r.Configs = append(r.Configs, c)
		q.Resources = append(q.Resources, r)
		return q
	}
	return nil
}

// ackText reads acknowledgements: 3-5:1 is one type for all, 3-5:1.2.1 one for each.
func ackText(s string) (first, last int64, types []int8) {
	span, as, _ := strings.Cut(s, ":")
	from, to, _ := strings.Cut(span, "-")
	first, _ = strconv.ParseInt(from, 10, 64)
	last, _ = strconv.ParseInt(to, 10, 64)
	for _, t := range strings.FieldsFunc(as, func(r rune) bool { return r == '.' }) {
		n, _ := strconv.Atoi(t)
		types = append(types, int8(n))
	}
	return first, last, types
}

func (s *clients) produceRequest(topic string, n int) kmsg.Request {
	s.shareTopic(topic)
	var b record.Builder
	b.Reset(0, 0, 1)
	for i := range n {
		b.Add(&core.Record{Value: []byte(strconv.Itoa(i))})
	}
	q := kmsg.NewPtrProduceRequest()
	q.Acks, q.TimeoutMillis = -1, 10_000
	t, p := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	p.Records = b.Finish()
	t.Topic, t.Partitions = topic, append(t.Partitions, p)
	q.Topics = append(q.Topics, t)
	return q
}

// unshownOfShares reports whether a field of an answer may differ: the words of an error, the leader's epoch, and how
// soon a member shall come again.
func (s *clients) unshownOfShares(of, field string) bool {
	return field == "ErrorMessage" && (strings.HasPrefix(of, "ShareFetch") || strings.HasPrefix(of, "ShareAck")) ||
		field == "HeartbeatIntervalMillis" && strings.HasPrefix(of, "ShareGroup") || field == "LeaderEpoch" && strings.HasPrefix(of, "DescribeShare")
}

// batchesOf says which batches an answer has.
func batchesOf(b []byte) string {
	var out []string
	for len(b) > 0 {
		h, err := record.Parse(b)
		if err != nil || h.Size() > len(b) {
			return "damaged"
		}
		out = append(out, fmt.Sprintf("%d-%d", h.Base, h.Last()))
		b = b[h.Size():]
	}
	return strings.Join(out, ",")
}
