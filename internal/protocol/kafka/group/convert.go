package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group/consumer"
)

// A group changes its protocol while it lives: the first member with the consumer protocol makes a classic group a
// consumer group, whose classic members go on as they were, and when the last such member leaves it becomes a classic
// group again. One write carries each change.

// beatElsewhere takes in a heartbeat of the consumer protocol for a group that is none, or not yet.
func (c *Coordinator) beatElsewhere(g *group, e *Request, q *kmsg.ConsumerGroupHeartbeatRequest, joins bool) {
	refuse := func(why string) {
		r := q.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
		r.ErrorCode, r.ErrorMessage = errcode.GroupIDNotFound, &why
		c.reply(e.id, r)
	}
	w := c.world(g.name)
	switch {
	case !joins && consumer.Check(q, c.cfg.Assignors) != nil:
		c.reply(e.id, consumer.New(g.name, consumer.Consumer).Begin(w).Heartbeat(q, e.who()))
		return
	case !joins || g.modern != nil: // share groups stay what they are
		refuse("Group " + g.name + " is not a consumer group.")
		return
	case g.state != Empty && c.cfg.Migration != BothWays && c.cfg.Migration != ToConsumer:
		refuse("Cannot upgrade classic group " + g.name + " to consumer group because online upgrade is disabled.")
		return
	case g.state != Empty && g.protocolType != protocolConsumer:
		refuse("Cannot upgrade classic group " + g.name +
			" to consumer group because the group does not use the consumer embedded protocol.")
		return
	case w.SizeMax > 0 && len(g.members) > w.SizeMax:
		refuse("Cannot upgrade classic group " + g.name +
			" to consumer group because the group size exceeds the consumer group maximum size.")
		return
	}
	var old []core.Record
	if g.generation > 0 || len(g.members) > 0 {
		old = []core.Record{{Stamp: c.now.Wall, Key: groupKey(g.name)}}
	}
	ch := consumer.New(g.name, consumer.Consumer).Begin(w)
	if len(g.members) > 0 {
		members, assignments := g.forConsumers()
		if f := ch.Adopt(g.generation, members, assignments); f != nil {
			refuse(f.Text)
			return
		}
	}
	r := ch.Heartbeat(q, e.who())
	if r.ErrorCode != errcode.None {
		c.finish(g, nil, e.id, r, nil)
		return
	}
	if g.state == CompletingRebalance { // the new group does not know the assignment that may be on its way: nobody gets it
		c.maybePrepare(g, "a member using the consumer protocol joined")
	}
	c.finish(g, append(old, ch.Records...), e.id, r, func(code int16) {
		if code == errcode.None {
			g.leaveClassic(c)
			c.resolve(g, e)
		}
	})
}

// forConsumers returns the members of a classic group as a consumer group has them, and their assignments. The
// protocol that the group uses comes first.
func (g *group) forConsumers() (members []*consumer.Member, assignments [][]byte) {
	for _, m := range g.members {
		o := &consumer.Member{ID: m.id, Client: m.client, Host: m.host, RebalanceMs: m.rebalanceMs,
			Classic: &consumer.Classic{SessionMs: m.sessionMs}}
		if m.instance != nil {
			o.Instance = *m.instance
		}
		for i := range m.protocols {
			p := consumer.Protocol{Name: m.protocols[i].Name, Metadata: m.protocols[i].Metadata}
			if p.Name == g.protocol {
				o.Classic.Protocols = slices.Insert(o.Classic.Protocols, 0, p)
			} else {
				o.Classic.Protocols = append(o.Classic.Protocols, p)
			}
		}
		members, assignments = append(members, o), append(assignments, m.owns(g.protocol))
	}
	return members, assignments
}

// owns returns what a member was given last. Where a rebalance began before it was told, that is what it said
// it owns when it joined: cooperative members go on with it.
func (m *member) owns(protocol string) []byte {
	if len(m.assignment) > 0 {
		return m.assignment
	}
	for _, p := range m.protocols {
		var said kmsg.ConsumerMemberMetadata
		if p.Name != protocol || said.ReadFrom(p.Metadata) != nil || len(said.OwnedPartitions) == 0 {
			continue
		}
		has := kmsg.NewConsumerMemberAssignment()
		for _, t := range said.OwnedPartitions {
			has.Topics = append(has.Topics, kmsg.ConsumerMemberAssignmentTopic(t))
		}
		return has.AppendTo(nil)
	}
	return nil
}

