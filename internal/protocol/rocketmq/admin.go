package rocketmq

import (
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/admin"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/service/monitor"
)

// Survey is what operators see of consumer groups, and change.
func (f *Front) Survey() monitor.Keeper { return surveyed{admin.Survey{Service: f.admin}, f} }

// Tell tells operators of the client.
func (c *Conn) Tell(one *socket.Client) {
	one.Name, one.User, one.Software = c.client, c.guard.User(), c.lang
	groups := slices.AppendSeq(slices.Collect(maps.Keys(c.reg)), maps.Keys(c.producers))
	if len(groups) > 0 {
		one.Group = slices.Min(groups)
	}
	now := c.W.Now().Mono
	for key, r := range c.reads {
		if now-r.at > readsFor {
			delete(c.reads, key)
			continue
		}
		q := key.queue
		one.Reads = append(one.Reads, socket.Reading{Name: q.Topic, Group: key.group, Broker: q.Group, Partition: q.ID})
	}
}

// adminHost is what package admin needs of the broker.
type adminHost struct{ popHost }

// Consumed gives each group that has consumed, with its topics.
func (h adminHost) Consumed() map[string][]string {
	groups := map[string][]string{}
	for _, g := range h.f.offsets.groups() {
		groups[g] = h.f.offsets.topicsOf(g)
	}
	return groups
}

// Seek moves a group's pop consumers, and then begins a new generation of its offsets. In that order, a node that knows
// the generation can find the pop consumers' new position.
func (h adminHost) Seek(group string, at []admin.Place, reset bool, done func(err error)) {
	o, to := &h.f.offsets, map[*topology.Queue]core.Offset{}
	for _, p := range at {
		to[p.Queue] = p.At
	}
	next := func(step func()) func(error) {
		return func(err error) {
			if err != nil {
				done(err)
				return
			}
			step()
		}
	}
	commit := func() {
		var u updates
		for _, p := range at {
			order := commitOrder{generation: o.orderOf([]byte(group), p.Queue).generation + 1}
			if reset {
				order.flags = orderPending
			}
			if p.Queue.Stream.Load() != nil { // its topic may have been deleted meanwhile
				u.add(o.ordered(offsetRecord([]byte(group), p.Queue, p.At), order), nil)
			}
		}
		if len(u.records) == 0 {
			done(nil)
			return
		}
		u.wait = append(u.wait, next(func() { o.current(done) })) // this node's next pull must see the reset
		u.flush(h.f)
	}
	h.f.pops.Seek(group, to, next(func() { o.current(next(commit)) }))
}

// Forget takes away where a group stands.
func (h adminHost) Forget(group string, done func(err error)) {
	h.f.figures.Forget(group)
	h.f.offsets.forget(group, "", func(err error) {
		if err != nil {
			done(err)
			return
		}
		h.f.pops.Forget(group, func(err error) {
			if err != nil {
				done(err)
				return
			}
			h.f.lite.Forget(group, done)
		})
	})
}

// Left takes away where groups stand in a topic that a broker has no longer.
func (h adminHost) Left(topic, broker string, done func(err error)) {
	const end = string(rune(offsetSeparator))
	h.f.offsets.forget("", topic+end+broker+end, done)
}

// Groups gives the groups that consume a topic at present, or anything with "".
func (h adminHost) Groups(topic string) (names []string) {
	h.f.mu.RLock()
	defer h.f.mu.RUnlock()
	for name, g := range h.f.members.groups {
		if topic == "" || g.filters[topic] != nil {
			names = append(names, name)
		}
	}
	return names
}

// Members gives a group's consumers in the whole cluster, as each said to the first node.
func (h adminHost) Members(group string) (all []admin.Member) {
	h.f.mu.RLock()
	defer h.f.mu.RUnlock()
	g := h.f.members.groups[group]
	if g == nil {
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(g.clients)) {
		at := g.clients[id]
		c := at[slices.Min(slices.Collect(maps.Keys(at)))]
		all = append(all, admin.Member{Client: id, Addr: c.Addr, Language: c.Lang, Version: c.Ver, Type: c.Type, Model: c.Model,
			From: c.From, Subs: c.Subs})
	}
	return all
}

// Tell calls say with each connection of a group's members here.
func (h adminHost) Tell(group string, say func(client string, c *remoting.Conn)) {
	for _, c := range h.f.consumersOf(group) {
		c.Locked(func(core.Now) {
			if c.reg[group] != nil {
				say(c.client, &c.Conn)
			}
		})
	}
}

// LastNode returns the highest ID of the nodes that a member is connected to, or 0.
func (h adminHost) LastNode(group, client string) (last core.NodeID) {
	h.f.mu.RLock()
	defer h.f.mu.RUnlock()
	if g := h.f.members.groups[group]; g != nil {
		for node := range g.clients[client] {
			last = max(last, node)
		}
	}
	return last
}

// Locate asks the core, or a slave.
func (h adminHost) Locate(st *core.Stream, find core.Find, done func(core.Found, error)) {
	h.f.locate(st, find, done)
}

// Orphaned says whether only slaves can be asked about a stream.
func (h adminHost) Orphaned(st *core.Stream) bool { return h.f.orphaned(st) }

// Counts gives how many clients and groups of consumers there are.
func (h adminHost) Counts() (clients, groups int) {
	h.f.mu.RLock()
	defer h.f.mu.RUnlock()
	return len(h.f.members.conns), len(h.f.members.groups)
}

// Ordered asks the NameServers' table.
func (h adminHost) Ordered(topic string) bool { return h.f.names.Ordered(topic) }

// Producers gives the producers that are connected here.
func (h adminHost) Producers() map[string][]admin.Producer {
	h.f.mu.RLock()
	defer h.f.mu.RUnlock()
	all := map[string][]admin.Producer{}
	for group, conns := range h.f.members.producers {
		for p, id := range conns {
			all[group] = append(all[group], admin.Producer{Client: id.client, Language: id.lang,
				Addr: p.W.Info().Remote.String(), Version: id.version, Stamp: p.beatAt.Load()})
		}
		slices.SortFunc(all[group], func(a, b admin.Producer) int { return strings.Compare(a.Addr, b.Addr) })
	}
	return all
}
