package model

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
)

const (
	// collectDelay is how long the other nodes leave a deletion to the caretaker, and the pause after a failure.
	collectDelay = 5 * time.Second
	// collectBatch is the number of a virtual host's objects that one transaction deletes.
	collectBatch = 500
)

var errNotCaretaker = errors.New("left to the caretaker")

// collector finishes deletions: it removes the contents of virtual hosts that have a tombstone, the bindings of queues
// that this node has seen deleted, and auto-delete exchanges that have lost their last binding. It never removes an
// object only because its parent is missing: earlier releases restored queues without their virtual host.
//
// The caretaker may fail or restart first, so every node checks the result. The transactions make that safe.
type collector struct {
	broker     *Broker
	viewLoaded atomic.Bool // before that, an auto-delete exchange can appear unused although it has bindings

	mu    sync.Mutex
	hosts map[string][]func(error) // the callbacks for each virtual host that this node is collecting
}

// remainder returns the next changes that a deletion needs, or none if it is complete.
type remainder func(*front.Tx) []core.Change

// bindings removes what a deleted queue or a deleted binding has left behind.
func (c *collector) bindings(name string, next remainder) {
	if !c.viewLoaded.Load() {
		time.AfterFunc(collectDelay, func() { c.bindings(name, next) })
		return
	}
	c.schedule(name, next, func(done func(error)) { drain(c.broker.ClusterFor(""), next, done) })
}

// covers reports whether all bindings of a virtual host will be removed anyway, because it is being deleted.
func (c *collector) covers(vhost string) bool {
	_, deleted := c.broker.core.Cluster().Get(topology.TombstoneKey(vhost))
	return deleted && !c.broker.view.HasHost(vhost)
}

// tombstonesChanged runs on the event loop, also for the tombstones that exist when the node starts.
func (c *collector) tombstonesChanged(docs []core.Document) {
	for _, d := range docs {
		if name := topology.TombstoneHost(d.Key); d.Value != nil {
			c.schedule(name, c.hostRemainder(name), func(done func(error)) { c.host(name, done) })
		}
	}
}

// schedule calls run, now or after collectDelay, until nothing remains.
func (c *collector) schedule(name string, next remainder, run func(done func(error))) {
	var finished func(error)
	finished = func(err error) {
		switch k := core.KindOf(err); {
		case err == nil || k == core.Shut || k == core.NotWritable: // on a standby, the link cleans up
			return
		case err != errNotCaretaker:
			c.broker.log.Warn("failed to finish a deletion", "front", "amqp", "name", name, "err", err)
			if k == core.Invalid {
				return
			}
		}
		time.AfterFunc(collectDelay, func() {
			if !c.remains(next) {
				return
			}
			// Current metadata avoids a deletion that would only fail its conditions.
			c.broker.core.Cluster().Sync(func(err error) {
				if err != nil {
					finished(err)
					return
				}
				run(finished)
			})
		})
	}
	switch {
	case !c.remains(next):
	case c.broker.isCaretaker():
		run(finished)
	default:
		finished(errNotCaretaker)
	}
}

// remains reports whether a deletion is incomplete, according to this node's metadata.
func (c *collector) remains(next remainder) (remains bool) {
	front.Update(c.broker.core.Cluster(), func(tx *front.Tx) error {
		remains = len(next(tx)) > 0
		return nil
	}, func(core.Revision, error) {})
	return remains
}

// drain commits the results of next until there are none.
func drain(cluster front.Cluster, next remainder, done func(error)) {
	front.Update(cluster, func(tx *front.Tx) error {
		tx.Apply(next(tx)...)
		return nil
	}, func(revision core.Revision, err error) {
		if err == nil && revision != 0 {
			drain(cluster, next, done)
			return
		}
		done(err)
	})
}

// host removes the contents and then the tombstone of a virtual host. Concurrent calls share that work.
func (c *collector) host(name string, done func(error)) {
	c.mu.Lock()
	waiting, running := c.hosts[name]
	c.hosts[name] = append(waiting, done)
	c.mu.Unlock()
	if running {
		return
	}
	// The events for the contents were published with that of the virtual host.
	drain(c.broker.core.Cluster(), c.hostRemainder(name), func(err error) {
		c.mu.Lock()
		waiting := c.hosts[name]
		delete(c.hosts, name)
		c.mu.Unlock()
		for _, done := range waiting {
			done(err)
		}
	})
}

func (c *collector) hostRemainder(name string) remainder {
	return func(tx *front.Tx) []core.Change {
		tombstone, found := tx.Get(topology.TombstoneKey(name))
		if !found {
			return nil
		}
		last := []core.Change{{Key: tombstone.Key}}
		if topology.HostExists(tx, name) { // a restore or an earlier release has created it again
			return last
		}
		contents := topology.HostContents(c.broker.core, name, collectBatch)
		if len(contents) == collectBatch {
			return contents
		}
		if gate, ok := c.broker.opts.Gate.(*auth.Gate); ok { // for permissions that were granted just before the deletion
			contents = append(contents, gate.Snapshot().RemoveTenant(name)...)
		}
		return append(contents, last...)
	}
}

// FinishVHostDeletion calls done once a virtual host has no tombstone.
func (b *Broker) FinishVHostDeletion(name string, done func(error)) { b.collector.host(name, done) }
