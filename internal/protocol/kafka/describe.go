package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/service/auth"
)

// describedMax is how many partitions one answer has at most.
const describedMax = 2000

// describeTopicPartitions gives topics in order of their names, as many partitions as the
// client takes; the cursor says where the next request goes on.
func (c *Conn) describeTopicPartitions(r *request, q *kmsg.DescribeTopicPartitionsRequest) {
	var names []string
	for i := range q.Topics {
		names = append(names, q.Topics[i].Topic)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	at := q.Cursor
	if at != nil && (at.Partition < 0 || names != nil && !slices.Contains(names, at.Topic)) {
		c.w.End(c.fault("read request", "DescribeTopicPartitions: invalid cursor (topic %q, partition %d)", at.Topic, at.Partition))
		return
	}
	sure := !slices.ContainsFunc(names, func(name string) bool { return c.f.topics.get(name) == nil })
	c.certain(sure, func(unsure error) {
		all := names == nil
		if all {
			for _, t := range c.f.topics.all() {
				if !c.denies(auth.Describe, t.name, nil) { // the cursor would reveal its name
					names = append(names, t.name)
				}
			}
		}
		if at != nil {
			from, _ := slices.BinarySearch(names, at.Topic)
			names = names[from:]
		}
		r.reply(c.describedTopics(q, names, all, unsure))
	})
}

func (c *Conn) describedTopics(q *kmsg.DescribeTopicPartitionsRequest, names []string, all bool,
	unsure error) *kmsg.DescribeTopicPartitionsResponse {
	a := answerTo[*kmsg.DescribeTopicPartitionsResponse](q)
	ns := c.nodes()
	left := max(1, min(describedMax, int(q.ResponsePartitionLimit)))
	for _, name := range names {
		t := c.f.topics.get(name)
		if t == nil && all {
			continue // it went in between
		}
		from := 0
		if q.Cursor != nil && q.Cursor.Topic == name {
			from = int(q.Cursor.Partition)
		}
		if left == 0 {
			a.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: name}
			return a
		}
		out := kmsg.NewDescribeTopicPartitionsResponseTopic()
		out.Topic = &name
		if t == nil {
			out.ErrorCode = unknownTopic(name, unsure)
			a.Topics = append(a.Topics, out)
			continue
		}
		out.TopicID, out.IsInternal, out.AuthorizedOperations = t.id, t.internal(), topicOperations
		end := min(len(t.parts), from+left)
		for i := from; i < end; i++ {
			out.Partitions = append(out.Partitions, describedPartition(t.parts[i], ns))
		}
		a.Topics = append(a.Topics, out)
		left -= max(0, end-from)
		if end < len(t.parts) {
			a.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: name, Partition: int32(end)}
			return a
		}
	}
	return a
}

// unknownTopic is the code for a topic that this node does not know. unsure prevented
// that the catalog was asked.
func unknownTopic(name string, unsure error) int16 {
	switch {
	case unsure != nil:
		return errcode.LeaderNotAvailable
	case settings.WrongName(name) != "":
		return errcode.InvalidTopicException
	}
	return errcode.UnknownTopicOrPartition
}

func describedPartition(p *partition, ns []node) kmsg.DescribeTopicPartitionsResponseTopicPartition {
	m := partitionMetadata(p, ns)
	d := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
	d.Partition, d.LeaderID, d.LeaderEpoch = m.Partition, m.Leader, m.LeaderEpoch
	d.Replicas, d.ISR, d.OfflineReplicas = m.Replicas, m.ISR, m.OfflineReplicas
	describeEligible(&d, p.stream.Load(), ns)
	return d
}

// listConfigResources names what has settings.
func (c *Conn) listConfigResources(r *request, q *kmsg.ListConfigResourcesRequest) {
	var topics, nodes []string
	for _, t := range c.f.topics.all() {
		topics = append(topics, t.name)
	}
	for _, n := range c.nodes() {
		nodes = append(nodes, itoa(n.id))
	}
	r.reply(settings.Resources(q, topics, nodes, c.f.groupBook.Names()))
}

// describeProducers says who writes to partitions that this node leads.
func (c *Conn) describeProducers(r *request, q *kmsg.DescribeProducersRequest) {
	a := answerTo[*kmsg.DescribeProducersResponse](q)
	parts := newCountdown(func() { r.reply(a) })
	sure := true
	for i := range q.Topics {
		t := kmsg.NewDescribeProducersResponseTopic()
		t.Topic = q.Topics[i].Topic
		known := c.f.topics.get(t.Topic)
		for _, index := range q.Topics[i].Partitions {
			p := kmsg.NewDescribeProducersResponseTopicPartition()
			p.Partition = index
			t.Partitions = append(t.Partitions, p)
			sure = sure && known.part(index) != nil
		}
		a.Topics = append(a.Topics, t)
	}
	c.certain(sure, func(unsure error) {
		for i := range a.Topics {
			known := c.f.topics.get(a.Topics[i].Topic)
			for j := range a.Topics[i].Partitions {
				p := &a.Topics[i].Partitions[j]
				s, code := c.streamOf(known, p.Partition, unsure)
				if code == errcode.None && s.Leader != c.f.self() {
					code = errcode.NotLeaderForPartition
				}
				if p.ErrorCode = code; code != errcode.None {
					continue
				}
				parts.add(1)
				c.f.core.Log().Survey(core.SurveyAsk{Stream: s.ID, Producers: true}, func(about core.Survey, err error) {
					c.later(func() {
						p.ErrorCode = partitionCode(err)
						p.ActiveProducers = activeProducers(about.Producers)
						parts.done()
					})
				})
			}
		}
		parts.done()
	})
}

// activeProducers converts a partition's producers for DescribeProducers.
func activeProducers(ps []core.ProducerState) (out []kmsg.DescribeProducersResponseTopicPartitionActiveProducer) {
	for _, p := range ps {
		s := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
		s.ProducerID, s.ProducerEpoch, s.LastSequence = p.Producer, p.Epoch, p.Sequence
		s.LastTimestamp, s.CurrentTxnStartOffset, s.CoordinatorEpoch = int64(p.Stamp), int64(p.Open), p.Coordinator
		out = append(out, s)
	}
	return out
}
