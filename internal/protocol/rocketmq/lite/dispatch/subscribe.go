package dispatch

import (
	"maps"
	"slices"

	"trine/internal/core"
)

// subscriber is a client, or all clients of a group that reads every lite topic.
type subscriber struct {
	Client
	names   map[string]bool // its subscriptions; false if it was evicted and may not know that yet
	evicted []string        // it is to be told of these
	ready   []string        // lite topics that may have messages for it, oldest first
	queued  map[string]bool // the same
	waiting []uint64        // its requests for messages
	heard   core.Stamp
	took    core.Stamp
}

const (
	// SubscriptionsMax bounds the subscriptions of all clients of a parent topic.
	SubscriptionsMax = 1_000_000
	// silenceMax is how long subscriptions outlive their client's last request. Clients repeat them every 30 s.
	silenceMax = 180 * core.Second
)

// heardFrom returns a subscriber, which is created if need be, and keeps it from expiring.
func (m *Machine) heardFrom(c Client) *subscriber {
	s := m.subscribers[c]
	if s == nil {
		s = &subscriber{Client: c, names: map[string]bool{}, queued: map[string]bool{}}
		m.subscribers[c] = s
		if c.ID == "" {
			m.wildcards = append(m.wildcards, s)
			for _, t := range m.sweep {
				m.offer(s, t)
			}
		}
	}
	s.heard = m.now.Wall
	m.after(s.key(""), silenceMax, func() { m.dropSubscriber(s) })
	return s
}

func (m *Machine) dropSubscriber(s *subscriber) {
	if m.full() {
		m.after(s.key(""), tickEvery, func() { m.dropSubscriber(s) })
		return
	}
	for name := range s.names {
		m.remove(s, name)
	}
	m.wildcards = without(m.wildcards, s)
	delete(m.subscribers, s.Client)
}

// subscribe changes a client's subscriptions, all or none.
func (m *Machine) subscribe(q *Request) *Answer {
	if m.behind(q.Ends) {
		return &Answer{Code: Again}
	}
	s := m.heardFrom(q.Client)
	if m.overQuota(s, q) {
		return &Answer{Code: OverQuota}
	}
	if q.Op == Replace {
		m.replace(s, q)
		return &Answer{Evicted: s.news()}
	}
	for _, name := range q.Names {
		if q.Op == Unsubscribe {
			if s.names[name] && q.ResetOnUnsubscribe {
				m.seek(name, q.Group, Position, 0)
			}
			m.remove(s, name)
			continue
		}
		for _, rival := range m.rivals(s, name, q) {
			m.evict(rival, name)
			if q.ResetOnEviction {
				m.seek(name, q.Group, Position, 0)
			}
		}
		if !s.names[name] || q.Start != Back { // a repeated request does not go back twice
			m.seek(name, q.Group, q.Start, q.At)
		}
		m.set(s, name, true)
	}
	return &Answer{}
}

func (m *Machine) overQuota(s *subscriber, q *Request) bool {
	if q.Op == Unsubscribe {
		return false
	}
	added, total := 0, len(q.Names)
	for _, name := range q.Names {
		if !s.names[name] {
			added++
		}
	}
	if q.Op == Subscribe {
		if total = added + len(s.names); total > q.Quota {
			total = added + len(s.active())
		}
	}
	return added > 0 && (total > q.Quota || m.subscriptions+added > SubscriptionsMax)
}

// active returns the lite topics that a subscriber reads, in order.
func (s *subscriber) active() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.names)), func(name string) bool { return !s.names[name] })
}

// replace takes a client's whole list. It evicts nobody: a client that missed its own eviction is told again.
func (m *Machine) replace(s *subscriber, q *Request) {
	s.evicted = nil
	listed := make(map[string]bool, len(q.Names))
	for _, name := range q.Names {
		listed[name] = true
		if active, known := s.names[name]; !active && (known || len(m.rivals(s, name, q)) > 0) {
			m.evict(s, name)
		} else {
			m.set(s, name, true)
		}
	}
	for name := range s.names {
		if !listed[name] {
			m.remove(s, name)
		}
	}
}

// rivals returns the subscribers that cannot read a lite topic beside s.
func (m *Machine) rivals(s *subscriber, name string, q *Request) (all []*subscriber) {
	for _, other := range m.readers[name] {
		if q.Exclusive && other != s && other.Group == s.Group {
			all = append(all, other)
		}
	}
	return all
}

func (m *Machine) evict(s *subscriber, name string) {
	m.set(s, name, false)
	s.evicted = append(s.evicted, name)
	m.wake(s)
}

// newsMax is how many evictions one answer tells of.
const newsMax = 32

// news returns evictions that a subscriber has not been told of, and that still hold.
func (s *subscriber) news() (names []string) {
	for ; len(s.evicted) > 0 && len(names) < newsMax; s.evicted = s.evicted[1:] {
		if active, known := s.names[s.evicted[0]]; known && !active {
			names = append(names, s.evicted[0])
		}
	}
	return names
}

// set stores a subscription, or that its client was evicted.
func (m *Machine) set(s *subscriber, name string, active bool) {
	if was, known := s.names[name]; !known || was != active {
		m.remove(s, name)
		m.enter(s, name, active)
		m.saveSubscription(s, name)
	}
}

func (m *Machine) enter(s *subscriber, name string, active bool) {
	m.subscriptions++
	if s.names[name] = active; active {
		m.readers[name] = append(m.readers[name], s)
		if t := m.topics[name]; t != nil {
			m.offer(s, t)
		}
	}
}

func (m *Machine) remove(s *subscriber, name string) {
	if _, known := s.names[name]; !known {
		return
	}
	m.subscriptions--
	delete(s.names, name)
	m.dirty[s.key(name)] = nil
	if m.readers[name] = without(m.readers[name], s); len(m.readers[name]) == 0 {
		delete(m.readers, name)
	}
}
