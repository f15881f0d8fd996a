package dispatch

import (
	"slices"
	"strconv"
)

// announce offers a lite topic to its subscribers, beginning with another one each time.
func (m *Machine) announce(t *topic) {
	readers := m.readers[t.name]
	for i := range readers {
		m.offer(readers[(int64(i)+t.end)%int64(len(readers))], t)
	}
	for _, s := range m.wildcards {
		m.offer(s, t)
	}
}

func (m *Machine) offer(s *subscriber, t *topic) {
	if !s.queued[t.name] && m.available(t, s.Group) {
		s.queued[t.name] = true
		s.ready = append(s.ready, t.name)
		m.wake(s)
	}
}

// take delivers messages, or lets the request wait and returns nil.
func (m *Machine) take(id uint64, q *Request) *Answer {
	who := q.Client
	if q.Wildcard {
		who.ID = ""
	}
	s := m.heardFrom(who)
	m.round = max(m.round+1, int64(m.now.Wall)*1000)
	a := &Answer{Round: m.round, Evicted: s.news()}
	for _, c := range slices.Clone(m.attempts[attempt{q.Group, q.Attempt}]) {
		if q.Repeat && (q.Wildcard || s.names[c.topic.name]) && c.blocked() > m.now.Wall {
			m.deliver(c, q, a, true)
		}
	}
	for len(s.ready) > 0 && len(a.Messages) < q.Max && !m.full() {
		name := s.ready[0]
		s.ready = s.ready[1:]
		delete(s.queued, name)
		switch t := m.topics[name]; {
		case t == nil || !q.Wildcard && !s.names[name]:
		case m.available(t, q.Group):
			m.deliver(m.cursor(t, q.Group), q, a, false)
		case m.cursor(t, q.Group).blocked() > m.now.Wall: // its timer is gone if the clock was set back
			m.watch(m.cursor(t, q.Group))
		}
	}
	if len(a.Messages) > 0 {
		s.took = m.now.Wall
	}
	if len(a.Messages)+len(a.Evicted)+len(s.ready) > 0 || q.Wait <= 0 {
		return a
	}
	s.waiting = append(s.waiting, id)
	m.after(waitKey(id), q.Wait, func() { m.release(s, id) })
	return nil
}

func waitKey(id uint64) string { return "wait " + strconv.FormatUint(id, 10) }

// wake has one waiting request of a subscriber ask again. It gets no messages by itself: its client or its node may
// be gone, and the lite topic would be blocked for as long as they are invisible.
func (m *Machine) wake(s *subscriber) {
	if len(s.waiting) > 0 {
		m.release(s, s.waiting[0])
	}
}

func (m *Machine) release(s *subscriber, id uint64) {
	if s.waiting[0] == id { // nearly always
		s.waiting = s.waiting[1:]
	} else {
		s.waiting = without(s.waiting, id)
	}
	m.cancel(waitKey(id))
	m.out.Reply(id, &Answer{})
}
