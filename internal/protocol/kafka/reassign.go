package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
)

// electionStep is how often an election looks whether its leader is there.
const electionStep = 10 * core.Millisecond

// moveFault is like adminFault, but returns no message for an error without a text.
func moveFault(err error) (int16, *string) {
	code, message := adminFault(err)
	if text(message) == "" {
		return code, nil
	}
	return code, message
}

// streamAt gives a partition's stream, or why a client is told that there is none.
func (c *Conn) streamAt(topic string, partition int32, unsure error) (*core.Stream, *topic, error) {
	t := c.f.topics.get(topic)
	switch s := t.stream(partition); {
	case s != nil:
		return s, t, nil
	case unsure != nil:
		return nil, nil, unsure
	case t == nil:
		return nil, nil, faultf(errcode.UnknownTopicOrPartition, "Unable to find a topic named %s.", topic)
	}
	return nil, nil, faultf(errcode.UnknownTopicOrPartition, "Unable to find partition %s:%d.", topic, partition)
}

// alterReassignments gives partitions other replicas, or back those they had.
func (c *Conn) alterReassignments(r *request, q *kmsg.AlterPartitionAssignmentsRequest) {
	a := answerTo[*kmsg.AlterPartitionAssignmentsResponse](q)
	a.AllowReplicationFactorChange = q.AllowReplicationFactorChange
	parts := newCountdown(func() { r.reply(a) })
	c.certain(false, func(unsure error) {
		for i := range q.Topics {
			t := kmsg.NewAlterPartitionAssignmentsResponseTopic()
			t.Topic = q.Topics[i].Topic
			t.Partitions = make([]kmsg.AlterPartitionAssignmentsResponseTopicPartition,
				len(q.Topics[i].Partitions))
			a.Topics = append(a.Topics, t)
			for j := range t.Partitions {
				asked, p := &q.Topics[i].Partitions[j], &t.Partitions[j]
				p.Partition = asked.Partition
				parts.add(1)
				c.update(func() ([]core.Change, error) {
					change, err := c.planMove(t.Topic, asked, q.AllowReplicationFactorChange, unsure)
					return []core.Change{change}, err
				}, func(err error) {
					p.ErrorCode, p.ErrorMessage = moveFault(err)
					parts.done()
				})
			}
		}
		parts.done()
	})
}

// planMove gives the change that moves a partition: with other copies its policy may be another.
func (c *Conn) planMove(topic string, q *kmsg.AlterPartitionAssignmentsRequestTopicPartition,
	resize bool, unsure error) (core.Change, error) {
	s, t, err := c.streamAt(topic, q.Partition, unsure)
	if err != nil {
		return core.Change{}, err
	}
	if t.shared != nil {
		return core.Change{}, t.unchangeable()
	}
	to, copies, err := Target(s, c.f.core.Cluster().Nodes(), q.Replicas, resize)
	if err != nil {
		return core.Change{}, err
	}
	var alter core.Alteration
	if copies != s.Policy.Copies && !t.internal() {
		alter = c.f.resize(s, copies)
	}
	alter.At = to
	return core.Change{Stream: s.Name, IfID: s.ID, Alter: &alter}, nil
}

// listReassignments tells of partitions whose replicas are on their way elsewhere.
func (c *Conn) listReassignments(r *request, q *kmsg.ListPartitionReassignmentsRequest) {
	a := answerTo[*kmsg.ListPartitionReassignmentsResponse](q)
	add := func(t *topic, asked []int32) {
		out := kmsg.NewListPartitionReassignmentsResponseTopic()
		out.Topic = t.name
		for _, i := range asked {
			if o := movesOf(t.stream(i)); o != nil {
				m := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
				m.Partition, m.Replicas = i, o.Replicas
				m.AddingReplicas, m.RemovingReplicas = o.Adding, o.Removing
				out.Partitions = append(out.Partitions, m)
			}
		}
		if len(out.Partitions) > 0 {
			a.Topics = append(a.Topics, out)
		}
	}
	c.certain(false, func(unsure error) {
		if unsure != nil {
			a.ErrorCode, a.ErrorMessage = adminFault(unsure)
		}
		for i := range q.Topics {
			if t := c.f.topics.get(q.Topics[i].Topic); t != nil {
				add(t, q.Topics[i].Partitions)
			}
		}
		if q.Topics == nil {
			for _, t := range c.f.topics.all() {
				add(t, t.indexes())
			}
		}
		r.reply(a)
	})
}

