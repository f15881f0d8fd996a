package sim

import (
	"math/rand/v2"

	"trine/internal/core"
	"trine/internal/core/pace"
)

// varyConnections allows up to pace.BulkMax bulk connections per link for half of all seeds. It does not draw from
// the world's generator, so the remaining seeds are unaffected.
func (w *World) varyConnections() {
	if rng := rand.New(rand.NewPCG(w.Seed, 0x6c616e6573)); rng.IntN(2) == 0 {
		w.bulkMax = 2 + rng.IntN(pace.BulkMax-1)
	}
}

// Drop silently withholds everything that one node sends to another, until Reconnect. Their
// connections stay up and the other direction works, but no new connection can be established.
func (w *World) Drop(from, to core.NodeID) {
	l := w.wire(from, to)
	l.dropped[l.direction(w.Nodes[from-1])] = true
}

// Disconnect breaks the connections between two nodes, and lets attempts to connect time out until
// Reconnect. Packet loss in either direction has this effect once TCP gives up.
func (w *World) Disconnect(a, b core.NodeID) {
	w.Drop(a, b)
	w.Drop(b, a)
	w.wire(a, b).end("disconnected")
}

// Isolate calls Drop for both directions between a node and every other node.
func (w *World) Isolate(id core.NodeID) {
	for _, n := range w.Nodes {
		if n.ID != id {
			w.Drop(id, n.ID)
			w.Drop(n.ID, id)
		}
	}
}

// Reconnect ends all lasting loss between two nodes; their latency and bandwidth remain. What was withheld on
// connections that are still up arrives now.
func (w *World) Reconnect(a, b core.NodeID) {
	l := w.wire(a, b)
	l.dropped = [2]bool{}
	l.heal()
	l.clearPathFaults()
}

// Repair ends the lasting faults of all disks and links.
func (w *World) Repair() {
	for i, n := range w.Nodes {
		n.RepairDisk()
		for _, o := range w.Nodes[i+1:] {
			w.Reconnect(n.ID, o.ID)
		}
	}
}

// SetRacks assigns racks to the nodes, in the order of their ids. A node's rack takes effect at its next start.
func (w *World) SetRacks(racks ...string) {
	for i, rack := range racks {
		w.Nodes[i].Rack = rack
	}
}

// SetLatency sets the one-way delay between two nodes. It also delays handshakes, refusals and resets.
func (w *World) SetLatency(a, b core.NodeID, d core.Time) {
	l := w.wire(a, b)
	l.latency, l.physical = d, l.physical || d > 0
}

// SetBandwidth limits the link between two nodes, in each direction; 0 removes the limit. Its connections have equal
// shares while they have data to send. A full link delays the control connection by about routerQueue.
func (w *World) SetBandwidth(a, b core.NodeID, bytesPerSecond int) {
	w.path(a, b).bandwidth, w.path(b, a).bandwidth = bytesPerSecond, bytesPerSecond
}

// Carried returns how many bytes one node has sent to another since their link got a latency, a bandwidth or loss.
func (w *World) Carried(from, to core.NodeID) int {
	l := w.wire(from, to)
	return l.paths[l.direction(w.Nodes[from-1])].carried
}

// DropLarger drops the packets of more than size bytes that one node sends to another, until Reconnect. Messages
// that a node sends at the same moment share a packet. The first large one blocks its connection, and the sender ends
// the link after the failure timeout and writeGrace. New connections work until they send a large packet.
func (w *World) DropLarger(from, to core.NodeID, size int) { w.path(from, to).largest = size }

// StallConnection drops what one node sends to another on one connection, until Reconnect. Connection 0 is the
// control connection, and the bulk connections follow. The link ends as with DropLarger. Handshakes succeed, and
// the new connection with that number stalls too.
func (w *World) StallConnection(from, to core.NodeID, connection int) {
	w.path(from, to).stalled[connection] = true
}

// LosePackets drops perMille in a thousand packets that one node sends to another, until Reconnect. They arrive
// after a retransmission, unless that takes so long that the sender ends the link.
func (w *World) LosePackets(from, to core.NodeID, perMille int) { w.path(from, to).loss = perMille }

// path returns one direction of a wire, and makes that wire physical.
func (w *World) path(from, to core.NodeID) *netPath {
	l := w.wire(from, to)
	l.physical = true
	return &l.paths[l.direction(w.Nodes[from-1])]
}
