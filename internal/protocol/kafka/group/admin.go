package group

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
)

func (c *Coordinator) describe(id uint64, q *kmsg.DescribeGroupsRequest) {
	r := q.ResponseKind().(*kmsg.DescribeGroupsResponse)
	for _, name := range q.Groups {
		d := kmsg.NewDescribeGroupsResponseGroup()
		d.Group = name
		g := c.get(name)
		if g == nil || g.modern != nil {
			d.State = Dead.String()
			if q.Version >= 6 {
				d.ErrorCode, d.ErrorMessage = errcode.GroupIDNotFound, kmsg.StringPtr("Group "+name+" not found.")
			}
			if q.Version >= 6 && g != nil {
				d.ErrorMessage = kmsg.StringPtr("Group " + name + " is not a classic group.")
			}
			r.Groups = append(r.Groups, d)
			continue
		}
		d.State, d.ProtocolType = g.state.String(), g.protocolType
		if g.state == Stable {
			d.Protocol = g.protocol
		}
		for _, m := range g.members {
			o := kmsg.NewDescribeGroupsResponseGroupMember()
			o.MemberID, o.InstanceID, o.ClientID, o.ClientHost = m.id, m.instance, m.client, m.host
			if o.MemberAssignment = m.assignment; g.state == Stable {
				o.ProtocolMetadata = m.metadata(g.protocol)
			}
			d.Members = append(d.Members, o)
		}
		r.Groups = append(r.Groups, d)
	}
	c.reply(id, r)
}

func (c *Coordinator) list(id uint64, q *kmsg.ListGroupsRequest) {
	r := q.ResponseKind().(*kmsg.ListGroupsResponse)
	has := func(filter []string, v string) bool {
		return len(filter) == 0 || slices.ContainsFunc(filter,
			func(f string) bool { return strings.EqualFold(strings.TrimSpace(f), v) })
	}
	for _, name := range c.names() {
		g := c.groups[name]
		o := kmsg.NewListGroupsResponseGroup()
		o.Group = name
		o.GroupType, o.ProtocolType, o.GroupState = g.shown()
		if !has(q.StatesFilter, o.GroupState) || !has(q.TypesFilter, o.GroupType) {
			continue
		}
		r.Groups = append(r.Groups, o)
	}
	c.reply(id, r)
}

// remove deletes groups that have no members.
func (c *Coordinator) remove(id uint64, q *kmsg.DeleteGroupsRequest) {
	r := q.ResponseKind().(*kmsg.DeleteGroupsResponse)
	r.Groups = make([]kmsg.DeleteGroupsResponseGroup, len(q.Groups))
	open := 1
	end := func() {
		if open--; open == 0 {
			c.reply(id, r)
		}
	}
	for i, name := range q.Groups {
		o := &r.Groups[i]
		*o = kmsg.NewDeleteGroupsResponseGroup()
		o.Group = name
		open++
		c.removeOne(name, func(code int16) {
			o.ErrorCode = code
			end()
		})
	}
	end()
}

// removeOne deletes a group once nothing of it is being written: what its last member left is, for a moment.
func (c *Coordinator) removeOne(name string, done func(code int16)) {
	g := c.get(name)
	switch {
	case g == nil:
		done(errcode.GroupIDNotFound)
	case !g.vacant():
		done(errcode.NonEmptyGroup)
	case g.writes > 0:
		g.idle = append(g.idle, func() { c.removeOne(name, done) })
	case g.shares() != nil:
		c.removeShares(g, done)
	default:
		c.forget(g, g.touched(), true, done)
	}
}

func (c *Coordinator) offsetDelete(id uint64, q *kmsg.OffsetDeleteRequest) {
	r := q.ResponseKind().(*kmsg.OffsetDeleteResponse)
	g := c.get(q.Group)
	if g == nil || g.shares() != nil {
		r.ErrorCode = errcode.GroupIDNotFound
		c.reply(id, r)
		return
	}
	if g.state != Empty && g.protocolType != protocolConsumer { // nobody knows what its members read
		r.ErrorCode = errcode.NonEmptyGroup
		c.reply(id, r)
		return
	}
	var gone []place
	for i := range q.Topics {
		t := kmsg.NewOffsetDeleteResponseTopic()
		t.Topic = q.Topics[i].Topic
		subscribed := g.subscribed(t.Topic) || g.subscribes(t.Topic)
		for j := range q.Topics[i].Partitions {
			p := kmsg.NewOffsetDeleteResponseTopicPartition()
			p.Partition = q.Topics[i].Partitions[j].Partition
			if subscribed {
				p.ErrorCode = errcode.GroupSubscribedToTopic
			} else if at := (place{t.Topic, p.Partition}); g.offsets[at] != (offset{}) || !g.stable(at) {
				gone = append(gone, at)
			}
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	c.forget(g, gone, false, func(code int16) {
		r.ErrorCode = code
		c.reply(id, r)
	})
}

// subscribed says whether a member of a group of consumers reads the topic.
func (g *group) subscribed(topic string) bool {
	return slices.ContainsFunc(g.members, func(m *member) bool {
		var s kmsg.ConsumerMemberMetadata
		err := s.ReadFrom(m.metadata(g.protocol))
		return err != nil || slices.Contains(s.Topics, topic) // what cannot be read may be anything
	})
}
