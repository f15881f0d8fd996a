package group

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group/consumer"
)

// Resolve asks which topics patterns match: a machine's question to its host, answered by Resolved. Only those count
// that the client may see for whom the group asks.
type Resolve struct {
	Patterns []string
	Sees     func(topic string) bool // nil: everything
}

// Resolved is the topics that each pattern matches, of those that there were at a version.
type Resolved struct {
	Matches map[string][]string
	Version uint64
}

// applyModern takes in a record of a group whose partitions the server assigns.
func (c *Coordinator) applyModern(k consumer.Key, r *core.Record) {
	g := c.get(k.Group)
	if g == nil && r.Value != nil {
		g = c.make(k.Group)
		g.since = r.Stamp
	}
	if g == nil {
		return // it was gone before
	}
	if r.Value != nil && (g.modern == nil || g.modern.Kind() != k.Kind) {
		g.modern = consumer.New(k.Group, k.Kind)
	}
	if g.modern != nil && g.modern.Kind() == k.Kind {
		g.modern.Apply(k, r.Value)
		if g.since = max(g.since, r.Stamp); !g.modern.Exists() {
			g.modern = nil
		}
	}
}

// number reads a setting, if there is one.
func number(text string, to *int32) {
	if n, err := strconv.ParseInt(text, 10, 32); err == nil {
		*to = int32(n)
	}
}

// vacant reports whether the group has no members of any kind.
func (g *group) vacant() bool { return g.state == Empty && (g.modern == nil || g.modern.Size() == 0) }

// consumers returns the group's members if they are of a consumer group, or nil.
func (g *group) consumers() *consumer.Group {
	if g == nil || g.modern == nil || g.modern.Kind() != consumer.Consumer {
		return nil
	}
	return g.modern
}

// world is what a group must know besides its records.
func (c *Coordinator) world(group string) *consumer.World {
	if c.get(group).shares() != nil {
		return c.shareWorld(group)
	}
	w := &consumer.World{Now: c.now, Topics: c.cfg.Topics, Assignors: c.cfg.Assignors, Settings: c.cfg.Consumers}
	if c.cfg.Told != nil {
		told := c.cfg.Told(group)
		number(told["consumer.session.timeout.ms"], &w.SessionMs)
		number(told["consumer.heartbeat.interval.ms"], &w.HeartbeatMs)
	}
	return w
}

// finish writes records about a group and answers; then is called with the code of their outcome. Without records it
// answers at once.
func (c *Coordinator) finish(g *group, rs []core.Record, id uint64, r kmsg.Response, then func(code int16)) {
	end := func(code int16) {
		if then != nil {
			then(code)
		}
		g.reschedule(c)
		c.forgetIfUnused(g)
	}
	if len(rs) == 0 {
		if r != nil {
			c.reply(id, r)
		}
		end(errcode.None)
		return
	}
	w := statemachine.Write{Key: g.name, Records: rs}
	if r != nil && id != 0 {
		w.Replies = []statemachine.Reply{{ID: id, What: r}}
	}
	g.writes++
	w.Then = func(now core.Now, err error, out *statemachine.Effects) {
		c.endWrite(g, now, out, func() { end(Code(err)) })
	}
	c.out.Write(w)
}

// beat takes in a heartbeat of the consumer protocol.
func (c *Coordinator) beat(e *Request, q *kmsg.ConsumerGroupHeartbeatRequest) {
	g := c.get(q.Group)
	joins := q.MemberEpoch == 0 && consumer.Check(q, c.cfg.Assignors) == nil
	if g == nil {
		if !joins {
			c.reply(e.id, consumer.New(q.Group, consumer.Consumer).Begin(c.world(q.Group)).Heartbeat(q, e.who()))
			return
		}
		g = c.make(q.Group)
	}
	if g.consumers() == nil {
		c.beatElsewhere(g, e, q, joins)
		return
	}
	ch := g.modern.Begin(c.world(g.name))
	r := ch.Heartbeat(q, e.who())
	if q.MemberEpoch == -1 && r.ErrorCode == errcode.None {
		c.removed(g, ch, e.id, r)
		return
	}
	c.finish(g, ch.Records, e.id, r, func(int16) { c.resolve(g, e) })
}

// who is the client that sent a request.
func (q *Request) who() consumer.Client {
	return consumer.Client{ID: q.Client, Host: q.Host, Random: q.Random}
}

// resolve asks what the group's patterns match, if it is time.
func (c *Coordinator) resolve(g *group, e *Request) {
	if g.modern == nil {
		return
	}
	patterns := g.modern.Unresolved(c.world(g.name))
	if patterns == nil {
		return
	}
	c.out.Ask(statemachine.Ask{Key: g.name, What: Resolve{patterns, e.Sees}, Then: func(now core.Now, answer any, out *statemachine.Effects) {
		c.now, c.out = now, out
		if found, ok := answer.(Resolved); !ok || c.get(g.name) != g || g.modern == nil {
			if g.modern != nil {
				g.modern.Unasked()
			}
		} else {
			ch := g.modern.Begin(c.world(g.name))
			ch.Resolved(found.Matches, found.Version)
			c.finish(g, ch.Records, 0, nil, nil)
		}
		c.out = nil
	}})
}

// expireModern takes out members that did not do in time what they had to.
func (c *Coordinator) expireModern(g *group) {
	if g.modern == nil {
		return
	}
	late := g.modern.Expired(c.now.Mono)
	if len(late) == 0 {
		return
	}
	reason := ""
	ids := make([]string, len(late))
	for i, m := range late {
		ids[i] = m.ID
		reason += " member " + m.ID + " " + m.Why
	}
	epoch, _ := g.modern.Epoch()
	c.out.Note("reassigning partitions of consumer group", "group", g.name, "epoch", epoch, "reason", reason[1:])
	ch := g.modern.Begin(c.world(g.name))
	ch.Remove(ids...)
	c.removed(g, ch, 0, nil)
}

// describeConsumers tells operators of consumer groups.
func (c *Coordinator) describeConsumers(id uint64, q *kmsg.ConsumerGroupDescribeRequest) {
	r := q.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	for _, name := range q.Groups {
		if g := c.get(name).consumers(); g != nil {
			r.Groups = append(r.Groups, g.Describe(c.cfg.Topics, c.cfg.Assignors))
			continue
		}
		d := kmsg.NewConsumerGroupDescribeResponseGroup()
		d.Group, d.ErrorCode, d.ErrorMessage = name, errcode.GroupIDNotFound, kmsg.StringPtr("Group "+name+" not found.")
		if c.get(name) != nil {
			d.ErrorMessage = kmsg.StringPtr("Group " + name + " is not a consumer group.")
		}
		r.Groups = append(r.Groups, d)
	}
	c.reply(id, r)
}

// kinds are the names of groups' types, and the protocol types that go with them.
var kinds = map[consumer.Kind]string{consumer.Consumer: "consumer", consumer.Share: "share"}

// shown returns a group's type, protocol type and state, as operators see them.
func (g *group) shown() (kind, protocolType, state string) {
	if g.modern != nil {
		kind = kinds[g.modern.Kind()]
		return kind, kind, g.modern.State()
	}
	return "classic", g.protocolType, g.state.String()
}

// subscribes reports whether a member whose partitions the server assigns reads a topic.
func (g *group) subscribes(topic string) bool {
	return g.modern != nil && slices.ContainsFunc(g.modern.Members(), func(m *consumer.Member) bool {
		_, yes := slices.BinarySearch(g.modern.Names(m), topic)
		return yes
	})
}
