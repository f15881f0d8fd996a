package sim

import (
	"fmt"

	"trine/internal/core"
)

// Seeds with an offset of networkSeeds have long, lossy or full links, and faults that drop only some packets. The
// offset has the same divisors as shardedSeeds, and the two can be combined.
const networkSeeds = shardedSeeds / 10

func isNetworkSeed(seed uint64) bool { return seed%shardedSeeds >= networkSeeds }

// latencyMax is the longest one-way delay that seeds draw.
const latencyMax = 150 * core.Millisecond

// Keys of Report.Fired for the network of a run.
const (
	longLinks  = "long links"
	lossyLinks = "lossy links"
	fullLink   = "link loaded to 90 %"
)

// The kinds of lastingFault that drop only some packets.
const (
	faultLarge      = "large packets dropped"
	faultConnection = "stalled connection"
	faultLossy      = "heavy packet loss"
)

var pathKinds = []string{faultLarge, faultLarge, faultLarge, faultConnection, faultConnection, faultLossy}

// network describes the links of a run while they have no fault, and their traffic.
type network struct {
	latency core.Time // of the longest link
	loss    int       // packets in a thousand, on every link
	large   int       // the percentage of clients' messages that exceed a packet
}

// drawNetwork makes the links of a world long, lossy, both or neither.
func (w *World) drawNetwork() {
	w.varyConnections()
	if w.chance(40) {
		w.drawLatency()
	}
	if w.chance(25) {
		w.network.loss = 1 + w.rng.IntN(10)
		w.fired(lossyLinks)
	}
	w.eachWire(func(l *wire) {
		l.physical = true
		l.clearPathFaults()
	})
}

// drawLatency makes all links long, or those of one node.
func (w *World) drawLatency() {
	latency := min(w.between(5*core.Millisecond, latencyMax*5/4), latencyMax)
	distant, all := w.Nodes[w.rng.IntN(len(w.Nodes))], w.chance(50)
	w.eachWire(func(l *wire) {
		if all || l.a == distant || l.b == distant {
			w.SetLatency(l.a.ID, l.b.ID, max(l.latency, latency))
		}
	})
	w.network.latency = latency
	w.fired(longLinks)
}

// eachWire visits the wires in a fixed order.
func (w *World) eachWire(visit func(*wire)) {
	for i, a := range w.Nodes {
		for _, b := range w.Nodes[i+1:] {
			visit(w.wire(a.ID, b.ID))
		}
	}
}

// pathFault is what one of the pathKinds does to a direction of a link.
type pathFault struct {
	largest    int // of faultLarge
	connection int // of faultConnection
	loss       int // of faultLossy
}

func (w *World) drawPathFault(kind string) (f pathFault) {
	switch kind {
	case faultLarge:
		f.largest = 1000 + w.rng.IntN(packetBytes-1000)
	case faultConnection:
		f.connection = w.rng.IntN(1 + max(1, w.bulkMax/2))
	case faultLossy:
		f.loss = 50 + w.rng.IntN(250)
	}
	return f
}

func (f pathFault) String() string {
	switch {
	case f.largest > 0:
		return fmt.Sprintf("above %d bytes", f.largest)
	case f.loss > 0:
		return fmt.Sprintf("%d in 1000", f.loss)
	}
	return fmt.Sprint("number ", f.connection)
}

func (f pathFault) apply(w *World, from, to core.NodeID) {
	switch {
	case f.largest > 0:
		w.DropLarger(from, to, f.largest)
	case f.loss > 0:
		w.LosePackets(from, to, f.loss)
	default:
		w.StallConnection(from, to, f.connection)
	}
}

// padding returns the key of a client's message. It makes some messages exceed a packet.
func (w *World) padding() []byte {
	if w.network.large == 0 || !w.chance(w.network.large) {
		return nil
	}
	return make([]byte, packetBytes+w.rng.IntN(2*packetBytes))
}

// pathStorm adds a fault of a path to the random faults of a safety run, and schedules the next.
func (r *runner) pathStorm() {
	if r.calm {
		return
	}
	w := r.w
	order := w.rng.Perm(len(w.Nodes))
	n, peers := w.Nodes[order[0]].ID, order[1:2+w.rng.IntN(len(order)-1)]
	lasts := w.between(500*core.Millisecond, 6*core.Second)
	w.After(w.between(500*core.Millisecond, 4*core.Second), r.pathStorm)
	if w.chance(25) {
		r.fillLink(n, w.Nodes[peers[0]].ID, lasts)
		return
	}
	kind := pathKinds[w.rng.IntN(len(pathKinds))]
	f, directions := w.drawPathFault(kind), w.rng.IntN(3)
	w.fired(kind)
	for _, k := range peers {
		peer := w.Nodes[k].ID
		if directions != 0 {
			f.apply(w, n, peer)
		}
		if directions != 1 {
			f.apply(w, peer, n)
		}
		w.After(lasts, w.wire(n, peer).clearPathFaults)
	}
}

// fillLink measures the traffic on a link, and then limits its bandwidth so that this traffic uses 90 % of it.
func (r *runner) fillLink(a, b core.NodeID, lasts core.Time) {
	const measured = core.Second / 2
	w := r.w
	ab, ba := w.Carried(a, b), w.Carried(b, a)
	w.After(measured, func() {
		rate := max(w.Carried(a, b)-ab, w.Carried(b, a)-ba) * int(core.Second/measured)
		if r.calm || rate < 10*packetBytes {
			return
		}
		w.fired(fullLink)
		w.SetBandwidth(a, b, rate*10/9)
		w.After(lasts, func() { w.SetBandwidth(a, b, 0) })
	})
}

// endPathStorm ends all that pathStorm has begun.
func (w *World) endPathStorm() {
	w.eachWire(func(l *wire) {
		w.SetBandwidth(l.a.ID, l.b.ID, 0)
		l.clearPathFaults()
	})
}
