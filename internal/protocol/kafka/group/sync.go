package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
)

func (c *Coordinator) sync(id uint64, q *kmsg.SyncGroupRequest) {
	r := q.ResponseKind().(*kmsg.SyncGroupResponse)
	fail := func(code int16) {
		r.ErrorCode = code
		c.reply(id, r)
	}
	g := c.get(q.Group)
	if g == nil {
		fail(errcode.UnknownMemberID)
		return
	}
	if s := g.consumers(); s != nil {
		c.finish(g, nil, id, s.Begin(c.world(g.name)).Sync(q), nil)
		return
	}
	m, code := g.validate(q.MemberID, q.InstanceID)
	if code == errcode.None {
		code = c.checkGeneration(g, q.Generation)
	}
	switch {
	case code != errcode.None:
		fail(code)
		return
	case q.ProtocolType != nil && *q.ProtocolType != g.protocolType, q.Protocol != nil &&
		*q.Protocol != g.protocol:
		fail(errcode.InconsistentGroupProtocol)
		return
	}
	switch g.state {
	case PreparingRebalance:
		fail(errcode.RebalanceInProgress)
	case Stable:
		m.synced = true
		c.heard(g, m)
		c.fillSync(g, m, r)
		c.reply(id, r)
	case CompletingRebalance:
		m.answerSync(c, errcode.RebalanceInProgress)
		m.syncingID, m.syncing, m.synced = id, r, true
		if m.id == g.leader && g.assigned != g.generation { // the first time counts
			c.assign(g, q)
		}
	default:
		fail(errcode.UnknownMemberID)
	}
}

func (c *Coordinator) fillSync(g *group, m *member, r *kmsg.SyncGroupResponse) {
	r.ErrorCode, r.MemberAssignment = errcode.None, m.assignment
	r.ProtocolType, r.Protocol = kmsg.StringPtr(g.protocolType), kmsg.StringPtr(g.protocol)
}

// assign writes what the leader decided; it is true once it is written.
func (c *Coordinator) assign(g *group, q *kmsg.SyncGroupRequest) {
	given := map[string][]byte{}
	for i := range q.GroupAssignment {
		given[q.GroupAssignment[i].MemberID] = q.GroupAssignment[i].MemberAssignment
	}
	generation := g.generation
	g.assigned = generation
	c.write(g, []core.Record{c.groupRecord(g, given)}, func(err error) {
		if g.state != CompletingRebalance || g.generation != generation {
			return
		}
		if code := Code(err); code != errcode.None {
			g.assigned = 0
			for _, m := range g.members {
				m.answerSync(c, code)
				c.heard(g, m)
			}
			c.maybePrepare(g, "failed to store the assignment")
			return
		}
		g.set(c, Stable)
		for _, m := range g.members {
			m.assignment = given[m.id]
			if m.syncing != nil {
				c.fillSync(g, m, m.syncing)
				m.answerSync(c, errcode.None)
			}
			c.heard(g, m)
		}
	})
}

// assignments gives what the members have now.
func (g *group) assignments() map[string][]byte {
	out := map[string][]byte{}
	for _, m := range g.members {
		out[m.id] = m.assignment
	}
	return out
}

// syncExpired takes out the members that never asked what is theirs.
func (c *Coordinator) syncExpired(g *group) {
	g.syncDeadline = 0
	if g.state != CompletingRebalance && g.state != Stable {
		return
	}
	gone := ""
	for _, m := range slices.Clone(g.members) {
		if !m.synced {
			c.removeMember(g, m)
			gone += " " + m.id
		}
	}
	if gone != "" {
		c.left(g, "members did not send SyncGroup in time:"+gone)
	}
}

func (c *Coordinator) heartbeat(id uint64, q *kmsg.HeartbeatRequest) {
	if g := c.get(q.Group); g.consumers() != nil {
		c.finish(g, nil, id, g.modern.Begin(c.world(g.name)).Beat(q), nil)
		return
	}
	r := q.ResponseKind().(*kmsg.HeartbeatResponse)
	r.ErrorCode = c.heartbeatCode(q)
	c.reply(id, r)
}

func (c *Coordinator) heartbeatCode(q *kmsg.HeartbeatRequest) int16 {
	g := c.get(q.Group)
	if g == nil {
		return errcode.UnknownMemberID
	}
	m, code := g.validate(q.MemberID, q.InstanceID)
	if code == errcode.None {
		code = c.checkGeneration(g, q.Generation)
	}
	switch {
	case code != errcode.None:
		return code
	case g.state == Empty:
		return errcode.UnknownMemberID
	}
	c.heard(g, m)
	if g.state == PreparingRebalance {
		return errcode.RebalanceInProgress
	}
	return errcode.None
}

func (c *Coordinator) leave(id uint64, q *kmsg.LeaveGroupRequest) {
	r := q.ResponseKind().(*kmsg.LeaveGroupResponse)
	g := c.get(q.Group)
	if s := g.consumers(); s != nil {
		r, gone := s.Leave(q)
		ch := s.Begin(c.world(g.name))
		if len(gone) > 0 {
			ch.Remove(gone...)
		}
		c.removed(g, ch, id, r)
		return
	}
	members := q.Members
	if q.Version < 3 {
		m := kmsg.NewLeaveGroupRequestMember()
		m.MemberID = q.MemberID
		members = []kmsg.LeaveGroupRequestMember{m}
	}
	before, reason := 0, ""
	if g != nil {
		before = len(g.members)
	}
	for i := range members {
		m := kmsg.NewLeaveGroupResponseMember()
		m.MemberID, m.InstanceID = members[i].MemberID, members[i].InstanceID
		m.ErrorCode = errcode.UnknownMemberID
		if g != nil {
			if m.ErrorCode = c.leaveOne(g, &members[i]); m.ErrorCode == errcode.None {
				reason += "member " + m.MemberID + " left" + because(members[i].Reason) + ". "
			}
		}
		if q.Version < 3 {
			r.ErrorCode = m.ErrorCode
			break
		}
		r.Members = append(r.Members, m)
	}
	if g != nil {
		if len(g.members) < before {
			c.left(g, reason)
		} else {
			c.tryCompleteJoin(g) // it may have waited for who was pending
		}
		c.forgetIfUnused(g)
	}
	c.reply(id, r)
}

func (c *Coordinator) leaveOne(g *group, q *kmsg.LeaveGroupRequestMember) int16 {
	id := q.MemberID
	if q.InstanceID != nil && id == "" { // who administers the group names the instance alone
		id = g.static[*q.InstanceID]
		if id == "" {
			return errcode.UnknownMemberID
		}
	}
	if _, ok := g.pending[id]; ok {
		delete(g.pending, id)
		return errcode.None
	}
	m, code := g.validate(id, q.InstanceID)
	if code != errcode.None {
		return code
	}
	c.removeMember(g, m)
	return errcode.None
}
