package topology

import (
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/background"
)

// QueueInfo is one queue, as it was declared and as it is kept.
type QueueInfo struct {
	VHost, Name string
	Durable     bool
	Exclusive   bool
	AutoDelete  bool
	Arguments   map[string]any
	Declared    string         // the kind that it was declared as
	Kind        string         // classic, mirrored, quorum or stream: as it is kept now
	Policy      string         // the policy in force, or ""
	Operator    string         // the operator's, or ""
	Definition  map[string]any // what both say together
	Creator     string         // see Label.Creator
	Stream      *core.Stream
	Tally       *Tally
	Shared      bool // another protocol's
}

// ExchangeInfo is one exchange.
type ExchangeInfo struct {
	VHost, Name, Type             string
	Durable, AutoDelete, Internal bool
	Arguments                     map[string]any
	Policy                        string // the policy in force, or ""
	Predeclared                   bool
	Shared                        bool // it routes to the partitions of another protocol's topic
	Tally                         *Tally
}

// BindingInfo is one binding.
type BindingInfo struct {
	VHost, Source, Destination, Key string
	ToQueue                         bool
	Arguments                       map[string]any
	Table                           wire.Table // the arguments as they were given
}

// Queues returns the queues of a virtual host, or all queues if host is "". It may pause, so an event loop must not call it.
func (v *View) Queues(host string) []QueueInfo {
	var hosts []*vhost
	v.mu.RLock()
	v.each(host, func(h *vhost) { hosts = append(hosts, h) })
	v.mu.RUnlock()
	var all []QueueInfo
	for _, h := range hosts {
		queues := v.appendQueues(nil, h)
		slices.SortFunc(queues, compareNames)
		all = slices.Grow(all, len(queues))
		for _, q := range background.All(queues) {
			if !q.Reply {
				all = append(all, v.Describe(q))
			}
		}
	}
	return all
}

// Describe returns what Queues reports about one queue.
func (v *View) Describe(q *Queue) QueueInfo {
	e := v.Effective(q.VHost, q.Name, q.Label)
	v.mu.RLock()
	defer v.mu.RUnlock()
	return QueueInfo{VHost: q.VHost, Name: q.Name, Durable: q.Durable,
		Exclusive: q.Exclusive, AutoDelete: q.AutoDelete, Arguments: q.Arguments.Any(),
		Declared: q.Kind, Kind: e.kindOfStream(q.Label, q.Stream), Policy: e.user.named(),
		Operator: e.operator.named(), Definition: e.Definition(), Stream: q.Stream, Tally: q.Tally,
		Shared: q.Shared != nil, Creator: q.Creator}
}

func (e *Effective) kindOfStream(l Label, s *core.Stream) string {
	if l.Kind == Stream {
		return Stream
	}
	if s.Policy.Raft() && e.classicReplicas(l) > 0 {
		return Classic
	}
	switch s.Policy.Mode() {
	case "majority":
		return Quorum
	case "single":
		return Classic
	}
	return "mirrored"
}

// Exchanges gives the exchanges of a virtual host, or of all where it is "".
func (v *View) Exchanges(host string) []ExchangeInfo {
	v.mu.RLock()
	var all []ExchangeInfo
	v.each(host, func(h *vhost) {
		for _, name := range sortedKeys(h.exchanges) {
			x := h.exchanges[name]
			all = append(all, ExchangeInfo{VHost: h.name, Name: name, Type: x.Type, Durable: x.Durable,
				AutoDelete: x.AutoDelete, Internal: x.Internal, Arguments: x.Arguments.Any(),
				Predeclared: x.Revision == 0, Shared: x.Shared != nil, Tally: x.Tally})
		}
	})
	v.mu.RUnlock()
	list := v.currentPolicies().list
	for i, x := range all {
		all[i].Policy = strongest(list, x.VHost, x.Name, exchanges).named()
	}
	return all
}

// Bindings gives the bindings of a virtual host, or of all where it is "".
func (v *View) Bindings(host string) []BindingInfo {
	v.mu.RLock()
	defer v.mu.RUnlock()
	var all []BindingInfo
	v.each(host, func(h *vhost) {
		for _, key := range sortedKeys(h.bindings) {
			if b := h.bindings[key]; b.linked {
				all = append(all, BindingInfo{VHost: h.name, Source: b.Source, Destination: b.Destination,
					Key: b.Key, ToQueue: b.ToQueue, Arguments: b.Arguments.Any(), Table: b.Arguments})
			}
		}
	})
	return all
}

// BindingArguments returns the arguments of each binding with these ends and this key, in no particular order. The
// caller must not modify them.
func (v *View) BindingArguments(host, source string, toQueue bool, destination, key string) (all []wire.Table) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	v.each(host, func(h *vhost) {
		byDestination := h.byTarget
		if toQueue {
			byDestination = h.byQueue
		}
		for _, b := range byDestination[destination].Items {
			if b.linked && b.Source == source && b.Key == key {
				all = append(all, b.Arguments)
			}
		}
	})
	return all
}

// Policies gives the policies of a virtual host, or of all where it is "", the
// strongest first.
func (v *View) Policies(vhost string) []Policy {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return policiesOf(vhost, v.policies.list)
}

// OperatorPolicies gives those of the operators, in the same order.
func (v *View) OperatorPolicies(vhost string) []Policy {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return policiesOf(vhost, v.policies.operators)
}

func policiesOf(vhost string, list []*Policy) (all []Policy) {
	for _, p := range list {
		if vhost == "" || p.VHost == vhost {
			all = append(all, *p)
		}
	}
	return all
}

// named gives a policy's name, or "".
func (p *Policy) named() string {
	if p == nil {
		return ""
	}
	return p.Name
}

// EachQueue calls fn for every queue. It may sleep, so it must not be called on an event loop.
func (v *View) EachQueue(fn func(vhost, name string, t *Tally)) {
	for _, q := range background.All(v.Snapshot()) {
		fn(q.VHost, q.Name, q.Tally)
	}
}

// EachExchange calls fn for every exchange, with the view locked.
func (v *View) EachExchange(fn func(vhost, name string, t *Tally)) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	for _, h := range v.vhosts {
		for name, x := range h.exchanges {
			fn(h.name, name, x.Tally)
		}
	}
}

// Sizes counts the queues and exchanges that there are.
func (v *View) Sizes() (queues, exchanges int) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	for _, h := range v.vhosts {
		queues, exchanges = queues+len(h.queues), exchanges+len(h.exchanges)
	}
	return queues, exchanges
}

// each calls fn for one virtual host, or for all in order. Lock held.
func (v *View) each(name string, fn func(*vhost)) {
	if name == "" {
		for _, n := range sortedKeys(v.vhosts) {
			fn(v.vhosts[n])
		}
	} else if h := v.vhosts[name]; h != nil {
		fn(h)
	}
}
