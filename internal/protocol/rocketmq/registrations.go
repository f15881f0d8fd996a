package rocketmq

import (
	"maps"
	"math"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/wire"
)

// A node's member documents follow the registrations of its connections. A client can have several connections to one
// node, and is a member while any of them is registered. The documents outlast a suspension of the node. If the node has
// lost some, or has failed to change them, it restores them from the registrations.

// memberID identifies a member document of this node.
type memberID struct{ group, client string }

type memberPut struct {
	change core.Change
	done   func(error)
}

const (
	memberPutsMax = 256
	memberRetry   = core.Second
)

// announced notes a connection's client.
func (f *Front) announced(c *Conn) {
	f.mu.Lock()
	f.members.conns[c] = struct{}{}
	f.members.byID.add(c.client, c, struct{}{})
	f.mu.Unlock()
}

// closed takes away what a connection registered. Its lock is held.
func (f *Front) closed(c *Conn) {
	f.mu.Lock()
	delete(f.members.conns, c)
	f.members.byID.remove(c.client, c)
	for group := range c.producers {
		f.members.producers.remove(group, c)
	}
	f.mu.Unlock()
	for group := range c.reg {
		f.leave(c, group, false, func(error) {})
	}
	c.reg = nil
}

// join registers a connection in a consumer group. Its lock is held.
func (f *Front) join(c *Conn, group string, m *consumer, done func(error)) {
	id, self := memberID{group, c.client}, f.core.Self()
	f.mu.Lock()
	f.members.consumers.add(group, c, struct{}{})
	if f.members.registered[id] == nil {
		f.members.registered[id] = map[*Conn]*consumer{}
	}
	f.members.registered[id][c] = m
	f.members.queuePut(id, self, c, done)
	f.mu.Unlock()
	f.putMembers()
}

// leave ends a connection's registration in a consumer group, and with everywhere also those of the client's other
// connections to this node. The connection's lock is held.
func (f *Front) leave(c *Conn, group string, everywhere bool, done func(error)) {
	id, self := memberID{group, c.client}, f.core.Self()
	f.mu.Lock()
	f.members.consumers.remove(group, c)
	if delete(f.members.registered[id], c); everywhere || len(f.members.registered[id]) == 0 {
		delete(f.members.registered, id)
	}
	f.members.queuePut(id, self, newest(f.members.registered[id]), done)
	f.mu.Unlock()
	f.putMembers()
}

// queuePut queues the change that gives a member document the registration of c, or deletes it if c is nil. The caller
// holds Front.mu, and calls putMembers afterwards.
func (ms *members) queuePut(id memberID, self core.Peer, c *Conn, done func(error)) {
	change := core.Change{Key: memberKey(id.group, id.client, self.Node)}
	if c != nil {
		change.Value = wire.Encode(ms.registered[id][c])
		change.Owner = core.Owner{Node: self.Node, Incarnation: self.Incarnation, Conn: c.id}
	}
	for i := range ms.puts {
		if q := &ms.puts[i]; q.change.Key == change.Key { // the later change replaces the earlier one
			first := q.done
			q.change, q.done = change, func(err error) { first(err); done(err) }
			return
		}
	}
	ms.puts = append(ms.puts, memberPut{change, done})
}

// putMembers stores the queued changes, one batch at a time.
func (f *Front) putMembers() {
	f.mu.Lock()
	if f.members.putting || len(f.members.puts) == 0 {
		f.mu.Unlock()
		return
	}
	f.members.putting = true
	some := f.members.puts[:min(len(f.members.puts), memberPutsMax)]
	f.members.puts = append([]memberPut(nil), f.members.puts[len(some):]...)
	f.mu.Unlock()
	changes := make([]core.Change, len(some))
	for i := range some {
		changes[i] = some[i].change
	}
	f.core.Cluster().Put(changes, func(_ core.Revision, err error) {
		f.mu.Lock()
		f.members.putting = false
		retry := err != nil && core.KindOf(err) != core.Invalid && core.KindOf(err) != core.TooLarge && !f.members.retrying
		f.members.retrying = f.members.retrying || retry
		f.mu.Unlock()
		if retry {
			f.after(memberRetry, func(core.Now) { f.restoreMembers() })
		}
		for _, p := range some {
			p.done(err)
		}
		f.putMembers()
	})
}

// hasMember reports whether this node's metadata has a member document of a node. The caller holds Front.mu.
func (ms *members) hasMember(id memberID, node core.NodeID) bool {
	g := ms.groups[id.group]
	return g != nil && g.clients[id.client][node] != nil
}

// hasMembers reports whether all registrations of a connection have their member documents. Its lock is held.
func (f *Front) hasMembers(c *Conn) bool {
	self := f.core.Self().Node
	f.mu.RLock()
	defer f.mu.RUnlock()
	for group := range c.reg {
		if !f.members.hasMember(memberID{group, c.client}, self) {
			return false
		}
	}
	return true
}

// restoreMembers stores the missing member documents of this node, and deletes those without a registration.
func (f *Front) restoreMembers() {
	self, ms := f.core.Self(), &f.members
	f.mu.Lock()
	ms.retrying = false
	for id, conns := range ms.registered {
		if !ms.hasMember(id, self.Node) {
			ms.queuePut(id, self, newest(conns), func(error) {})
		}
	}
	for group, g := range ms.groups {
		for client, nodes := range g.clients {
			if id := (memberID{group, client}); nodes[self.Node] != nil && ms.registered[id] == nil {
				ms.queuePut(id, self, nil, func(error) {})
			}
		}
	}
	f.mu.Unlock()
	f.putMembers()
}

// rejoined is called after this node was declared failed and has registered again. Its consumers rebalance, because
// others may have taken their queues and locks.
func (f *Front) rejoined(core.Lost) {
	f.locksDoubtedUntil.Store(math.MaxInt64) // f.clock may still have the time before a pause
	f.restoreMembers()
	f.after(0, func(now core.Now) {
		f.locksDoubtedUntil.Store(int64(now.Wall + lockMs))
		f.notifyAllMembers()
	})
}

// notifyAllMembers calls notifyMembers for each group that has consumers on this node.
func (f *Front) notifyAllMembers() {
	f.mu.RLock()
	groups := slices.Sorted(maps.Keys(f.members.consumers))
	f.mu.RUnlock()
	for _, g := range groups {
		f.notifyMembers(g)
	}
}

// onlyOn reports whether a member is registered, but only on the given nodes.
func onlyOn(at map[core.NodeID]*consumer, nodes []core.NodeID) bool {
	for node := range at {
		if !slices.Contains(nodes, node) {
			return false
		}
	}
	return len(at) > 0
}

// suspendedIn returns the other nodes that are suspended.
func suspendedIn(nodes []core.NodeInfo) (ids []core.NodeID) {
	for i := range nodes {
		if nodes[i].Suspended && !nodes[i].Self {
			ids = append(ids, nodes[i].Node)
		}
	}
	return ids
}

// followSuspensions notifies the groups whose members have become unreachable or reachable.
func (f *Front) followSuspensions(nodes []core.NodeInfo) {
	now := suspendedIn(nodes)
	var changed []string
	f.mu.Lock()
	if before := f.members.suspended; !slices.Equal(before, now) {
		f.members.suspended = now
		for name, g := range f.members.groups {
			for _, at := range g.clients {
				if onlyOn(at, before) != onlyOn(at, now) {
					changed = append(changed, name)
					break
				}
			}
		}
	}
	f.mu.Unlock()
	for _, group := range changed {
		f.notifyMembers(group)
	}
}
