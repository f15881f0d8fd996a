package consumer

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group/assign"
)

// CheckShare refuses heartbeats that no share group can take.
func CheckShare(q *kmsg.ShareGroupHeartbeatRequest) *Fault {
	empty := func(s string) bool { return strings.TrimSpace(s) == "" }
	bad := func(text string) *Fault { return fault(errcode.InvalidRequest, text) }
	switch {
	case empty(q.MemberID):
		return bad("MemberId can't be empty.")
	case empty(q.GroupID):
		return bad("GroupId can't be empty.")
	case q.RackID != nil && empty(*q.RackID):
		return bad("RackId can't be empty.")
	case q.MemberEpoch == joining && len(q.SubscribedTopicNames) == 0:
		return bad("SubscribedTopicNames must be set in first request.")
	case q.MemberEpoch < leaving:
		return bad("MemberEpoch is invalid.")
	}
	return nil
}

// ShareHeartbeat answers a member of a share group that joins, stays or leaves. The answer is true once the records
// are committed. Only partitions that the group reads are assigned: see Unread.
func (c *Change) ShareHeartbeat(q *kmsg.ShareGroupHeartbeatRequest, who Client) *kmsg.ShareGroupHeartbeatResponse {
	r := q.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
	f := CheckShare(q)
	if f == nil {
		f = c.shareHeartbeat(q, who, r)
	}
	if f != nil {
		c.Undo()
		r.ErrorCode, r.ErrorMessage, r.MemberID, r.MemberEpoch = f.Code, &f.Text, nil, 0
	}
	return r
}

func (c *Change) shareHeartbeat(q *kmsg.ShareGroupHeartbeatRequest, who Client, r *kmsg.ShareGroupHeartbeatResponse) *Fault {
	id, join := strings.Clone(q.MemberID), q.MemberEpoch == joining
	old := c.g.Member(id)
	switch {
	case !join && !c.g.Exists():
		return fault(errcode.GroupIDNotFound, "Share group ", c.g.name, " not found.")
	case !join && old == nil:
		return fault(errcode.UnknownMemberID, "Member ", id, " is not a member of group ", c.g.name, ".")
	case old == nil && c.w.SizeMax > 0 && c.g.Size() >= c.w.SizeMax:
		return fault(errcode.GroupMaxSizeReached, "The share group has reached its maximum capacity of ", itoa(int32(c.w.SizeMax)), " members.")
	}
	r.MemberID, r.MemberEpoch = &id, q.MemberEpoch
	if q.MemberEpoch == leaving {
		c.Remove(id)
		return nil
	}
	if !join {
		if f := old.inShareEpoch(q.MemberEpoch); f != nil {
			return f
		}
	}
	m := c.Enter(id)
	had := m.Assigned
	if q.RackID != nil {
		m.Rack = strings.Clone(*q.RackID)
	}
	if q.SubscribedTopicNames != nil {
		m.Topics = ordered(q.SubscribedTopicNames)
	}
	m.Client, m.Host = who.ID, who.Host
	changed := c.Update(m)
	c.Advance(changed || c.unassigned(), c.g.reads.Has)
	now := c.Reconcile(id, nil, changed)
	c.base.heard(c.w, id, c.w.SessionMs)
	r.MemberEpoch, r.HeartbeatIntervalMillis = now.Epoch, c.w.HeartbeatMs
	if len(c.g.Unread(c.w)) > 0 {
		r.HeartbeatIntervalMillis = min(c.w.HeartbeatMs, soonMs)
	}
	if join || q.SubscribedTopicNames != nil || !now.Assigned.Equal(had) {
		r.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{
			TopicPartitions: []kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{}}
		for _, t := range now.Assigned {
			r.Assignment.TopicPartitions = append(r.Assignment.TopicPartitions,
				kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: t.Topic, Partitions: t.Partitions})
		}
	}
	return nil
}

// inShareEpoch refuses a member that comes in another epoch than its own, or the one before.
func (m *Member) inShareEpoch(epoch int32) *Fault {
	known := " member epoch (" + itoa(epoch) + ") than the one known by the group coordinator (" + itoa(m.Epoch) + ")"
	switch {
	case epoch == m.Epoch || epoch == m.Last:
		return nil
	case epoch > m.Epoch:
		return fault(errcode.FencedMemberEpoch, "The share group member has a greater", known,
			". The member must abandon all its partitions and rejoin.")
	}
	return fault(errcode.FencedMemberEpoch, "The share group member has a smaller", known,
		", and it does not match the previous member epoch (", itoa(m.Last), "). The member must abandon all its partitions and rejoin.")
}

