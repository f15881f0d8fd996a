package model

import (
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/topology"
)

// The event loop calls the functions in this file when the cluster metadata changes.

func (b *Broker) documentsChanged(docs []core.Document) {
	unbound := b.view.AutoDeleteSources(docs)
	policiesChanged, deletedVHosts := b.view.Documents(docs)
	for x, vhost := range unbound {
		b.collector.bindings(x.Name, func(tx *front.Tx) []core.Change { return b.view.SweepExchange(tx, vhost, x) })
	}
	if policiesChanged {
		if b.view.ApplyRules() {
			b.scheduleConsumerTimeouts()
		}
		b.reconciler.ReviewAll()
	}
	for _, name := range deletedVHosts {
		b.vhostDeleted(name)
	}
	for _, d := range docs {
		if strings.HasPrefix(d.Key, topology.CountPrefix) {
			b.usage.setRemote(d)
		}
	}
	b.publishUsage() // a limit may be new
}

func (b *Broker) updateConsumerTimeouts() {
	b.eachClient(func(c *Client) {
		for _, cs := range c.consumers {
			q := b.view.Queue(c.vhost, cs.Queue.Name)
			if q == nil || q.Stream.ID != cs.Queue.Stream.ID || cs.Timeout == b.consumerTimeout(q) {
				continue
			}
			if cs.Timeout = b.consumerTimeout(q); cs.opts.OnTimeoutChange != nil {
				cs.opts.OnTimeoutChange()
			}
		}
	})
}

// scheduleConsumerTimeouts runs updateConsumerTimeouts outside the event loop, because it matches many queues against
// all policies. Calls during one run cause a single further run.
func (b *Broker) scheduleConsumerTimeouts() {
	requests := b.timeoutUpdates.Add(1)
	if requests > 1 {
		return
	}
	b.startUpdate(func() {
		for requests > 0 {
			for _, q := range b.view.Snapshot() {
				if b.closed.Load() {
					return
				}
				q.Rules() // fills the cache while no connection is locked
			}
			b.updateConsumerTimeouts()
			requests = b.timeoutUpdates.Add(-requests)
		}
	})
}

// OnVHostDeleted sets the function that the event loop calls after a virtual host was deleted.
func (b *Broker) OnVHostDeleted(fn func(vhost string)) { b.onVHostDeleted.Store(&fn) }

// vhostDeleted closes the connections to a virtual host.
func (b *Broker) vhostDeleted(name string) {
	b.closeOrphans("virtual host was deleted", fmt.Sprintf("vhost '%s' is down", name),
		func(c *Client) bool { return c.vhost == name })
	if fn := b.onVHostDeleted.Load(); fn != nil {
		(*fn)(name)
	}
}

// userChanged closes the connections of a user who was deleted or disabled.
func (b *Broker) userChanged(name string, exists bool) {
	ofUser := func(c *Client) bool { return c.Auth.LocalUser() == name }
	if a, _ := b.opts.Gate.Account(name); a.Disabled {
		b.closeClients("user was disabled", fmt.Sprintf("user '%s' is disabled", name), ofUser)
	}
	if exists {
		b.publishUsage() // a limit may be new
	} else {
		b.closeOrphans("user was deleted", fmt.Sprintf("user '%s' is deleted", name), ofUser)
	}
}

// closeOrphans is like closeClients, for the connections of a deleted user or virtual host.
func (b *Broker) closeOrphans(reason, text string, match func(*Client) bool) {
	b.closeClients(reason, text, func(c *Client) bool {
		c.orphaned = c.orphaned || match(c)
		return c.orphaned
	})
}

// Orphaned reports whether the connection was closed because its user or virtual host was deleted.
func (c *Client) Orphaned() bool { return c.orphaned }

// rightsChanged cancels the consumers and publishers that have lost access. There may be many, so a goroutine checks them.
func (b *Broker) rightsChanged() {
	if b.rightsChanges.Add(1) > 1 {
		return // the running goroutine starts again
	}
	b.startUpdate(func() {
		for seen := int64(-1); !b.rightsChanges.CompareAndSwap(seen, 0); {
			seen = b.rightsChanges.Load()
			for _, c := range b.registry.all() {
				c.locked(c.cancelUnauthorized)()
			}
		}
	})
}

func (b *Broker) streamChanged(s *core.Stream, deleted bool) {
	known := b.view.StreamChanged(s, deleted)
	vhost, name, _ := topology.CutName(s.Name, topology.StreamPrefix)
	b.reconciler.StreamChanged(s, deleted)
	switch {
	case deleted:
		b.queueDeleted(s.ID)
		b.publishAutomaticDeletion(s)
		if s.Role == core.RoleOwn && !b.collector.covers(vhost) { // on a standby, the link removes the bindings
			b.collector.bindings(s.Name, func(tx *front.Tx) []core.Change { return b.view.SweepQueue(tx, vhost, name, s.ID) })
		}
	case known:
		b.cancelAfterFailure(b.view.Queue(vhost, name), s)
	case b.departed(s.Owner):
		b.deleteAbandoned(s)
	}
}

// queueDeleted cancels the publishers and stream consumers of a queue. The queue itself ends the others.
func (b *Broker) queueDeleted(id core.StreamID) {
	for _, c := range b.registry.watching(id) {
		c.locked(func() {
			c.consumers.cancel(func(cs *Consumer) error {
				if q := cs.Queue; q.Stream.ID == id && cs.subscribed {
					return declare.NoQueue(q.Name, q.VHost)
				}
				return nil
			})
			for _, ch := range c.sortedChannels() {
				ch.cancelPublishers(func(p *Publisher) error {
					if q := p.opts.Queue; q != nil && q.Stream.ID == id {
						return declare.NoQueue(q.Name, q.VHost)
					}
					return nil
				})
			}
		})()
	}
}

// cancelPublishers cancels each publisher for which reason returns an error.
func (ch *Channel) cancelPublishers(reason func(*Publisher) error) {
	for _, p := range slices.Clone(ch.publishers) {
		if err := reason(p); err != nil && !p.closed {
			p.Close()
			p.opts.OnCancel(err)
		}
	}
}

// cancelAfterFailure cancels the consumers of a queue whose only replica is down and not merely suspended, and those
// with CancelOnFailover whose queue has a new leader. q is nil if the stream is not a queue.
func (b *Broker) cancelAfterFailure(q *Queue, s *core.Stream) {
	down := q != nil && b.Down(q) && !b.mayReturn(q)
	if !down && (s.Leader == 0 || !b.failoverUsed.Load()) {
		return
	}
	reason := func(cs *Consumer) error {
		failedOver := cs.leader != 0 && s.Leader != 0 && cs.leader != s.Leader
		if cs.Queue.Stream.ID == s.ID && (down || failedOver) {
			return nodeDownError(cs.Queue)
		}
		return nil
	}
	for _, c := range b.registry.watching(s.ID) {
		c.locked(func() { c.consumers.cancel(reason) })()
	}
}

// sharingChanged handles a topic that another protocol starts or stops to share.
func (b *Broker) sharingChanged(v *sharing.View, deleted bool) {
	removed := b.view.Shared(v, deleted)
	for _, q := range removed {
		b.collector.bindings(q.Name, func(tx *front.Tx) []core.Change { return b.view.SweepQueue(tx, q.VHost, q.Name, q.Stream.ID) })
	}
	if deleted {
		b.collector.bindings(v.Name, func(tx *front.Tx) []core.Change { return b.view.SweepShared(tx, v.Name) })
	}
	for _, q := range removed {
		b.queueDeleted(q.Stream.ID) // a shared topic appears as streams
	}
}
