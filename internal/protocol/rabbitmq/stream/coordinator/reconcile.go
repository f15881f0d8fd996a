package coordinator

import (
	"strings"

	"trine/internal/core"
	"trine/internal/front"
)

// checkInterval is how often a node with members checks its lease and repeats failed updates. A node notices that it
// is cut off well before the failure timeout, which is at least a second.
const checkInterval = 100 * core.Millisecond

// group returns the group with a key prefix, and creates it if necessary. The caller holds the lock.
func (c *Coordinator) group(key string) *group {
	g := c.groups[key]
	if g == nil {
		g = &group{key: key, registered: map[string]registration{}, local: map[string]*Member{}}
		c.groups[key] = g
	}
	return g
}

// observe receives changed documents, on the node's event loop.
func (c *Coordinator) observe(docs []core.Document) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range docs {
		d := &docs[i]
		at := strings.LastIndexByte(d.Key, '/') + 1
		g := c.group(d.Key[:at])
		g.observe(d.Key[at:], d)
		c.schedule(g)
	}
}

// schedule has g reconciled soon. The caller holds the lock.
func (c *Coordinator) schedule(g *group) {
	if c.changed[g] = true; !c.running && !c.closed {
		c.running = true
		c.after(0, c.reconcile)
	}
}

// reconcile acts on the changed groups until there are none. Only one call runs at a time, which keeps the members'
// callbacks in order.
func (c *Coordinator) reconcile() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.changed) > 0 && !c.closed {
		c.checkLease()
		var calls []func()
		for g := range c.changed {
			calls = append(calls, c.reconcileGroup(g)...)
		}
		clear(c.changed)
		c.mu.Unlock()
		for _, call := range calls {
			call()
		}
		c.mu.Lock()
	}
	c.running = false
	c.scheduleCheck()
}

func (c *Coordinator) reconcileGroup(g *group) (calls []func()) {
	if g.unused() {
		if c.groups[g.key] == g {
			delete(c.groups, g.key)
		}
		return nil
	}
	chosen := g.chosen()
	calls = g.advance(chosen, c.alone)
	if g.updating || c.alone {
		return calls
	}
	self := c.core.Self()
	changes, releases := g.updates(chosen, c.idPrefix(), core.Owner{Node: self.Node, Incarnation: self.Incarnation})
	if len(changes) == 0 {
		return calls
	}
	g.updating = true
	put := func(error) { c.core.Cluster().Put(changes, func(_ core.Revision, err error) { c.updated(g, err) }) }
	// The next active member starts by querying the offset, possibly on another node.
	if !releases || !c.awaitOffsets(g.stream, put) {
		put(nil)
	}
	return calls
}

// updated receives the outcome of an update of g's documents.
func (c *Coordinator) updated(g *group, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if g.updating = false; err == nil {
		c.schedule(g)
		return
	}
	c.log.Debug("failed to update consumer group; retrying", "group", g.key, "err", err)
	c.failed[g] = true
	c.scheduleCheck()
}

// checkLease marks all groups as changed if the node has lost or regained its lease. The caller holds the lock.
func (c *Coordinator) checkLease() {
	alone := false
	for _, n := range c.core.Cluster().Nodes() {
		alone = alone || n.Self && front.LacksMajority(&n)
	}
	if alone != c.alone {
		c.alone = alone
		for _, g := range c.groups {
			c.schedule(g)
		}
	}
}

// scheduleCheck arranges the next check, if there is anything to check. The caller holds the lock.
func (c *Coordinator) scheduleCheck() {
	if !c.checking && !c.closed && (c.members > 0 || len(c.failed) > 0 || c.alone) {
		c.checking = true
		c.after(checkInterval, c.check)
	}
}

func (c *Coordinator) check() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.checkLease()
	c.verify()
	for g := range c.failed {
		c.schedule(g)
	}
	clear(c.failed)
	c.checking = false
	c.scheduleCheck()
}
