package fronttest

import (
	"maps"
	"slices"

	"trine/internal/core"
)

// OnRejoin reports each call of Rejoin.
func (b *Broker) OnRejoin(rejoined func(core.Lost)) {
	b.post(func() { b.onRejoin = append(b.onRejoin, rejoined) })
}

// Suspend declares a node failed, and keeps what its connections own. It moves no leadership.
func (b *Broker) Suspend(node core.NodeID) {
	b.post(func() {
		n := b.setSuspended(node, true)
		owner := core.Owner{Node: node, Incarnation: n.Incarnation, Conn: core.AllConnections}
		b.mustPut([]core.Change{{Key: core.SuspensionKey(node), Value: []byte{}, Owner: owner}})
	})
}

// Rejoin acts as if this node had been declared failed and has registered again. With lose, it has lost all that it
// owned meanwhile. Otherwise it has only been suspended, and has lost the documents that have no Owner.Conn.
func (b *Broker) Rejoin(lose bool) {
	b.post(func() {
		var lost core.Lost
		changes := []core.Change{{Key: core.SuspensionKey(b.self.Node)}}
		for _, name := range b.names("") {
			if s := b.streams[name].stream; lose && s.Owner.Node == b.self.Node {
				lost.Streams, changes = append(lost.Streams, s), append(changes, core.Change{Stream: name})
			}
		}
		for _, key := range slices.Sorted(maps.Keys(b.docs)) {
			if d := b.docs[key]; d.Owner.Node == b.self.Node && (lose || d.Owner.Conn == 0) && key != changes[0].Key {
				lost.Documents, changes = append(lost.Documents, d), append(changes, core.Change{Key: key})
			}
		}
		b.setSuspended(b.self.Node, true)
		b.mustPut(changes)
		b.call(func() {
			b.post(func() {
				b.setSuspended(b.self.Node, false)
				for _, rejoined := range b.onRejoin {
					b.call(func() { rejoined(lost) })
				}
			})
		})
	})
}

func (b *Broker) setSuspended(node core.NodeID, suspended bool) *core.NodeInfo {
	n := &b.nodes[slices.IndexFunc(b.nodes, func(n core.NodeInfo) bool { return n.Node == node })]
	n.Alive, n.Suspended = !suspended, suspended
	return n
}

func (b *Broker) mustPut(changes []core.Change) {
	_, err := b.put(changes)
	core.Assert(err == nil, "failed to update the metadata: %v", err)
}

// SetCurrent sets the result of Cluster.Current, which is true at first.
func (b *Broker) SetCurrent(current bool) { b.stale.Store(!current) }

func (c cluster) Current() bool { return !c.b.stale.Load() }

// Confirmed returns the latest revision, because the other nodes have no metadata of their own.
func (c cluster) Confirmed() core.Revision {
	c.b.mu.Lock()
	defer c.b.mu.Unlock()
	return c.b.revision
}

func (c cluster) Confirm(done func(error)) { c.Sync(done) }
