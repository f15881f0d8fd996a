package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
)

// createTopics makes each topic by itself: one may be refused while others are made.
func (c *Conn) createTopics(r *request, q *kmsg.CreateTopicsRequest) {
	a := answerTo[*kmsg.CreateTopicsResponse](q)
	a.Topics = make([]kmsg.CreateTopicsResponseTopic, len(q.Topics))
	times := map[string]int{}
	for i := range q.Topics {
		times[q.Topics[i].Topic]++
	}
	parts := newCountdown(func() { r.reply(a) })
	parts.add(len(q.Topics))
	end := func(i int, p *topicPlan, err error) {
		t := &a.Topics[i]
		t.NumPartitions, t.ReplicationFactor, t.ConfigErrorCode = -1, -1, 0
		t.ErrorCode, t.ErrorMessage = creationFault(err)
		if err == nil {
			t.TopicID, t.NumPartitions, t.ReplicationFactor = p.id, int32(p.partitions), int16(p.copies)
			t.Configs = c.f.brokers.Now().Created(p.written)
		}
		parts.done()
	}
	c.certain(len(q.Topics) == 0, func(unsure error) {
		for i := range q.Topics {
			t := &q.Topics[i]
			a.Topics[i] = kmsg.NewCreateTopicsResponseTopic()
			a.Topics[i].Topic = t.Topic
			switch {
			case unsure != nil:
				end(i, nil, unsure)
				continue
			case times[t.Topic] > 1:
				end(i, nil, faultf(errcode.InvalidRequest, "Duplicate topic name."))
				continue
			}
			p, err := c.f.planTopic(wanted(t))
			if err == nil {
				err = r.mutates(p.partitions, 6)
			}
			if err != nil || q.ValidateOnly {
				end(i, p, err)
				continue
			}
			c.f.putTopic(p, func(err error) { c.later(func() { end(i, p, err) }) })
		}
		parts.done()
	})
}

func wanted(t *kmsg.CreateTopicsRequestTopic) newTopic {
	n := newTopic{name: t.Topic, partitions: int(t.NumPartitions), copies: int(t.ReplicationFactor)}
	for _, s := range t.Configs {
		if s.Value == nil {
			continue // the default
		}
		if n.written == nil {
			n.written = map[string]string{}
		}
		n.written[s.Name] = *s.Value
	}
	if len(t.ReplicaAssignment) > 0 {
		n.assignment = map[int32][]int32{}
		for _, p := range t.ReplicaAssignment {
			n.assignment[p.Partition] = p.Replicas
		}
	}
	return n
}

// deleteTopics removes each topic whole, by name or by id.
func (c *Conn) deleteTopics(r *request, q *kmsg.DeleteTopicsRequest) {
	asked := q.Topics
	for _, name := range q.TopicNames {
		t := kmsg.NewDeleteTopicsRequestTopic()
		t.Topic = kmsg.StringPtr(name)
		asked = append(asked, t)
	}
	a := answerTo[*kmsg.DeleteTopicsResponse](q)
	a.Topics = make([]kmsg.DeleteTopicsResponseTopic, len(asked))
	parts := newCountdown(func() { r.reply(a) })
	parts.add(len(asked))
	end := func(i int, err error) {
		a.Topics[i].ErrorCode, a.Topics[i].ErrorMessage = adminFault(err)
		parts.done()
	}
	c.certain(len(asked) == 0, func(unsure error) {
		for i := range asked {
			t := &a.Topics[i]
			*t = kmsg.NewDeleteTopicsResponseTopic()
			t.Topic, t.TopicID = asked[i].Topic, asked[i].TopicID
			found := c.f.topics.asked(&kmsg.MetadataRequestTopic{Topic: t.Topic, TopicID: t.TopicID})
			switch {
			case unsure != nil:
				end(i, unsure)
				continue
			case found == nil && t.Topic == nil:
				end(i, faultf(errcode.UnknownTopicID, "This server does not host this topic ID."))
				continue
			case found == nil:
				end(i, faultf(errcode.UnknownTopicOrPartition, "This server does not host this topic-partition."))
				continue
			case found.unchangeable() != nil:
				end(i, found.unchangeable())
				continue
			}
			t.Topic, t.TopicID = &found.name, found.id
			if err := r.mutates(len(found.parts), 5); err != nil {
				end(i, err)
				continue
			}
			c.update(func() ([]core.Change, error) { return c.f.planRemoval(found) }, func(err error) { end(i, err) })
		}
		parts.done()
	})
}

// removal returns the changes that delete a topic.
func (t *topic) removal() []core.Change {
	cs := []core.Change{{Key: topicKey(t.name), Expect: t.revision}}
	for _, p := range t.parts {
		if s := p.stream.Load(); s != nil {
			cs = append(cs, core.Change{Stream: s.Name, IfID: s.ID})
		}
	}
	return cs
}

// planRemoval returns the changes that delete a topic, which may have changed, but never a new topic with its name.
func (f *Front) planRemoval(old *topic) ([]core.Change, error) {
	t := f.topics.get(old.name)
	if t == nil || t.id != old.id {
		return nil, faultf(errcode.UnknownTopicOrPartition, "This server does not host this topic-partition.")
	}
	return t.removal(), t.unchangeable()
}

// update commits the changes that plan returns, and calls done. Both run under the lock. Clients do not expect conflicts,
// because Kafka's controller applies one change at a time.
func (c *Conn) update(plan func() ([]core.Change, error), done func(error)) {
	front.UpdateIn(c.f.core.Cluster(), front.Through(c.later), func(tx *front.Tx) error {
		changes, err := plan()
		tx.Apply(changes...)
		return err
	}, func(_ core.Revision, err error) { done(err) })
}

