package membership

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/conn"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/wire"
)

// A node's member documents follow the registrations of its connections. A client can have several connections to one
// node, and is a member while any of them is registered. The documents outlast a suspension of the node. If the node has
// lost some, or has failed to change them, it restores them from the registrations.

const (
	writeBatchMax = 256 // member documents in one change of the metadata
	restoreDelay  = core.Second
)

// memberID identifies a member document of this node.
type memberID struct{ group, client string }

type memberWrite struct {
	change core.Change
	done   func(error)
}

// producer describes the client of a connection in a producer group.
type producer struct {
	client, language string
	version          int
}

// sessionIndex has the sessions that are registered under each name.
type sessionIndex[T any] map[string]map[*Session]T

func (x sessionIndex[T]) add(name string, s *Session, value T) {
	if x[name] == nil {
		x[name] = map[*Session]T{}
	}
	x[name][s] = value
}

func (x sessionIndex[T]) remove(name string, s *Session) {
	delete(x[name], s)
	if len(x[name]) == 0 {
		delete(x, name)
	}
}

// sorted returns the sessions with a name, oldest first.
func (x sessionIndex[T]) sorted(name string) []*Session {
	return slices.SortedFunc(maps.Keys(x[name]), func(a, b *Session) int { return cmp.Compare(a.conn.ID, b.conn.ID) })
}

// newest returns the session that was opened last, or nil.
func newest[T any](sessions map[*Session]T) (last *Session) {
	for s := range sessions {
		if last == nil || s.conn.ID > last.conn.ID {
			last = s
		}
	}
	return last
}

// Conn returns a client's newest connection to this node, or nil.
func (r *Registry) Conn(client string) *conn.Conn {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if s := newest(r.clients[client]); s != nil {
		return s.conn
	}
	return nil
}

// EachConsumer calls do for each connection of a consumer group on this node, oldest first and with its lock held.
func (r *Registry) EachConsumer(group string, do func(client string, c *remoting.Conn)) {
	r.mu.RLock()
	sessions := r.consumers.sorted(group)
	r.mu.RUnlock()
	for _, s := range sessions {
		s.conn.Locked(func(core.Now) {
			if s.consumerGroups[group] != nil {
				do(s.clientID, &s.conn.Conn)
			}
		})
	}
}

// HasConsumerAt reports whether a group has a consumer on this node whose address satisfies match.
func (r *Registry) HasConsumerAt(group string, match func(net.Addr) bool) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for s := range r.consumers[group] {
		if match(s.conn.W.Info().Remote) {
			return true
		}
	}
	return false
}

// ProducerSessions returns the sessions of a producer group on this node, oldest first.
func (r *Registry) ProducerSessions(group string) []*Session {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.producers.sorted(group)
}

// Producers describes the producers on this node by their groups.
func (r *Registry) Producers() map[string][]Producer {
	r.mu.RLock()
	defer r.mu.RUnlock()
	all := map[string][]Producer{}
	for group, sessions := range r.producers {
		for s, p := range sessions {
			all[group] = append(all[group], Producer{Client: p.client, Language: p.language,
				Addr: s.conn.W.Info().Remote.String(), Version: p.version, Stamp: s.heartbeatAt.Load()})
		}
		slices.SortFunc(all[group], func(a, b Producer) int { return strings.Compare(a.Addr, b.Addr) })
	}
	return all
}

// Counts returns the number of this node's connections that have sent a heartbeat, and of the cluster's consumer groups.
func (r *Registry) Counts() (clients, groups int) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return len(r.sessions), len(r.groups)
}

// The following methods require the lock of the session's connection.

// addClient registers a session under its client ID and in its producer groups.
func (r *Registry) addClient(s *Session, producerGroups []string, p producer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sessions[s] = struct{}{}
	r.clients.add(s.clientID, s, struct{}{})
	for _, group := range producerGroups {
		r.producers.add(group, s, p)
	}
}

func (r *Registry) removeProducer(s *Session, group string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.producers.remove(group, s)
}