// unassigned reports whether the group reads partitions of its members' topics that no member has.
func (c *Change) unassigned() bool {
	if c.base.Size() == 0 {
		return false
	}
	var all assign.Set
	for _, m := range sorted(c.g.targets) {
		all = all.Or(c.g.targets[m])
	}
	return len(c.subscribed(c.g.reads).Without(all)) > 0
}

// subscribed returns those of some partitions that exist, and to whose topics a member subscribes.
func (c *Change) subscribed(s assign.Set) assign.Set {
	v := c.view()
	return s.Filter(func(topic [16]byte, p int32) bool {
		i := slices.IndexFunc(v.topics, func(t assign.Topic) bool { return t.ID == topic })
		return i >= 0 && p < v.topics[i].Partitions
	})
}

// Reads returns the partitions that a share group reads: others have to know where it begins.
func (g *Group) Reads() assign.Set { return g.reads }

// Unread returns the partitions that members of a share group subscribe to, and the group does not read yet.
func (g *Group) Unread(w *World) assign.Set {
	v := g.Begin(w).view()
	var out []assign.TopicPartitions
	for _, t := range v.topics {
		missing := assign.TopicPartitions{Topic: t.ID}
		had := g.reads.Of(t.ID)
		for p := int32(0); p < t.Partitions; p++ {
			if _, has := slices.BinarySearch(had, p); !has {
				missing.Partitions = append(missing.Partitions, p)
			}
		}
		out = append(out, missing)
	}
	return assign.SetOf(out)
}

// Read writes that a share group reads these partitions, and no others. Topics that are gone are left out.
func (c *Change) Read(s assign.Set) {
	s = s.Filter(func(topic [16]byte, _ int32) bool {
		_, exists := c.w.Topics.Name(topic)
		return exists
	})
	if !s.Equal(c.g.reads) {
		c.put(aboutReads, "", readsValue(s, c.w.Topics))
	}
}

// readsValue writes the record of the partitions whose state is kept: none is being made or deleted.
func readsValue(s assign.Set, topics Topics) []byte {
	out := kbin.AppendCompactArrayLen(value(), 0)
	out = kbin.AppendCompactArrayLen(out, len(s))
	for i := range s {
		name, _ := topics.Name(s[i].Topic)
		out = kbin.AppendUuid(out, s[i].Topic)
		out = kbin.AppendCompactString(out, name)
		out = kbin.AppendCompactArrayLen(out, len(s[i].Partitions))
		for _, p := range s[i].Partitions {
			out = kbin.AppendInt32(out, p)
		}
		out = append(out, 0)
	}
	return append(kbin.AppendCompactArrayLen(out, 0), 0)
}

func readReads(value []byte) (assign.Set, bool) {
	r := read(value)
	var parts [2][]assign.TopicPartitions // that are being made, and that are there
	for i := range parts {
		for n := r.Count(); n > 0 && r.Ok(); n-- {
			t := assign.TopicPartitions{Topic: r.Uuid()}
			r.CompactString()
			for n := r.Count(); n > 0 && r.Ok(); n-- {
				t.Partitions = append(t.Partitions, r.Int32())
			}
			r.Tags(nil)
			parts[i] = append(parts[i], t)
		}
	}
	for n := r.Count(); n > 0 && r.Ok(); n-- {
		r.Uuid()
		r.CompactString()
		r.Tags(nil)
	}
	r.Tags(nil)
	return assign.SetOf(parts[1]), r.Complete() == nil
}

// DescribeShare tells operators of a share group.
func (g *Group) DescribeShare(topics Topics) kmsg.ShareGroupDescribeResponseGroup {
	d := kmsg.NewShareGroupDescribeResponseGroup()
	d.GroupID, d.GroupState, d.GroupEpoch, d.AssignmentEpoch, d.Assignor = g.name, g.State(), g.epoch, g.targetEpoch, g.Assignor(nil)
	d.Members = []kmsg.ShareGroupDescribeResponseGroupMember{}
	for _, m := range g.Members() {
		o := kmsg.NewShareGroupDescribeResponseGroupMember()
		o.MemberID, o.RackID, o.MemberEpoch, o.ClientID, o.ClientHost = m.ID, optional(m.Rack), m.Epoch, m.Client, m.Host
		if o.SubscribedTopicNames = m.Topics; m.Topics == nil {
			o.SubscribedTopicNames = []string{}
		}
		o.Assignment.TopicPartitions = []kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{}
		for _, t := range Named(m.Assigned, topics).TopicPartitions {
			o.Assignment.TopicPartitions = append(o.Assignment.TopicPartitions,
				kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{TopicID: t.TopicID, Topic: t.Topic, Partitions: t.Partitions})
		}
		d.Members = append(d.Members, o)
	}
	return d
}
