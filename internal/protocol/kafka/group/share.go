package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group/assign"
	"trine/internal/protocol/kafka/group/consumer"
)

// A share group reads a partition once its state has been made: where it begins, and what it has settled. Others keep
// that (package sharegroup/store). The group's records say which partitions have one; only these are assigned.

// States has the states of a share group's partitions made, set or deleted. It is a machine's question to its host,
// answered by Kafka's codes, in the order of the parts.
type States struct {
	Group  string
	Epoch  int32 // the group's
	Parts  []StatePart
	Delete bool
	Reads  assign.Set // the partitions that the group already reads
}

// StatePart is one partition of it.
type StatePart struct {
	Topic     [16]byte
	Partition int32
	Start     core.Offset // where the group begins to read; -1: as its settings say, unless it has begun
}

// shares returns a share group, or nil.
func (g *group) shares() *consumer.Group {
	if g == nil || g.modern == nil || g.modern.Kind() != consumer.Share {
		return nil
	}
	return g.modern
}

// shareWorld is what a share group must know besides its records.
func (c *Coordinator) shareWorld(group string) *consumer.World {
	w := &consumer.World{Now: c.now, Topics: c.cfg.Topics, Settings: c.cfg.Shares.Settings}
	if c.cfg.Told != nil {
		told := c.cfg.Told(group)
		number(told["share.session.timeout.ms"], &w.SessionMs)
		number(told["share.heartbeat.interval.ms"], &w.HeartbeatMs)
	}
	return w
}

// beatShare takes in a heartbeat of a share group's member.
func (c *Coordinator) beatShare(e *Request, q *kmsg.ShareGroupHeartbeatRequest) {
	g, w := c.get(q.GroupID), c.shareWorld(q.GroupID)
	switch {
	case consumer.CheckShare(q) != nil || g == nil && q.MemberEpoch != 0:
		c.reply(e.id, consumer.New(q.GroupID, consumer.Share).Begin(w).ShareHeartbeat(q, e.who()))
		return
	case g == nil:
		g = c.make(q.GroupID)
		g.modern = consumer.New(g.name, consumer.Share)
	case g.shares() == nil:
		r := q.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
		r.ErrorCode, r.ErrorMessage = errcode.GroupIDNotFound, kmsg.StringPtr("Group "+g.name+" is not a share group.")
		c.reply(e.id, r)
		return
	}
	ch := g.modern.Begin(w)
	r := ch.ShareHeartbeat(q, e.who())
	c.finish(g, ch.Records, e.id, r, func(int16) {
		c.dropNobodys(g)
		c.readMore(g)
	})
}

// readMore has the states made of partitions that members subscribe to and the group does not read yet.
func (c *Coordinator) readMore(g *group) {
	s := g.shares()
	if s == nil || g.asking {
		return
	}
	missing := s.Unread(c.shareWorld(g.name))
	if len(missing) == 0 {
		c.restoreStates(g)
		return
	}
	g.asking = true
	c.states(g, missing, false, func(done assign.Set, _ int16) {
		if g.asking = false; g.shares() != nil && len(done) > 0 {
			ch := g.modern.Begin(c.shareWorld(g.name))
			ch.Read(g.modern.Reads().Or(done))
			c.finish(g, ch.Records, 0, nil, nil)
		}
	})
}

// restoreStates creates the states that an incomplete deletion has removed, because no member could fetch from their
// partitions. Existing states do not change.
func (c *Coordinator) restoreStates(g *group) {
	if !g.statesLost || g.vacant() {
		return
	}
	g.asking, g.statesLost = true, false
	existing := g.modern.Reads().Filter(func(topic [16]byte, _ int32) bool {
		_, exists := c.cfg.Topics.Name(topic)
		return exists
	})
	c.states(g, existing, false, func(_ assign.Set, code int16) {
		g.asking, g.statesLost = false, g.statesLost || code != errcode.None
	})
}