// removeClient ends all registrations of a session.
func (r *Registry) removeClient(s *Session) {
	r.mu.Lock()
	delete(r.sessions, s)
	r.clients.remove(s.clientID, s)
	for group := range s.producerGroups {
		r.producers.remove(group, s)
	}
	r.mu.Unlock()
	for group := range s.consumerGroups {
		r.leave(s, group, false, func(error) {})
	}
}

// join registers a session in a consumer group.
func (r *Registry) join(s *Session, group string, m *member, done func(error)) {
	id, self := memberID{group, s.clientID}, r.node.Core.Self()
	r.mu.Lock()
	r.consumers.add(group, s, struct{}{})
	if r.registered[id] == nil {
		r.registered[id] = map[*Session]*member{}
	}
	r.registered[id][s] = m
	r.queueWrite(id, self, s, done)
	r.mu.Unlock()
	r.write()
}

// leave ends a session's registration in a consumer group. With wholeClient, it also ends those of the client's other
// connections to this node.
func (r *Registry) leave(s *Session, group string, wholeClient bool, done func(error)) {
	id, self := memberID{group, s.clientID}, r.node.Core.Self()
	r.mu.Lock()
	r.consumers.remove(group, s)
	delete(r.registered[id], s)
	if wholeClient || len(r.registered[id]) == 0 {
		delete(r.registered, id)
	}
	r.queueWrite(id, self, newest(r.registered[id]), done)
	r.mu.Unlock()
	r.write()
}

// isStored reports whether all registrations of a session have their member documents.
func (r *Registry) isStored(s *Session) bool {
	self := r.node.ID()
	r.mu.RLock()
	defer r.mu.RUnlock()
	for group := range s.consumerGroups {
		if r.membersOf(group)[s.clientID][self] == nil {
			return false
		}
	}
	return true
}

// queueWrite queues the change that gives a member document the registration of s, or deletes it if s is nil. The caller
// holds r.mu, and calls write afterward.
func (r *Registry) queueWrite(id memberID, self core.Peer, s *Session, done func(error)) {
	change := core.Change{Key: MemberKey(id.group, id.client, self.Node)}
	if s != nil {
		change.Value = wire.Encode(r.registered[id][s])
		change.Owner = core.Owner{Node: self.Node, Incarnation: self.Incarnation, Conn: s.conn.ID}
	}
	for i := range r.writes {
		if w := &r.writes[i]; w.change.Key == change.Key { // the later change replaces the earlier one
			first := w.done
			w.change, w.done = change, func(err error) { first(err); done(err) }
			return
		}
	}
	r.writes = append(r.writes, memberWrite{change, done})
}

// write stores the queued changes, one batch at a time.
func (r *Registry) write() {
	r.mu.Lock()
	if r.writing || len(r.writes) == 0 {
		r.mu.Unlock()
		return
	}
	r.writing = true
	batch := r.writes[:min(len(r.writes), writeBatchMax)]
	r.writes = append([]memberWrite(nil), r.writes[len(batch):]...)
	r.mu.Unlock()
	changes := make([]core.Change, len(batch))
	for i := range batch {
		changes[i] = batch[i].change
	}
	r.node.Cluster().Put(changes, func(_ core.Revision, err error) {
		r.mu.Lock()
		r.writing = false
		retry := err != nil && core.KindOf(err) != core.Invalid && core.KindOf(err) != core.TooLarge && !r.restoreScheduled
		r.restoreScheduled = r.restoreScheduled || retry
		r.mu.Unlock()
		if retry {
			r.node.After(restoreDelay, func(core.Now) { r.restoreMembers() })
		}
		for _, w := range batch {
			w.done(err)
		}
		r.write()
	})
}

// restoreMembers stores the missing member documents of this node, and deletes those without a registration.
func (r *Registry) restoreMembers() {
	self := r.node.Core.Self()
	r.mu.Lock()
	r.restoreScheduled = false
	for id, sessions := range r.registered {
		if r.membersOf(id.group)[id.client][self.Node] == nil {
			r.queueWrite(id, self, newest(sessions), func(error) {})
		}
	}
	for name, g := range r.groups {
		for client, nodes := range g.members {
			if id := (memberID{name, client}); nodes[self.Node] != nil && r.registered[id] == nil {
				r.queueWrite(id, self, nil, func(error) {})
			}
		}
	}
	r.mu.Unlock()
	r.write()
}
