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

// Reconnect ends the effects of Drop and Disconnect between two nodes. What was withheld on
// connections that are still up arrives now.
func (w *World) Reconnect(a, b core.NodeID) {
	l := w.wire(a, b)
	l.dropped = [2]bool{}
	l.heal()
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

// SetLatency adds a one-way delay to everything that two nodes send to each other.
func (w *World) SetLatency(a, b core.NodeID, d core.Time) {
	l := w.wire(a, b)
	l.late, l.slow = d, d
}

// SetBandwidth limits each bulk connection between two nodes, in each direction. Messages queue up behind each
// other there, while those on the control connection overtake them.
func (w *World) SetBandwidth(a, b core.NodeID, bytesPerSecond int) {
	w.wire(a, b).bandwidth = bytesPerSecond
}