// indexes gives the numbers of a topic's partitions.
func (t *topic) indexes() []int32 {
	out := make([]int32, len(t.parts))
	for i := range out {
		out[i] = int32(i)
	}
	return out
}

// electLeaders has partitions led by their first replica, or, where nobody may lead them, by
// any that is there. The answer waits for the leaders.
func (c *Conn) electLeaders(r *request, q *kmsg.ElectLeadersRequest) {
	a := answerTo[*kmsg.ElectLeadersResponse](q)
	until := c.f.cfg.Now().Mono + core.Time(q.TimeoutMillis)*core.Millisecond
	all := q.Topics == nil
	parts := newCountdown(func() { r.reply(a) })
	c.certain(false, func(unsure error) {
		if all {
			for _, t := range c.f.topics.all() {
				if t.shared == nil {
					q.Topics = append(q.Topics, kmsg.ElectLeadersRequestTopic{Topic: t.name,
						Partitions: t.indexes()})
				}
			}
		}
		a.Topics = make([]kmsg.ElectLeadersResponseTopic, len(q.Topics))
		for i := range q.Topics {
			t := &a.Topics[i]
			t.Topic = q.Topics[i].Topic
			t.Partitions = make([]kmsg.ElectLeadersResponseTopicPartition, 0,
				len(q.Topics[i].Partitions))
			for _, index := range q.Topics[i].Partitions {
				s, known, err := c.streamAt(t.Topic, index, unsure)
				switch {
				case err == nil && known.shared != nil:
					err = known.unchangeable()
				case err == nil:
					_, err = c.planElection(s, q.ElectionType)
				case unsure == nil && c.f.topics.get(t.Topic) == nil:
					err = faultf(errcode.UnknownTopicOrPartition, "No such topic as %s", t.Topic)
				case unsure == nil:
					err = faultf(errcode.UnknownTopicOrPartition, "No such partition as %s-%d", t.Topic, index)
				}
				if all && Needless(err) {
					continue
				}
				t.Partitions = append(t.Partitions, kmsg.ElectLeadersResponseTopicPartition{Partition: index})
				p := &t.Partitions[len(t.Partitions)-1]
				if err != nil {
					p.ErrorCode, p.ErrorMessage = moveFault(err)
					continue
				}
				parts.add(1)
				c.elect(known.part(index), q.ElectionType, until, func(err error) {
					p.ErrorCode, p.ErrorMessage = moveFault(err)
					parts.done()
				})
			}
		}
		parts.done()
	})
}

func (c *Conn) planElection(s *core.Stream, kind int8) ([]core.Change, error) {
	ns := c.f.core.Cluster().Nodes()
	switch kind {
	case 0:
		to, err := Preferred(s, ns)
		return []core.Change{{Stream: s.Name, IfID: s.ID, Alter: &core.Alteration{At: to}}}, err
	case 1:
		return Unclean(s, ns)
	}
	return nil, faultf(errcode.InvalidRequest, "Unknown election type %d", kind)
}

// elect carries out an election and calls then, under the lock, once the leader is there.
func (c *Conn) elect(p *partition, kind int8, until core.Time, then func(error)) {
	var cs []core.Change
	var look func()
	look = func() {
		s := p.stream.Load()
		to := cs[0].Alter.At
		switch {
		case s != nil && s.Leader != 0 && (to == nil || s.Leader == to[0]):
			then(nil)
		case s == nil || c.f.cfg.Now().Mono >= until:
			then(faultf(errcode.RequestTimedOut, "The request timed out."))
		default:
			c.f.cfg.Later(c.f.cfg.Now().Mono+electionStep, func() { c.later(look) })
		}
	}
	c.update(func() (_ []core.Change, err error) {
		s := p.stream.Load()
		if s == nil {
			return nil, faultf(errcode.UnknownTopicOrPartition, "This server does not host this topic-partition.")
		}
		cs, err = c.planElection(s, kind)
		return cs, err
	}, func(err error) {
		if err != nil {
			then(err)
			return
		}
		look()
	})
}
