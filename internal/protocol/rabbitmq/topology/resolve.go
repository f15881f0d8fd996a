package topology

import (
	"sync"

	"trine/internal/protocol/rabbitmq/route"
)

// Resolved is where a message goes.
type Resolved struct {
	Queues  []*Queue
	Stores  []*Queue // of exchanges that keep messages themselves
	Delayed bool     // one of Stores gives it on later
	Missing bool     // an exchange delays it and has no store that is known here
	ByKey   bool     // the answer may be kept for messages with the same key and without topickey.Header
}

// Routed says whether anybody gets the message.
func (r *Resolved) Routed() bool { return len(r.Queues) > 0 || r.Delayed }

// resolver is the working memory of Resolve.
type resolver struct {
	scratch   route.Scratch
	found     []*Binding
	exchanges orderedSet[*Exchange] // in the order in which they are followed
	queues    orderedSet[*Queue]
	mqtt      mqttRouting
}

// resolvers are shared, because their size depends on the number of bindings.
var resolvers = sync.Pool{New: func() any { return new(resolver) }}

// Resolve follows the bindings from x on: each exchange at most once, each queue at
// most once; an exchange that has no match hands on to its alternate.
func (v *View) Resolve(vhost string, x *Exchange, m *route.Message) Resolved {
	v.mu.RLock()
	defer v.mu.RUnlock()
	r := Resolved{ByKey: len(m.More) == 0}
	h := v.vhosts[vhost]
	if h == nil {
		return r
	}
	s := resolvers.Get().(*resolver)
	s.exchanges.add(x)
	for i := 0; i < len(s.exchanges.items); i++ {
		x := s.exchanges.items[i]
		if x.Name == v.mqttExchange {
			m = s.mqtt.enter(x, m)
		}
		r.ByKey = r.ByKey && x.out.ByKey() && !x.Delays && x.parts == nil
		if !h.follow(x, m, s, &r) {
			if alt := v.alternate(h, x); alt != nil {
				s.exchanges.add(alt)
			}
		}
	}
	r.Queues = append(r.Queues, s.queues.items...)
	s.exchanges.reset()
	s.queues.reset()
	s.mqtt = mqttRouting{}
	resolvers.Put(s)
	return r
}

// alternate gives the exchange that takes what finds no binding, by x's arguments or the
// policy in force, or nil. Lock held.
func (v *View) alternate(h *vhost, x *Exchange) *Exchange {
	name, said := textOf(x.Arguments, "alternate-exchange")
	if !said {
		if p := strongest(v.policies.list, h.name, x.Name, exchanges); p != nil && p.Definition.Alternate != nil {
			name = *p.Definition.Alternate
		}
	}
	if name == "" {
		return nil
	}
	return h.exchanges[name]
}

// follow takes one exchange's bindings; false where none matched.
func (h *vhost) follow(x *Exchange, m *route.Message, s *resolver, r *Resolved) bool {
	if x.Name == "" {
		return h.byName(m, &s.queues)
	}
	if x.eventsOnly && !m.Event {
		return false
	}
	if x.Delays && route.Delay(m.Headers()) > 0 {
		h.store(x, Delays, r)
		return true
	}
	if x.Kind == route.RecentHistory && !forgettable(m) {
		h.store(x, History, r)
	}
	spread := x.parts != nil && x.spread(m, &s.queues)
	s.found = x.out.Match(m, &s.scratch, s.found[:0])
	if s.mqtt.exchange != nil {
		s.found = s.mqtt.refine(x, &s.scratch, s.found)
	}
	for _, b := range s.found {
		if b.exchange != nil {
			s.exchanges.add(b.exchange)
		} else {
			s.queues.add(b.queue)
		}
	}
	clear(s.found) // a pooled resolver must not keep deleted queues in memory
	return len(s.found) > 0 || spread
}

// byName is the default exchange: a message goes to the queue that its key names.
func (h *vhost) byName(m *route.Message, queues *orderedSet[*Queue]) bool {
	found := false
	add := func(key []byte) {
		q := h.queues[string(key)]
		if q != nil {
			queues.add(q)
		}
		found = found || q != nil
	}
	add(m.Key)
	for _, key := range m.More {
		add(key)
	}
	return found
}
