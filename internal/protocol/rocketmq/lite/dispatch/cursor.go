package dispatch

import (
	"slices"

	"trine/internal/core"
)

// cursor is where a group is in a lite topic: everything below next is acknowledged, except for unacked.
type cursor struct {
	topic   *topic
	group   string
	next    int64
	unacked []delivery // by position
	round   int64      // of the last Take
	attempt string
}

type delivery struct {
	position  int64
	until     core.Stamp // it is invisible
	count     int32
	uncounted bool // the next one takes its place in count
}

// attempt is a Take that its client may repeat.
type attempt struct{ group, id string }

func (t *topic) find(group string) *cursor {
	if i := slices.IndexFunc(t.cursors, func(c *cursor) bool { return c.group == group }); i >= 0 {
		return t.cursors[i]
	}
	return nil
}

// cursor returns a group's. A new one is at the beginning.
func (m *Machine) cursor(t *topic, group string) *cursor {
	c := t.find(group)
	if c == nil {
		c = &cursor{topic: t, group: group}
		t.cursors = append(t.cursors, c)
		m.cursors++
	}
	return c
}

// low returns the first position that a group has not acknowledged.
func (t *topic) low(group string) int64 {
	switch c := t.find(group); {
	case c == nil:
		return 0
	case len(c.unacked) > 0:
		return c.unacked[0].position
	default:
		return c.next
	}
}

// blocked returns until when a consumer has messages of the lite topic.
func (c *cursor) blocked() (until core.Stamp) {
	for _, d := range c.unacked {
		until = max(until, d.until)
	}
	return until
}

// moveBack converts the deadlines of a cursor from a clock that was ahead by the given milliseconds.
func (m *Machine) moveBack(c *cursor, by core.Stamp) {
	for i := range c.unacked {
		c.unacked[i].until = max(c.unacked[i].until-by, 0)
	}
	if by > 0 && len(c.unacked) > 0 && !m.full() { // otherwise the next leader converts them again
		m.saveCursor(c)
	}
}

// available reports whether a group can take messages of a lite topic now.
func (m *Machine) available(t *topic, group string) bool {
	c := t.find(group)
	return c == nil || c.blocked() <= m.now.Wall && t.low(group) < t.end
}

// deliver adds a cursor's next messages to an answer, unacknowledged ones first.
func (m *Machine) deliver(c *cursor, q *Request, a *Answer, repeated bool) {
	add := func(d delivery, e entry) delivery {
		if !d.uncounted {
			d.count++
		}
		d.until, d.uncounted = m.now.Wall+max(q.Invisible, 1), false
		a.Messages = append(a.Messages, Message{c.topic.name, d.position, Place{m.queues[e.queue].name, e.offset}, d.count})
		return d
	}
	earlier := c.unacked
	c.unacked = nil
	for _, d := range earlier {
		at, e := m.next(c.topic, d.position)
		if at != d.position {
			continue
		}
		if d.until, d.uncounted = 0, d.uncounted || repeated && d.until != 0; len(a.Messages) < q.Max {
			d = add(d, e)
		}
		c.unacked = append(c.unacked, d)
	}
	if !repeated {
		from := c.next
		c.next = c.topic.end
		for at, e := range m.from(c.topic, from) {
			if len(a.Messages) >= q.Max {
				c.next = at
				break
			}
			c.unacked = append(c.unacked, add(delivery{position: at}, e))
		}
	}
	c.round = a.Round
	m.setAttempt(c, q.Attempt)
	m.changed(c)
}

func (m *Machine) setAttempt(c *cursor, id string) {
	if old := (attempt{c.group, c.attempt}); old.id != "" {
		if m.attempts[old] = without(m.attempts[old], c); len(m.attempts[old]) == 0 {
			delete(m.attempts, old)
		}
	}
	if c.attempt = id; id != "" {
		m.attempts[attempt{c.group, id}] = append(m.attempts[attempt{c.group, id}], c)
	}
}

func without[T comparable](all []T, one T) []T {
	return slices.DeleteFunc(all, func(x T) bool { return x == one })
}

// changed stores a cursor, and has its next messages offered.
func (m *Machine) changed(c *cursor) {
	if len(c.unacked) == 0 {
		c.unacked = nil
		m.setAttempt(c, "")
	}
	m.saveCursor(c)
	m.watch(c)
}

// watch announces a cursor's lite topic as soon as no consumer has messages of it.
func (m *Machine) watch(c *cursor) {
	if left := c.blocked() - m.now.Wall; left > 0 {
		m.after(c.key(), core.Time(left)*core.Millisecond, func() { m.watch(c) })
		return
	}
	m.cancel(c.key())
	m.announce(c.topic)
}

// settle serves what consumers say about deliveries. A repeated acknowledgement is no error.
func (m *Machine) settle(q *Request) *Answer {
	a := &Answer{}
	for _, msg := range q.Messages {
		c, i := m.unacked(q.Group, msg)
		if i < 0 && q.Op == Ack {
			continue
		}
		if i < 0 || c.round != q.Round {
			a.Code = Expired
			continue
		}
		until := m.now.Wall + q.Invisible
		switch d := &c.unacked[i]; q.Op {
		case Ack:
			c.unacked = slices.Delete(c.unacked, i, i+1)
		case Extend, Return:
			d.until, d.uncounted = until, d.uncounted || q.Op == Return
		case Suspend:
			for k := range c.unacked {
				c.unacked[k].until, c.unacked[k].uncounted = until, true
			}
		}
		if q.Op == Suspend || q.Op == Return { // repeating the attempt must not cut the pause short
			m.setAttempt(c, "")
		}
		m.changed(c)
	}
	return a
}

// unacked finds a message among those of its cursor; -1 if it is not there.
func (m *Machine) unacked(group string, msg Message) (*cursor, int) {
	if t := m.topics[msg.Topic]; t != nil {
		if c := t.find(group); c != nil {
			return c, slices.IndexFunc(c.unacked, func(d delivery) bool { return d.position == msg.Position })
		}
	}
	return nil, -1
}

// seek moves a group within a lite topic, if that has messages.
func (m *Machine) seek(name, group string, start Start, at int64) {
	t := m.topics[name]
	if t == nil || start == Last {
		return
	}
	to := t.end
	switch start {
	case Position:
		to = at
	case Back:
		to = t.low(group) - at
	case Time:
		for position, e := range m.from(t, t.first) {
			if int64(e.stamp) >= at {
				to = position
				break
			}
		}
	}
	c := m.cursor(t, group)
	c.next, c.unacked = min(max(to, 0), t.end), nil
	m.changed(c)
}

func (m *Machine) dropCursor(c *cursor) {
	m.setAttempt(c, "")
	m.cancel(c.key())
	m.dirty[c.key()] = nil
	c.topic.cursors = without(c.topic.cursors, c)
	m.cursors--
}

// forget drops all cursors of a group.
func (m *Machine) forget(group string) *Answer {
	for _, t := range m.sweep {
		if m.full() {
			return &Answer{Code: Again}
		}
		if c := t.find(group); c != nil {
			m.dropCursor(c)
			m.announce(t)
		}
	}
	return &Answer{}
}
