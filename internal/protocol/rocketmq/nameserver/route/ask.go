package route

import (
	"maps"
	"slices"
	"strings"

	"trine/internal/protocol/rocketmq/wire"
)

// membersPrefix begins the topics by which brokers ask old NameServers who shares their
// name: they want the ids as they are.
const membersPrefix = "rmq_sys_SYNC_BROKER_MEMBER_"

// AddTo adds to a route where the brokers have a topic; false where none has it.
func (t *Table) AddTo(r *wire.Route, topic string) (known bool) {
	for _, called := range t.order {
		n := t.names[called]
		q := n.topics[topic]
		if q == nil {
			continue
		}
		b := n.broker(called)
		if t.Settings.ActingMaster && n.acting && b.Addrs[0].ID != 0 && q.perm&wire.PermWrite == 0 &&
			!strings.HasPrefix(topic, membersPrefix) {
			b.Addrs[0].ID = 0
		}
		r.Brokers = append(r.Brokers, b)
		r.Queues = append(r.Queues, wire.RouteQueues{Broker: called, Read: q.read, Write: q.write, Perm: q.perm,
			SysFlag: q.sysFlag})
		if m := n.mappings[topic]; m != nil {
			r.Mappings = append(r.Mappings, wire.RouteMapping{Broker: called, JSON: m})
		}
		known = true
	}
	return known
}

// broker gives where a name is to be had, the least id first.
func (n *name) broker(called string) wire.RouteBroker {
	b := wire.RouteBroker{Cluster: n.cluster, Name: called, Zone: n.zone, Acting: n.acting}
	for _, id := range slices.Sorted(maps.Keys(n.brokers)) {
		b.Addrs = append(b.Addrs, wire.BrokerAddr{ID: id, Addr: n.brokers[id].addr})
	}
	return b
}

// Brokers gives all that are registered, in order of their names.
func (t *Table) Brokers() (all []wire.RouteBroker) {
	for _, called := range t.order {
		all = append(all, t.names[called].broker(called))
	}
	return all
}

// Broker gives where a name is to be had; false where nobody has it.
func (t *Table) Broker(called string) (wire.RouteBroker, bool) {
	n := t.names[called]
	if n == nil {
		return wire.RouteBroker{}, false
	}
	return n.broker(called), true
}

// Topics gives the topics for which ok, which is asked for each name that has one.
func (t *Table) Topics(ok func(cluster string, sysFlag int) bool) []string {
	found := map[string]bool{}
	for _, n := range t.names {
		for topic, q := range n.topics {
			if !found[topic] && ok(n.cluster, q.sysFlag) {
				found[topic] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// SetWritable gives producers a name's queues, or takes them away, and counts its topics.
func (t *Table) SetWritable(called string, writable bool) (topics int, known bool) {
	n := t.names[called]
	if n == nil {
		return 0, false
	}
	for _, q := range n.topics {
		if writable {
			q.perm = wire.PermRead | wire.PermWrite
		} else {
			q.perm &^= wire.PermWrite
		}
	}
	return len(n.topics), true
}

// DeleteTopic forgets a topic, of a cluster or, where that is "", of all. A broker that
// still has it brings it back when it registers.
func (t *Table) DeleteTopic(topic, cluster string) {
	for _, n := range t.names {
		if n.topics[topic] != nil && (cluster == "" || cluster == n.cluster) {
			delete(n.topics, topic)
			t.entries--
		}
	}
}

// AddTopic notes a topic's queues of brokers that are registered; others' are refused
// together with these.
func (t *Table) AddTopic(topic string, qs []wire.RouteQueues) bool {
	for _, q := range qs {
		if t.names[q.Broker] == nil || t.entries+len(qs) > entriesMax {
			return false
		}
	}
	for _, q := range qs {
		n := t.names[q.Broker]
		if n.topics[topic] == nil {
			t.entries++
		}
		n.topics[topic] = &queues{q.Read, q.Write, q.Perm, q.SysFlag}
	}
	return true
}