// states has states made or deleted; then gets the partitions for which that was done, and the first error.
func (c *Coordinator) states(g *group, parts assign.Set, remove bool, then func(done assign.Set, code int16)) {
	epoch, _ := g.modern.Epoch()
	q := States{Group: g.name, Epoch: epoch, Delete: remove, Reads: g.modern.Reads()}
	for _, t := range parts {
		for _, p := range t.Partitions {
			q.Parts = append(q.Parts, StatePart{t.Topic, p, -1})
		}
	}
	c.askStates(g, q, func(codes []int16) {
		var done []assign.TopicPartitions
		code := errcode.None
		for i, p := range q.Parts {
			if codes[i] == errcode.None {
				done = append(done, assign.TopicPartitions{Topic: p.Topic, Partitions: []int32{p.Partition}})
			} else if code == errcode.None {
				code = codes[i]
			}
		}
		if remove && code != errcode.None { // only the response may have been lost
			g.statesLost = true
		}
		then(assign.SetOf(done), code)
	})
}

// askStates asks who keeps the states. The group stays meanwhile.
func (c *Coordinator) askStates(g *group, q States, then func(codes []int16)) {
	if len(q.Parts) == 0 {
		then(nil)
		return
	}
	g.writes++
	c.out.Ask(statemachine.Ask{Key: g.name, What: q, Then: func(now core.Now, answer any, out *statemachine.Effects) {
		codes, ok := answer.([]int16)
		if !ok || len(codes) != len(q.Parts) {
			codes = make([]int16, len(q.Parts))
			for i := range codes {
				codes[i] = errcode.CoordinatorNotAvailable
			}
		}
		c.endWrite(g, now, out, func() { then(codes) })
	}})
}

// describeShares tells operators of share groups.
func (c *Coordinator) describeShares(id uint64, q *kmsg.ShareGroupDescribeRequest) {
	r := q.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
	for _, name := range q.GroupIDs {
		if s := c.get(name).shares(); s != nil {
			r.Groups = append(r.Groups, s.DescribeShare(c.cfg.Topics))
			continue
		}
		d := kmsg.NewShareGroupDescribeResponseGroup()
		d.GroupID, d.ErrorCode, d.ErrorMessage = name, errcode.GroupIDNotFound, c.noShares(name)
		r.Groups = append(r.Groups, d)
	}
	c.reply(id, r)
}

func (c *Coordinator) noShares(name string) *string {
	if c.get(name) != nil {
		return kmsg.StringPtr("Group " + name + " is not a share group.")
	}
	return kmsg.StringPtr("Group " + name + " not found.")
}

// readBy answers which partitions a share group reads.
func (c *Coordinator) readBy(id uint64, q ReadBy) {
	var s assign.Set
	if g := c.get(string(q)).shares(); g != nil {
		s = g.Reads()
	}
	c.out.Reply(id, s)
}

// ReadBy asks which partitions a share group reads: a machine.Event's What. The answer is an assign.Set.
type ReadBy string

// alterShares sets where a group without members begins to read.
func (c *Coordinator) alterShares(id uint64, q *kmsg.AlterShareGroupOffsetsRequest) {
	r := q.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
	g := c.get(q.GroupID)
	if code, text := c.unusedShares(g, q.GroupID); code != errcode.None {
		r.ErrorCode, r.ErrorMessage = code, &text
		c.reply(id, r)
		return
	}
	if g == nil {
		g = c.make(q.GroupID)
		g.modern = consumer.New(g.name, consumer.Share)
	}
	if g.writes > 0 { // an operation in progress may delete the group
		g.idle = append(g.idle, func() { c.alterShares(id, q) })
		return
	}
	epoch, _ := g.modern.Epoch()
	ask := States{Group: g.name, Epoch: epoch}
	var places []*kmsg.AlterShareGroupOffsetsResponseTopicPartition
	r.Topics = make([]kmsg.AlterShareGroupOffsetsResponseTopic, len(q.Topics))
	for i, t := range q.Topics {
		o := &r.Topics[i]
		*o = kmsg.NewAlterShareGroupOffsetsResponseTopic()
		topic, exists := c.cfg.Topics.Topic(t.Topic)
		o.Topic, o.TopicID = t.Topic, topic.ID
		o.Partitions = make([]kmsg.AlterShareGroupOffsetsResponseTopicPartition, len(t.Partitions))
		for j, p := range t.Partitions {
			x := &o.Partitions[j]
			*x = kmsg.NewAlterShareGroupOffsetsResponseTopicPartition()
			if x.Partition = p.Partition; !exists || p.Partition < 0 || p.Partition >= topic.Partitions {
				x.ErrorCode, x.ErrorMessage = errcode.UnknownTopicOrPartition, kmsg.StringPtr(unknownTopicText)
				continue
			}
			ask.Parts = append(ask.Parts, StatePart{topic.ID, p.Partition, core.Offset(p.StartOffset)})
			places = append(places, x)
		}
	}
	c.askStates(g, ask, func(codes []int16) {
		var done []assign.TopicPartitions
		for i, code := range codes {
			if places[i].ErrorCode = code; code == errcode.None {
				done = append(done, assign.TopicPartitions{Topic: ask.Parts[i].Topic, Partitions: []int32{ask.Parts[i].Partition}})
			}
		}
		ch := g.modern.Begin(c.shareWorld(g.name))
		ch.Read(g.modern.Reads().Or(assign.SetOf(done)))
		c.finish(g, ch.Records, id, r, func(int16) { c.dropNobodys(g) })
	})
}

