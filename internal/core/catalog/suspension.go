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
// its documents whose Owner.Conn is set.
func Suspend(p core.Peer) []byte { return later(kindSuspend, (&suspending{Peer: p}).fields) }

// EndSuspension returns the command that removes what a suspended process owns. It has no effect unless the document
// core.SuspensionKey still has the given revision.
func EndSuspension(n core.NodeID, r core.Revision) []byte {
	return later(kindSuspend, (&suspending{Peer: core.Peer{Node: n}, ends: r}).fields)
}

func (mb membership) applySuspend(in *reader) Result {
	var s suspending
	if !in.fields(s.fields) {
		return in.invalid()
	}
	if s.ends == 0 {
		return mb.fence(s.Peer, true)
	}
	if d, _ := mb.Document(core.SuspensionKey(s.Node)); d.Revision == s.ends && mb.nodes[s.Node] != nil {
		mb.endSuspension(mb.nodes[s.Node])
	}
	return Result{}
}

// suspend removes the claims of a process on jobs and locks, and records its suspension.
func (mb membership) suspend(p core.Peer) {
	owner := core.Owner{Node: p.Node, Incarnation: p.Incarnation, Conn: core.AllConnections}
	for _, key := range slices.Sorted(maps.Keys(mb.belongings(owner).documents)) {
		if d, _ := mb.documents.Get(key); d.Owner.Conn == 0 {
			mb.putDocument(&core.Change{Key: key})
		}
	}
	mb.putDocument(&core.Change{Key: core.SuspensionKey(p.Node), Value: []byte{}, Owner: owner})
}

func (c *Catalog) suspended(n *node) bool {
	_, ok := c.documents.Get(core.SuspensionKey(n.Node))
	return ok && !n.alive
}

// endSuspension removes what a suspended process owns. The streams that wait for its node count as changed, so that
// their watchers learn that it will not be back soon.
func (mb membership) endSuspension(n *node) {
	if !mb.suspended(n) {
		return
	}
	mb.end(run{n.Node, n.Incarnation})
	mb.changedNodes()
	mb.eachStream(n.leads.list(), mb.touch)
}
