package consumer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group/assign"
)

// ProtocolType is what classic members of consumer groups name.
const ProtocolType = "consumer"

// unread refuses what a classic member tells its assignor where nobody can read it.
func unread(id string) *Fault {
	return fault(errcode.InconsistentGroupProtocol, "Member ", id, "'s protocols are not supported.")
}

// Join answers a member with the classic protocol. It gets its epoch for a generation, at once, and never leads.
func (c *Change) Join(q *kmsg.JoinGroupRequest, who Client) *kmsg.JoinGroupResponse {
	r := q.ResponseKind().(*kmsg.JoinGroupResponse)
	r.Generation, r.MemberID = -1, q.MemberID
	if f := c.join(q, who, r); f != nil {
		c.Undo()
		r.ErrorCode = f.Code
	}
	return r
}

func (c *Change) join(q *kmsg.JoinGroupRequest, who Client, r *kmsg.JoinGroupResponse) *Fault {
	id := q.MemberID
	if id == "" {
		id = who.ID + "-" + who.Random
	}
	if f := c.full(id, q.InstanceID); f != nil {
		return f
	}
	if q.ProtocolType != ProtocolType || !c.g.supports(q.Protocols) {
		return unread(id)
	}
	if q.MemberID == "" && q.InstanceID == nil && q.Version >= 4 {
		r.MemberID = id
		return fault(errcode.MemberIDRequired, "The group member needs to have a valid member id before actually entering a consumer group.")
	}
	if q.InstanceID != nil && q.MemberID != "" {
		if _, f := c.g.identify(id, q.InstanceID); f != nil {
			return f
		}
	}
	var said kmsg.ConsumerMemberMetadata
	if said.ReadFrom(q.Protocols[0].Metadata) != nil {
		return unread(id)
	}
	owned := c.owned(&said)
	if c.g.Member(id) == nil && len(owned) > 0 { // it was taken out, and others may have these by now
		return fault(errcode.UnknownMemberID)
	}
	if f := c.admit(id, q.InstanceID, true); f != nil {
		return f
	}
	m := c.Enter(id)
	m.Client, m.Host, m.Pattern, m.Topics = who.ID, who.Host, "", ordered(said.Topics)
	if m.RebalanceMs = q.RebalanceTimeoutMillis; q.Version == 0 {
		m.RebalanceMs = q.SessionTimeoutMillis
	}
	if q.InstanceID != nil {
		m.Instance = *q.InstanceID
	}
	if said.Rack != nil {
		m.Rack = *said.Rack
	}
	m.Classic = classicOf(q.SessionTimeoutMillis, q.Protocols)
	changed, f := c.subscribe(m)
	if f != nil {
		return f
	}
	now := c.Reconcile(id, &owned, changed)
	clock := c.base.heard(c.w, id, q.SessionTimeoutMillis)
	clock.join, clock.sync = 0, after(c.w, m.RebalanceMs)
	r.MemberID, r.Generation = id, now.Epoch
	r.ProtocolType, r.Protocol = kmsg.StringPtr(ProtocolType), kmsg.StringPtr(m.Classic.Protocols[0].Name)
	return nil
}

func classicOf(sessionMs int32, ps []kmsg.JoinGroupRequestProtocol) *Classic {
	c := &Classic{SessionMs: sessionMs}
	for i := range ps {
		c.Protocols = append(c.Protocols, Protocol{ps[i].Name, slices.Clone(ps[i].Metadata)})
	}
	return c
}

// supports reports whether a member offers a protocol that all classic members have.
func (g *Group) supports(ps []kmsg.JoinGroupRequestProtocol) bool {
	return slices.ContainsFunc(ps, func(p kmsg.JoinGroupRequestProtocol) bool {
		for _, m := range g.members {
			if m.described && m.Classic != nil &&
				!slices.ContainsFunc(m.Classic.Protocols, func(o Protocol) bool { return o.Name == p.Name }) {
				return false
			}
		}
		return true
	})
}

// owned returns the partitions that a classic member says it has. One whose protocol has no word for it has given
// up all before it joins.
func (c *Change) owned(said *kmsg.ConsumerMemberMetadata) assign.Set {
	var parts []assign.TopicPartitions
	for _, t := range said.OwnedPartitions {
		if topic, ok := c.w.Topics.Topic(t.Topic); ok {
			parts = append(parts, assign.TopicPartitions{Topic: topic.ID, Partitions: t.Partitions})
		}
	}
	return assign.SetOf(parts)
}

// classic finds a member that sends requests of the classic protocol.
func (g *Group) classic(id string, instance *string, generation int32) (*Member, int16) {
	m, f := g.identify(id, instance)
	switch {
	case f != nil:
		return nil, f.Code
	case m.Classic == nil:
		return nil, errcode.UnknownMemberID
	case m.Epoch != generation:
		return nil, errcode.IllegalGeneration
	}
	return m, errcode.None
}

// Sync tells a classic member what it has.
func (c *Change) Sync(q *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	r := q.ResponseKind().(*kmsg.SyncGroupResponse)
	m, code := c.g.classic(q.MemberID, q.InstanceID, q.Generation)
	switch {
	case code != errcode.None:
	case q.ProtocolType != nil && *q.ProtocolType != ProtocolType,
		q.Protocol != nil && *q.Protocol != m.Classic.Protocols[0].Name:
		code = errcode.InconsistentGroupProtocol
	case c.g.epoch > m.Epoch && m.State != Revoking:
		code = errcode.RebalanceInProgress
		c.mustJoin(m)
	default:
		c.base.heard(c.w, m.ID, m.Classic.SessionMs).sync = 0
		r.ProtocolType, r.Protocol = q.ProtocolType, q.Protocol
		r.MemberAssignment = c.encode(m.Assigned, m.Classic.Protocols[0].Metadata)
	}
	r.ErrorCode = code
	return r
}