// dropNobodys forgets that a group without records was to be a share group.
func (c *Coordinator) dropNobodys(g *group) {
	if g.modern != nil && !g.modern.Exists() && g.writes == 0 {
		g.modern = nil
	}
}

const unknownTopicText = "This server does not host this topic-partition."

// unusedShares refuses groups whose offsets cannot be changed.
func (c *Coordinator) unusedShares(g *group, name string) (int16, string) {
	switch {
	case name == "":
		return errcode.InvalidGroupID, "The group id is invalid."
	case g != nil && g.shares() == nil:
		return errcode.GroupIDNotFound, "Group " + name + " is not a share group."
	case g != nil && !g.vacant():
		return errcode.NonEmptyGroup, "The group is not empty."
	}
	return errcode.None, ""
}

// forgetShares has a group read topics no more.
func (c *Coordinator) forgetShares(id uint64, q *kmsg.DeleteShareGroupOffsetsRequest) {
	r := q.ResponseKind().(*kmsg.DeleteShareGroupOffsetsResponse)
	g := c.get(q.GroupID)
	code, text := c.unusedShares(g, q.GroupID)
	if code == errcode.None && g == nil {
		code, text = errcode.GroupIDNotFound, "Group "+q.GroupID+" not found."
	}
	if code != errcode.None {
		r.ErrorCode, r.ErrorMessage = code, &text
		c.reply(id, r)
		return
	}
	if g.writes > 0 { // an operation in progress may delete the group
		g.idle = append(g.idle, func() { c.forgetShares(id, q) })
		return
	}
	var gone assign.Set
	reads := g.modern.Reads()
	r.Topics = make([]kmsg.DeleteShareGroupOffsetsResponseTopic, len(q.Topics))
	for i, t := range q.Topics {
		o := &r.Topics[i]
		*o = kmsg.NewDeleteShareGroupOffsetsResponseTopic()
		topic, exists := c.cfg.Topics.Topic(t.Topic)
		o.Topic, o.TopicID = t.Topic, topic.ID
		switch mine := reads.Filter(func(id [16]byte, _ int32) bool { return id == topic.ID }); {
		case !exists:
			o.ErrorCode, o.ErrorMessage = errcode.UnknownTopicOrPartition, kmsg.StringPtr(unknownTopicText)
		case len(mine) == 0:
			o.ErrorCode, o.ErrorMessage = errcode.UnknownTopicOrPartition, kmsg.StringPtr("There is no offset information to delete.")
		default:
			gone = gone.Or(mine)
		}
	}
	c.states(g, gone, true, func(done assign.Set, code int16) {
		for i := range r.Topics {
			if o := &r.Topics[i]; o.ErrorCode == errcode.None && len(gone.Of(o.TopicID)) > len(done.Of(o.TopicID)) {
				o.ErrorCode = code
			}
		}
		ch := g.modern.Begin(c.shareWorld(g.name))
		ch.Read(g.modern.Reads().Without(done))
		c.finish(g, ch.Records, id, r, nil)
	})
}

// removeShares deletes a share group, and the states of what it read before.
func (c *Coordinator) removeShares(g *group, then func(code int16)) {
	c.states(g, g.modern.Reads(), true, func(done assign.Set, code int16) {
		if code == errcode.None && !g.vacant() {
			code = errcode.NonEmptyGroup
		}
		if code != errcode.None { // the group remains, so its members need new states for those that were deleted
			ch := g.modern.Begin(c.shareWorld(g.name))
			ch.Read(g.modern.Reads().Without(done))
			c.finish(g, ch.Records, 0, nil, func(int16) { then(code) })
			return
		}
		c.forget(g, g.touched(), true, then)
	})
}
