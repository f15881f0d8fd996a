package mqtt

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtttopic"
	"trine/internal/protocol/rabbitmq/topology"
)

// The members of a shared subscription compete for the messages of one queue, which is deleted when the last member
// has left. Two kinds of documents in the cluster metadata track that:
//
//	amqp/mqtt/shared/VHOST/QUEUE          the group
//	amqp/mqtt/shared/VHOST/QUEUE/CLIENT   a member, with its filter and options
//
// A new member rewrites the group's document before it uses the queue, and deleting the queue is conditional on that
// document's revision. So the queue of a group with a member is never deleted.
const sharedPrefix = "amqp/mqtt/shared/"

// sweepDelay is the time after which any node deletes a group without members. Normally the last one has done so.
const sweepDelay = 10 * core.Second

// groupName identifies a group.
type groupName struct{ vhost, queue string }

func (g groupName) key() string {
	return sharedPrefix + url.PathEscape(g.vhost) + "/" + url.PathEscape(g.queue)
}

func (g groupName) memberKey(clientID string) string { return g.key() + "/" + url.PathEscape(clientID) }

// sharedQueueName returns the name of the queue for a filter that starts with $share/.
func sharedQueueName(filter string) string {
	const prefix = topology.MQTTSharedPrefix
	rest := strings.TrimPrefix(filter, mqtttopic.SharedPrefix)
	if len(prefix)+len(rest) <= mapping.KeyMax && !strings.ContainsAny(rest, "\r\n") {
		return prefix + rest
	}
	sum := sha256.Sum256([]byte(rest))
	return prefix + hex.EncodeToString(sum[:]) // it has no slash, unlike the other names
}

// member is a member's document.
type member struct {
	Filter  string `json:"filter"`
	Options byte   `json:"options"`
	ID      uint32 `json:"id,omitempty"`
}

// groups is this node's copy of the documents.
type groups struct {
	mu       sync.Mutex
	byName   map[groupName]*group
	byClient map[session.Key]map[string]member // by queue
}

type group struct {
	revision core.Revision // 0 if its document does not exist
	members  int
}

func (s *Server) groupsChanged(docs []core.Document) {
	all := &s.groups
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byName == nil {
		all.byName, all.byClient = map[groupName]*group{}, map[session.Key]map[string]member{}
	}
	for _, d := range docs {
		parts := strings.Split(strings.TrimPrefix(d.Key, sharedPrefix), "/")
		for i := range parts {
			parts[i], _ = url.PathUnescape(parts[i])
		}
		if len(parts) < 2 {
			continue
		}
		name := groupName{parts[0], parts[1]}
		g := all.byName[name]
		if g == nil {
			g = &group{}
			all.byName[name] = g
		}
		if len(parts) > 2 {
			g.members += all.setMember(session.KeyOf(name.vhost, parts[2]), name.queue, d.Value)
		} else if g.revision = d.Revision; d.Value == nil {
			g.revision = 0
		}
		if *g == (group{}) {
			delete(all.byName, name)
		} else if g.members == 0 {
			s.scheduleSweep(name)
		}
	}
}

// setMember applies a member's document, and returns the change in the number of members.
func (all *groups) setMember(key session.Key, queue string, value []byte) (change int) {
	members := all.byClient[key]
	if members == nil {
		members = map[string]member{}
		all.byClient[key] = members
	}
	before := len(members)
	var m member
	if json.Unmarshal(value, &m) == nil {
		members[queue] = m
	} else if delete(members, queue); len(members) == 0 {
		delete(all.byClient, key)
	}
	return len(members) - before
}

// memberships returns a session's shared subscriptions.
func (s *Server) memberships(key session.Key) []member {
	s.groups.mu.Lock()
	defer s.groups.mu.Unlock()
	return slices.Collect(maps.Values(s.groups.byClient[key]))
}

func (s *Server) scheduleSweep(name groupName) {
	s.later(s.clock().Mono+sweepDelay, func() {
		if s.withTimeout(s.ctx, func(ctx context.Context) error { return s.sweep(ctx, name) }) != nil {
			s.scheduleSweep(name)
		}
	})
}

// sweep deletes a group and its queue if it has no members.
func (s *Server) sweep(ctx context.Context, name groupName) error {
	return s.change(ctx, func(tx *front.Tx) {
		s.groups.mu.Lock()
		defer s.groups.mu.Unlock()
		g := s.groups.byName[name]
		if g == nil || g.members > 0 {
			return
		}
		tx.Apply(core.Change{Key: name.key(), Expect: g.revision})
		if q := s.view.Queue(name.vhost, name.queue); q != nil {
			tx.Apply(s.view.RemoveQueue(tx, q)...)
		}
	})
}

// join makes a session a member, or changes its options.
func (s *Server) join(ctx context.Context, key session.Key, m member) error {
	if slices.Contains(s.memberships(key), m) {
		return nil
	}
	value, err := json.Marshal(m)
	if err != nil {
		return err
	}
	vhost, clientID := key.Split()
	name := groupName{vhost, sharedQueueName(m.Filter)}
	return s.change(ctx, func(tx *front.Tx) {
		tx.Overwrite(core.Change{Key: name.key(), Value: []byte("{}")}) // the new revision stops a concurrent sweep
		tx.Put(name.memberKey(clientID), value)
	})
}

// leave ends a session's membership.
func (s *Server) leave(ctx context.Context, key session.Key, filter string) error {
	vhost, clientID := key.Split()
	name := groupName{vhost, sharedQueueName(filter)}
	if err := s.change(ctx, func(tx *front.Tx) { tx.Delete(name.memberKey(clientID)) }); err != nil {
		return err
	}
	return s.sweep(ctx, name)
}
