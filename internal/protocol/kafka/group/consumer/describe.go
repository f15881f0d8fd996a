package consumer

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group/assign"
)

// Describe tells operators of a consumer group that may use some assignors.
func (g *Group) Describe(topics Topics, assignors []string) kmsg.ConsumerGroupDescribeResponseGroup {
	d := kmsg.NewConsumerGroupDescribeResponseGroup()
	d.Group, d.State, d.Epoch, d.AssignmentEpoch, d.AssignorName = g.name, g.State(), g.epoch, g.targetEpoch, g.Assignor(assignors)
	d.Members = []kmsg.ConsumerGroupDescribeResponseGroupMember{}
	for _, m := range g.Members() {
		o := kmsg.NewConsumerGroupDescribeResponseGroupMember()
		o.MemberID, o.MemberEpoch, o.ClientID, o.ClientHost = m.ID, m.Epoch, m.Client, m.Host
		o.InstanceID, o.RackID, o.SubscribedTopicRegex = optional(m.Instance), optional(m.Rack), &m.Pattern
		if o.SubscribedTopics = m.Topics; m.Topics == nil {
			o.SubscribedTopics = []string{}
		}
		if o.MemberType = 1; m.Classic != nil {
			o.MemberType = 0
		}
		o.Assignment, o.TargetAssignment = Named(m.Assigned, topics), Named(g.targets[m.ID], topics)
		d.Members = append(d.Members, o)
	}
	return d
}

// Named returns partitions with the names of their topics, as descriptions have them. What no longer exists is left out.
func Named(s assign.Set, topics Topics) kmsg.Assignment {
	a := kmsg.NewAssignment()
	a.TopicPartitions = []kmsg.AssignmentTopicPartition{}
	for i := range s {
		if name, ok := topics.Name(s[i].Topic); ok {
			t := kmsg.NewAssignmentTopicPartition()
			t.TopicID, t.Topic, t.Partitions = s[i].Topic, name, s[i].Partitions
			a.TopicPartitions = append(a.TopicPartitions, t)
		}
	}
	return a
}

// CanCommit returns the code for a member that commits offsets; version is its request's. Without a member it is an
// operator, or a client that assigns partitions itself: both may if nobody else does. In a transaction, a member need
// not be named.
func (g *Group) CanCommit(id string, instance *string, epoch int32, version int16, transaction bool) int16 {
	if epoch < 0 && (g.Size() == 0 || transaction && id == "" && instance == nil) {
		return errcode.None
	}
	m := g.Member(id)
	switch {
	case m == nil:
		return errcode.UnknownMemberID
	case !transaction && m.Classic == nil && version < 9:
		return errcode.UnsupportedVersion
	}
	code := m.at(epoch)
	if transaction && code == errcode.StaleMemberEpoch {
		return errcode.IllegalGeneration
	}
	return code
}

// CanFetch returns the code for who asks for committed offsets, as a member or not.
func (g *Group) CanFetch(id *string, epoch int32) int16 {
	if id == nil && epoch < 0 {
		return errcode.None
	}
	if id != nil {
		if m := g.Member(*id); m != nil {
			return m.at(epoch)
		}
	}
	return errcode.UnknownMemberID
}

func (m *Member) at(epoch int32) int16 {
	switch {
	case m.Epoch == epoch:
		return errcode.None
	case m.Classic != nil:
		return errcode.IllegalGeneration
	}
	return errcode.StaleMemberEpoch
}