// createPartitions adds partitions to topics.
func (c *Conn) createPartitions(r *request, q *kmsg.CreatePartitionsRequest) {
	a := answerTo[*kmsg.CreatePartitionsResponse](q)
	a.Topics = make([]kmsg.CreatePartitionsResponseTopic, len(q.Topics))
	parts := newCountdown(func() { r.reply(a) })
	parts.add(len(q.Topics))
	end := func(i int, err error) {
		a.Topics[i].ErrorCode, a.Topics[i].ErrorMessage = adminFault(err)
		parts.done()
	}
	c.certain(len(q.Topics) == 0, func(unsure error) {
		for i := range q.Topics {
			t := &q.Topics[i]
			a.Topics[i] = kmsg.NewCreatePartitionsResponseTopic()
			a.Topics[i].Topic = t.Topic
			if unsure != nil {
				end(i, unsure)
				continue
			}
			cs, err := c.f.planPartitions(t)
			if err == nil {
				err = r.mutates(len(cs)-1, 3)
			}
			if err != nil || q.ValidateOnly {
				end(i, err)
				continue
			}
			c.update(func() ([]core.Change, error) { return c.f.planPartitions(t) }, func(err error) { end(i, err) })
		}
		parts.done()
	})
}

func (f *Front) planPartitions(q *kmsg.CreatePartitionsRequestTopic) ([]core.Change, error) {
	t := f.topics.get(q.Topic)
	if t == nil {
		return nil, faultf(errcode.UnknownTopicOrPartition, "The topic '%s' does not exist.", q.Topic)
	}
	has, count := len(t.parts), int(q.Count)
	switch {
	case t.unchangeable() != nil:
		return nil, t.unchangeable()
	case count == has:
		return nil, faultf(errcode.InvalidPartitions, "Topic already has %d partition(s).", has)
	case count < has:
		return nil, faultf(errcode.InvalidPartitions,
			"The topic %s currently has %d partition(s); %d would not be an increase.",
			q.Topic, has, count)
	case count > partitionsMax:
		return nil, faultf(errcode.InvalidPartitions, "A topic cannot have more than %d partitions.", partitionsMax)
	case q.Assignment != nil && len(q.Assignment) != count-has:
		return nil, faultf(errcode.InvalidReplicaAssignment,
			"Attempted to add %d additional partition(s), but only %d assignment(s) were specified.",
			count-has, len(q.Assignment))
	}
	copies, explicit := f.copies(), false
	for _, p := range t.parts {
		if s := p.stream.Load(); s != nil {
			copies, explicit = s.Policy.Copies, hasExplicitReplicas(s)
			break
		}
	}
	cs := []core.Change{{Key: topicKey(t.name), Value: encodeTopic(t.id, count, t.settings.Written),
		Expect: t.revision}}
	for i := has; i < count; i++ {
		var at []int32
		if q.Assignment != nil {
			at = q.Assignment[i-has].Replicas
			if err := f.checkNodes(int32(i), at, copies); err != nil {
				return nil, err
			}
		}
		cs = append(cs, core.Change{Define: f.define(t.name, int32(i), &t.settings, copies, explicit, at)})
	}
	return cs, nil
}

// deleteRecords moves the first offsets of partitions on.
func (c *Conn) deleteRecords(r *request, q *kmsg.DeleteRecordsRequest) {
	a := answerTo[*kmsg.DeleteRecordsResponse](q)
	parts := newCountdown(func() { r.reply(a) })
	for i := range q.Topics {
		t := kmsg.NewDeleteRecordsResponseTopic()
		t.Topic = q.Topics[i].Topic
		for _, asked := range q.Topics[i].Partitions {
			p := kmsg.NewDeleteRecordsResponseTopicPartition()
			p.Partition, p.LowWatermark = asked.Partition, -1
			t.Partitions = append(t.Partitions, p)
		}
		a.Topics = append(a.Topics, t)
	}
	sure := !slices.ContainsFunc(q.Topics, func(t kmsg.DeleteRecordsRequestTopic) bool {
		known := c.f.topics.get(t.Topic)
		return slices.ContainsFunc(t.Partitions, func(p kmsg.DeleteRecordsRequestTopicPartition) bool {
			return known.part(p.Partition) == nil
		})
	})
	c.certain(sure, func(unsure error) {
		for i := range q.Topics {
			known := c.f.topics.get(q.Topics[i].Topic)
			for j, asked := range q.Topics[i].Partitions {
				p := &a.Topics[i].Partitions[j]
				s, code := c.streamOf(known, asked.Partition, unsure)
				switch {
				case code != errcode.None:
				case known.internal():
					code = errcode.InvalidTopicException
				case known.shared != nil, !known.settings.Retain: // it is its owner's, or compacted alone
					code = errcode.PolicyViolation
				case asked.Offset < -1:
					code = errcode.OffsetOutOfRange
				}
				if p.ErrorCode = code; code != errcode.None {
					continue
				}
				parts.add(1)
				c.f.core.Log().Trim(core.Trim{Stream: s.ID, Before: core.Offset(asked.Offset), Here: true},
					func(start core.Offset, err error) {
						c.later(func() {
							if p.ErrorCode = deleteRecordsCode(err); err == nil {
								p.LowWatermark = int64(start)
							}
							parts.done()
						})
					})
			}
		}
		parts.done()
	})
}

// streamOf gives a partition's stream, or the code that says why there is none.
func (c *Conn) streamOf(t *topic, index int32, unsure error) (*core.Stream, int16) {
	if s := t.stream(index); s != nil {
		return s, errcode.None
	}
	if t.part(index) == nil && unsure == nil {
		return nil, errcode.UnknownTopicOrPartition
	}
	return nil, errcode.NotLeaderForPartition
}
