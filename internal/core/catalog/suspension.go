package catalog

import (
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// suspending begins or ends the suspension of a process.
type suspending struct {
	core.Peer
	ends core.Revision // of the suspension that ends; 0: one begins
}

func (s *suspending) fields(w *wire.Coder) {
	wire.Int(w, 1, &s.Node)
	wire.Name(w, 2, &s.Disk)
	wire.Name(w, 3, &s.Incarnation)
	wire.Int(w, 4, &s.ends)
}

// Suspend returns a command that is like Fence, but keeps what the connections of the process own: its streams, and
// its documents whose Owner.Conn is set. It requires core.SuspendVersion.
func Suspend(p core.Peer) []byte { return later(kindSuspend, (&suspending{Peer: p}).fields) }

// EndSuspension returns the command that removes what a suspended process owns. It has no effect unless the document
// core.SuspensionKey still has the given revision.
func EndSuspension(n core.NodeID, r core.Revision) []byte {
	return later(kindSuspend, (&suspending{Peer: core.Peer{Node: n}, ends: r}).fields)
}

func (c *Catalog) applySuspend(in *reader) Result {
	var s suspending
	if !in.fields(s.fields) {
		return in.invalid()
	}
	if c.version < core.SuspendVersion {
		return refused(core.Invalid, "", "%s", core.NeedsVersion("", core.SuspendVersion).Detail)
	}
	if s.ends == 0 {
		return c.fence(s.Peer, true)
	}
	if d, _ := c.Document(core.SuspensionKey(s.Node)); d.Revision == s.ends && c.nodes[s.Node] != nil {
		c.endSuspension(c.nodes[s.Node])
	}
	return Result{}
}

// suspend removes the claims of a process on jobs and locks, and records its suspension.
func (c *Catalog) suspend(p core.Peer) {
	owner := core.Owner{Node: p.Node, Incarnation: p.Incarnation, Conn: core.AllConnections}
	for _, key := range slices.Sorted(maps.Keys(c.belongings(owner).documents)) {
		if d, _ := c.documents.Get(key); d.Owner.Conn == 0 {
			c.putDocument(&core.Change{Key: key})
		}
	}
	c.putDocument(&core.Change{Key: core.SuspensionKey(p.Node), Value: []byte{}, Owner: owner})
}

func (c *Catalog) suspended(n *node) bool {
	_, ok := c.documents.Get(core.SuspensionKey(n.Node))
	return ok && !n.alive
}

// endSuspension removes what a suspended process owns. The streams that wait for its node count as changed, so that
// their watchers learn that it will not be back soon.
func (c *Catalog) endSuspension(n *node) {
	if !c.suspended(n) {
		return
	}
	c.end(run{n.Node, n.Incarnation})
	c.changedNodes()
	c.eachStream(n.leads.list(), c.touch)
}