// leaveClassic forgets what a classic group knew. Who waits for it joins anew.
func (g *group) leaveClassic(c *Coordinator) {
	for _, m := range g.members {
		m.answerJoin(c, errcode.RebalanceInProgress)
		m.answerSync(c, errcode.RebalanceInProgress)
	}
	g.members, g.leader, g.protocol, g.protocolType, g.generation = nil, "", "", "", 0
	clear(g.static)
	clear(g.pending)
	g.joinDeadline, g.syncDeadline, g.initial = 0, 0, false
	// If the group becomes a classic one again, its generations can repeat.
	g.assigned, g.stored, g.loaded, g.departuresDue = 0, nil, false, 0
	g.state = Empty
}

// removed goes on after members were taken out of a group: if all who are left use the classic protocol, it becomes
// a classic group.
func (c *Coordinator) removed(g *group, ch *consumer.Change, id uint64, r kmsg.Response) {
	if g.consumers() != nil && c.becomesClassic(ch.Group()) {
		c.toClassic(g, ch, id, r, func(code int16) {
			if code == errcode.None {
				c.maybePrepare(g, "the last member using the consumer protocol left")
			}
		})
		return
	}
	c.finish(g, ch.Records, id, r, nil)
}

// becomesClassic reports whether a consumer group with these members is a classic group from now on.
func (c *Coordinator) becomesClassic(g *consumer.Group) bool {
	return g.OnlyClassic() && (c.cfg.Migration == BothWays || c.cfg.Migration == ToClassic)
}

// toClassic makes a consumer group a classic one, with the members that are left.
func (c *Coordinator) toClassic(g *group, ch *consumer.Change, id uint64, r kmsg.Response, then func(code int16)) {
	next := &group{name: g.name, protocolType: protocolConsumer, static: map[string]string{}}
	next.generation, _ = g.modern.Epoch() // which the members know
	given := map[string][]byte{}
	for _, m := range ch.Group().Members() {
		o := &member{id: m.ID, client: m.Client, host: m.Host, rebalanceMs: m.RebalanceMs, sessionMs: m.Classic.SessionMs,
			synced: true, assignment: ch.Assignment(m)}
		if m.Instance != "" {
			o.instance = kmsg.StringPtr(m.Instance)
			next.static[m.Instance] = m.ID
		}
		for _, p := range m.Classic.Protocols {
			o.protocols = append(o.protocols, kmsg.JoinGroupRequestProtocol{Name: p.Name, Metadata: p.Metadata})
		}
		next.members, given[o.id] = append(next.members, o), o.assignment
	}
	var record []core.Record
	if len(next.members) > 0 {
		next.leader, next.protocol = next.members[0].id, next.elect()
		// The rebalance that follows is nowhere but in memory. A leader that
		// takes over before its end reads this record, and must not find its
		// members in their generation, or nobody would read what the others
		// left: so the record is ahead of any generation that members get
		// until then, and they join again.
		live := next.generation
		next.generation += 100
		record = []core.Record{c.groupRecord(next, given)}
		next.generation = live
	}
	ch.Erase()
	c.finish(g, append(ch.Records, record...), id, r, func(code int16) {
		if code == errcode.None && len(next.members) > 0 {
			g.protocolType, g.protocol, g.generation, g.leader = next.protocolType, next.protocol, next.generation, next.leader
			g.members, g.static = next.members, next.static
			g.set(c, Stable)
			for _, m := range g.members {
				c.heard(g, m)
			}
		}
		then(code)
	})
}

// joinConsumers takes in a member with the classic protocol that joins a consumer group.
func (c *Coordinator) joinConsumers(g *group, e *Request, q *kmsg.JoinGroupRequest) {
	ch := g.modern.Begin(c.world(g.name))
	if q.InstanceID != nil && q.MemberID == "" {
		if old := g.modern.Static(*q.InstanceID); old != nil && old.Classic == nil {
			ch.Remove(old.ID) // it takes its place
			if n := ch.Group(); n.Size() > 0 && !c.becomesClassic(n) {
				ch.Undo()
			}
		}
	}
	n := ch.Group()
	if q.MemberID != "" && n.Size() == 0 {
		r := q.ResponseKind().(*kmsg.JoinGroupResponse)
		r.ErrorCode, r.Generation, r.MemberID = errcode.UnknownMemberID, -1, q.MemberID
		c.reply(e.id, r)
		return
	}
	if q.MemberID == "" && (n.Size() == 0 || c.becomesClassic(n)) {
		c.toClassic(g, ch, 0, nil, func(code int16) {
			if code == errcode.None {
				c.join(e, q)
				return
			}
			r := q.ResponseKind().(*kmsg.JoinGroupResponse)
			r.ErrorCode, r.Generation = code, -1
			c.reply(e.id, r)
		})
		return
	}
	r := ch.Join(q, e.who())
	c.finish(g, ch.Records, e.id, r, nil)
}
