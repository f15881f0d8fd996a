package rocketmq

import (
	"fmt"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// detour sends a message elsewhere first, where its properties ask for it: to wait
// for its time, for its transaction's end, or to the dead letters.
func (c *Conn) detour(now core.Now, h *sendHeader, s send, q *topology.Queue, m *content) bool {
	g := s.group
	level, _ := wire.ParseInt(m.prop(wire.PropDelay))
	if level <= 0 && c.timed(now, s, q, m) {
		return true
	}
	// Clients before 4.6.1 give back what a transaction sent as they got it.
	if string(m.prop(wire.PropTranMsg)) == "true" && (h.reconsumed <= 0 || level <= 0) {
		if g.Settings.RejectTransactions {
			c.Fail(wire.NoPermission, "the broker["+g.Name+"] sending transaction message is forbidden")
			return true
		}
		s.tx = append([]byte{}, m.prop(wire.PropUniqueKey)...)
		m.sysFlag &^= wire.SysRollback
		m.props = wire.WithoutProps(make([]byte, 0, len(m.props)+64), m.props, wire.PropTransactionID)
		m.props = wire.AppendProp(m.props, wire.PropTransactionID, s.tx)
		c.aside(m, q)
		c.enterAt(s, topology.HalfTopic, 0, m)
		return true
	}
	if group, retry := strings.CutPrefix(q.Topic, topology.RetryPrefix); retry {
		limit := h.maxReconsumed
		if limit < 0 {
			limit = int64(c.f.groups.Of(group).RetryMax)
		}
		// An ordered consumer sends a message back only when it has given up.
		if h.reconsumed > limit || c.f.groups.Of(group).RetryQueues <= 0 || c.f.inOrder(group, now.Wall) {
			m.setDelay(-1)
			c.enterAt(s, topology.DlqPrefix+group, 0, m)
			return true
		}
	}
	if level > 0 { // which counts more than a time
		m.props = wire.WithoutProps(nil, m.props, wire.PropDelaySeconds, wire.PropDelayMs, wire.PropDeliverMs)
		c.aside(m, q)
		c.enterAt(s, topology.ScheduleTopic, g.Settings.Level(level), m)
		return true
	}
	return false
}

// setDelay gives a message another level of delay, which alone counts from then on.
func (m *content) setDelay(level int64) {
	p := wire.WithoutProps(make([]byte, 0, len(m.props)+16), m.props, wire.PropDelay, wire.PropDelaySeconds,
		wire.PropDelayMs, wire.PropDeliverMs)
	m.props = wire.AppendProp(p, wire.PropDelay, strconv.FormatInt(level, 10))
}

// aside notes in a message where it belongs.
func (c *Conn) aside(m *content, q *topology.Queue) {
	setAside(m, q.Topic, q.ID)
}

func setAside(m *content, topic string, id int) {
	p := wire.WithoutProps(make([]byte, 0, len(m.props)+len(topic)+40), m.props,
		wire.PropRealTopic, wire.PropRealQueue)
	p = wire.AppendProp(p, wire.PropRealTopic, topic)
	m.props = wire.AppendProp(p, wire.PropRealQueue, strconv.Itoa(id))
}

// enterAt enters a message in a queue of the group of s, which is made if need be.
func (c *Conn) enterAt(s send, topic string, id int, m *content) {
	if len(m.props) > wire.PropsBytesMax {
		c.refuse(s, &core.Error{Op: "send", Name: topic, Kind: core.TooLarge, Detail: "message properties exceed the size limit"})
		return
	}
	r := m.record(&c.slab)
	c.withQueue(s, topic, id, func(q *topology.Queue) {
		s.queue = q
		c.enter(s, r)
	})
}

// withQueue calls do with a queue of the group of s, which is made if need be. Where it cannot be
// made the send is refused.
func (c *Conn) withQueue(s send, topic string, id int, do func(q *topology.Queue)) {
	if q := c.f.queueAt(topic, s.group.Name, id); q != nil {
		do(q)
		return
	}
	c.slab.keep()
	c.f.view.Ensure(c.f.brokersOwn(topic, s.group.Name), func(err error) {
		c.Locked(func(now core.Now) {
			q := c.f.queueAt(topic, s.group.Name, id)
			if err == nil && q == nil {
				err = &core.Error{Op: "send", Name: topic, Kind: core.Unavailable,
					Detail: fmt.Sprintf("queue %d not found on broker %s", id, s.group.Name)}
			}
			if err != nil {
				c.refuse(s, err)
				return
			}
			do(q)
			c.EndTurn(now)
		})
	})
}

// brokersOwn is the change that makes a topic of the broker's own at a group. A consumer group's
// retry topic is made wherever it has messages from, as its heartbeat does.
func (f *Front) brokersOwn(topic, group string) *topology.Change {
	ws := []topology.Wish{f.systemWish(topic, group)}
	if strings.HasPrefix(topic, topology.RetryPrefix) {
		for _, w := range f.view.Retries() {
			if w.Group != group {
				ws = append(ws, w)
			}
		}
	}
	return &topology.Change{Topic: topic, Grow: true, Wishes: ws}
}

// systemWish says how many queues a topic of the broker's own has in a group.
func (f *Front) systemWish(topic, group string) topology.Wish {
	n := 1
	if topic == topology.ScheduleTopic {
		n = max(len(f.view.Group(group).Settings.Delays), delayQueues)
	}
	return topology.Wish{Group: group, Read: n, Write: n, Perm: wire.PermRead | wire.PermWrite}
}

// queueAt gives a queue, nil where it is not known or has no stream yet.
func (f *Front) queueAt(topic, group string, id int) *topology.Queue {
	t := f.view.Topic([]byte(topic))
	if t == nil {
		return nil
	}
	p := t.Part(group)
	if p == nil || id < 0 || id >= len(p.Queues) || p.Queues[id].Stream.Load() == nil {
		return nil
	}
	return p.Queues[id]
}

// sendBack takes code 36: a consumer gives a message back, to have it again later.
func (c *Conn) sendBack(now core.Now) {
	number, offset := wire.PhysicalParts(c.Cmd.Int("offset", -1))
	q := c.f.view.Queue(number)
	group := c.Cmd.Str("group")
	if q == nil || q.Stream.Load() == nil {
		c.FailAfterSync(wire.SystemError, "look message by offset failed, "+c.Cmd.Str("offset"))
		return
	}
	if err := topology.CheckName(topology.RetryPrefix + group); err != nil || group == "" {
		c.Fail(wire.InvalidParameter, "cannot derive a valid retry topic name from the group name")
		return
	}
	a, g := c.Ask(), c.f.view.Group(q.Group)
	level, limit := c.Cmd.Int("delayLevel", 0), c.Cmd.Int("maxReconsumeTimes", -1)
	origin := c.Cmd.Str("originMsgId")
	if limit < 0 {
		limit = int64(c.f.groups.Of(group).RetryMax)
	}
	c.f.fetch(q.Stream.Load(), core.Offset(offset), func(m *content, _ core.Stamp, err error) {
		c.Locked(func(now core.Now) {
			if err != nil {
				c.FailTo(a, wire.SystemError, "look message by offset failed: "+err.Error())
				return
			}
			reserved := c.own(m.takeReservation())
			s := send{Ask: a, group: g, count: 1, origin: core.OriginMoved, then: func(_ core.Now, _ core.Appended, err error) {
				c.release(reserved)
				if err == nil {
					c.f.figures.SentBack(group, q)
				}
				c.Outcome(a, err)
			}}
			c.back(s, group, q, m, backTo{level: level, limit: limit, origin: origin, offset: offset})
			c.EndTurn(now)
		})
	})
}

type backTo struct {
	level, limit int64
	origin       string
	offset       int64
}

// back enters a message that a group gave back: for its retry topic, by way of the
// delays, or for its dead letters.
func (c *Conn) back(s send, group string, q *topology.Queue, m *content, to backTo) {
	p := wire.WithoutProps(nil, m.props, wire.PropWait)
	if m.prop(wire.PropRetryTopic) == nil {
		p = wire.AppendProp(p, wire.PropRetryTopic, q.Topic)
	}
	p = wire.AppendProp(p, wire.PropWait, "false")
	if m.prop(wire.PropOriginID) == nil {
		if to.origin == "" {
			to.origin = string(wire.AppendMessageID(nil, &c.Local, wire.PhysicalOf(q.Number, to.offset)))
		}
		p = wire.AppendProp(p, wire.PropOriginID, to.origin)
	}
	m.props = p
	dead := int64(m.reconsumed) >= to.limit || to.level < 0 || c.f.groups.Of(group).RetryQueues <= 0
	if to.level == 0 {
		to.level = 3 + int64(m.reconsumed)
	}
	m.reconsumed++
	if dead {
		m.setDelay(0)
		c.enterAt(s, topology.DlqPrefix+group, 0, m)
		return
	}
	m.setDelay(to.level)
	retry := topology.RetryPrefix + group
	setAside(m, retry, 0)
	// Who waits for a topic that is not there is dropped: a group may never have sent a heartbeat.
	c.withQueue(s, retry, 0, func(*topology.Queue) {
		c.enterAt(s, topology.ScheduleTopic, s.group.Settings.Level(to.level), m)
	})
}