// encode writes partitions as the classic protocol has them, in the version of a member's metadata.
func (c *Change) encode(s assign.Set, metadata []byte) []byte {
	a := kmsg.NewConsumerMemberAssignment()
	var said kmsg.ConsumerMemberMetadata
	if said.ReadFrom(metadata) == nil {
		a.Version = said.Version
	}
	for i := range s {
		if name, ok := c.w.Topics.Name(s[i].Topic); ok {
			t := kmsg.NewConsumerMemberAssignmentTopic()
			t.Topic, t.Partitions = name, s[i].Partitions
			a.Topics = append(a.Topics, t)
		}
	}
	return a.AppendTo(nil)
}

// mustJoin begins the time that a classic member has to join again.
func (c *Change) mustJoin(m *Member) {
	if clock := c.base.heard(c.w, m.ID, m.Classic.SessionMs); clock.join == 0 {
		clock.join = after(c.w, m.RebalanceMs)
	}
}

// Beat answers a classic member's heartbeat: it must join again if there is a step to take.
func (c *Change) Beat(q *kmsg.HeartbeatRequest) *kmsg.HeartbeatResponse {
	r := q.ResponseKind().(*kmsg.HeartbeatResponse)
	m, code := c.g.classic(q.MemberID, q.InstanceID, q.Generation)
	if r.ErrorCode = code; code != errcode.None {
		return r
	}
	c.base.heard(c.w, m.ID, m.Classic.SessionMs)
	waits := m.State == Waiting
	if waits {
		missing := c.g.targets[m.ID].Without(m.Assigned).Filter(c.wanted(m))
		waits = c.free(m.ID, missing).Len() < missing.Len()
	}
	if m.Epoch < c.g.epoch || m.State == Revoking || m.State == Waiting && !waits {
		r.ErrorCode = errcode.RebalanceInProgress
		c.mustJoin(m)
	}
	return r
}

// Leave finds the members that a LeaveGroup names, of either protocol, for Remove. An operator names the instance
// alone.
func (g *Group) Leave(q *kmsg.LeaveGroupRequest) (r *kmsg.LeaveGroupResponse, gone []string) {
	r = q.ResponseKind().(*kmsg.LeaveGroupResponse)
	members := q.Members
	if q.Version < 3 {
		m := kmsg.NewLeaveGroupRequestMember()
		m.MemberID = q.MemberID
		members = []kmsg.LeaveGroupRequestMember{m}
	}
	for i := range members {
		a := kmsg.NewLeaveGroupResponseMember()
		a.MemberID, a.InstanceID = members[i].MemberID, members[i].InstanceID
		id := a.MemberID
		if a.InstanceID != nil && id == "" {
			if m := g.Static(*a.InstanceID); m != nil {
				id = m.ID
			}
		}
		m, f := g.identify(id, a.InstanceID)
		switch {
		case f != nil:
			a.ErrorCode = f.Code
		case !slices.Contains(gone, m.ID):
			gone = append(gone, m.ID)
		}
		r.Members = append(r.Members, a)
	}
	if q.Version < 3 {
		r.ErrorCode, r.Members = r.Members[0].ErrorCode, nil
	}
	return r, gone
}

// OnlyClassic reports whether all members use the classic protocol, and there are some.
func (g *Group) OnlyClassic() bool {
	n := 0
	for _, m := range g.members {
		switch {
		case !m.described:
		case m.Classic == nil:
			return false
		default:
			n++
		}
	}
	return n > 0
}

// Assignment returns what a classic member shall have, as its protocol writes it.
func (c *Change) Assignment(m *Member) []byte {
	return c.encode(c.g.targets[m.ID], m.Classic.Protocols[0].Metadata)
}

// Adopt makes the members of a classic group those of this one. Each keeps what it was assigned, in the epoch that
// was its generation. It refuses a group whose assignor told its members more than partitions.
func (c *Change) Adopt(generation int32, members []*Member, assignments [][]byte) *Fault {
	refuse := func(why string) *Fault {
		return fault(errcode.GroupIDNotFound, "Cannot upgrade classic group ", c.g.name, " to consumer group because ", why, ".")
	}
	for i, m := range members {
		var said kmsg.ConsumerMemberMetadata
		var has kmsg.ConsumerMemberAssignment
		if said.ReadFrom(m.Classic.Protocols[0].Metadata) != nil || len(assignments[i]) > 0 && has.ReadFrom(assignments[i]) != nil {
			return refuse("the embedded consumer protocol is malformed")
		}
		if len(has.UserData) > 0 {
			return refuse("an unsupported custom assignor is in use. " +
				"Please refer to the documentation or switch to a default assignor before re-attempting the upgrade")
		}
		var parts []assign.TopicPartitions
		for _, t := range has.Topics {
			if topic, ok := c.w.Topics.Topic(t.Topic); ok {
				parts = append(parts, assign.TopicPartitions{Topic: topic.ID, Partitions: t.Partitions})
			}
		}
		m.Topics, m.Epoch, m.Last, m.State, m.Assigned = ordered(said.Topics), generation, generation, Stable, assign.SetOf(parts)
		if said.Rack != nil {
			m.Rack = *said.Rack
		}
		c.put(aboutMember, m.ID, memberValue(c.g.kind, m))
		c.put(aboutTarget, m.ID, targetValue(m.Assigned))
		c.put(aboutState, m.ID, stateValue(c.g.kind, m))
	}
	v := c.view()
	c.put(aboutEpoch, "", epochValue(c.g.kind, generation, v.hash()))
	c.put(aboutTargetEpoch, "", targetEpochValue(generation))
	return nil
}
