package sim

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/pace"
	"trine/internal/core/shard"
	"trine/internal/peerwire"
)

// wire is the network between two nodes: a control connection and bulk connections, in order within each.
type wire struct {
	w    *World
	a, b *Node
	up   bool
	bulk int // the number of bulk connections
	gen  int // of the connections; what is of an older one is lost
	// Cuts are silent: what is sent waits, as it does in a TCP connection, until the
	// cut ends or the connection is given up.
	cutAB, cutBA bool
	refuse       bool    // a cut that resets and refuses
	dropped      [2]bool // by direction: a cut that lasts until World.Reconnect
	held         []parcel
	sent         int                            // counts parcels
	late         core.Time                      // every batch takes so much longer
	slow         core.Time                      // every answer, vote and beat takes so much longer
	bulkBytes    [2]int                         // sent on the bulk connections, by direction
	ending       int                            // ends that have not noticed yet that the connections ended
	last         [2][1 + pace.BulkMax]core.Time // when the last parcel arrives, by direction and connection

	// A physical wire has a latency, a bandwidth or packet loss, and sends its parcels through paths.
	physical      bool
	paths         [2]netPath // by direction
	latency       core.Time
	handshakeEnds core.Time
	handshakeRuns [2]int // of the nodes in that handshake

	stallState
}

type parcel struct {
	from, to   *Node
	connection int // see pace.Route
	data       []byte
	n          int // its place among all that were sent

	// These are set on a physical wire.
	seq    int // its place on the connection, from 1
	write  int // the size of the write that contains it, up to its end
	unsent int // bytes
}

func (l *wire) other(n *Node) *Node {
	if n == l.a {
		return l.b
	}
	return l.a
}

// direction returns the index of what from sends: 0 for a, 1 for b.
func (l *wire) direction(from *Node) int {
	if from == l.a {
		return 0
	}
	return 1
}

func (l *wire) cut(from *Node) bool {
	if from == l.a {
		return l.cutAB || l.dropped[0]
	}
	return l.cutBA || l.dropped[1]
}

// faulty reports whether the wire has a lasting fault in either direction.
func (l *wire) faulty() bool {
	healthy := pathFaults{loss: l.w.network.loss}
	return l.dropped != [2]bool{} || l.paths[0].pathFaults != healthy || l.paths[1].pathFaults != healthy
}

// dial tries to set the connections up.
func (l *wire) dial(from *Node) {
	to := l.other(from)
	if l.up || !from.up {
		return
	}
	if from.paused {
		from.redial(l, l.w.redialPause(10*core.Millisecond, from.held))
		return
	}
	if l.dropped != [2]bool{} { // not even a refusal gets through
		from.redial(l, 100*core.Millisecond)
		return
	}
	if l.refuse || !to.up {
		run := from.run
		l.w.After(2*l.latency+l.w.between(100*core.Microsecond, core.Millisecond), func() {
			if from.up && from.run == run && !l.up && (!to.up && !l.refuse) && to.was.Incarnation != 0 {
				from.push(shard.Event{Kind: shard.LinkDown, Peer: to.was, Gone: true})
			}
		})
		from.redial(l, l.w.redialPause(5*core.Millisecond, !to.up && l.w.now-to.ended > 100*core.Millisecond))
		return
	}
	if from.lost || to.lost || l.cutAB || l.cutBA || to.paused || l.ending > 0 {
		from.redial(l, l.w.between(core.Millisecond, 100*core.Millisecond))
		return
	}
	if from.refused(to) || to.refused(from) {
		from.redial(l, 5*core.Millisecond)
		return
	}
	if l.a.reminded(l.b) || l.b.reminded(l.a) {
		from.redial(l, 5*core.Millisecond) // the node that has just ended will be back
		return
	}
	if wait := l.handshakeLeft(); wait > 0 {
		from.redial(l, wait)
		return
	}
	if l.failsProbe(from) {
		return
	}
	l.resetConnections()
	l.up, l.bulk, l.stallState = true, 1, stallState{}
	if l.w.bulkMax > 1 { // nodes may offer another number with every handshake
		l.bulk += l.w.rng.IntN(l.w.bulkMax)
	}
	l.gen++
	l.w.trace("link %d-%d up", l.a.ID, l.b.ID)
	from.push(shard.Event{Kind: shard.LinkUp, Peer: to.self})
	to.push(shard.Event{Kind: shard.LinkUp, Peer: from.self})
}

// redialPause returns the time until the next attempt to connect. Light worlds save futile attempts.
func (w *World) redialPause(usual core.Time, futile bool) core.Time {
	if w.light && futile {
		return 100 * core.Millisecond
	}
	return usual
}

// end ends the connections: what is on the way is lost.
func (l *wire) end(why string) {
	if !l.up {
		return
	}
	l.up = false
	l.gen++
	l.held = nil
	l.resetConnections()
	l.w.trace("link %d-%d down: %s", l.a.ID, l.b.ID, why)
	gen := l.gen
	l.w.After(3*core.Second, func() {
		if l.gen == gen {
			l.a.without[l.b.ID], l.b.without[l.a.ID] = l.w.now, l.w.now
		}
	})
	for _, n := range []*Node{l.a, l.b} {
		n, other, run := n, l.other(n).self, n.run
		l.ending++
		l.w.After(l.latency+l.w.between(50*core.Microsecond, 2*core.Millisecond), func() {
			l.ending--
			if n.up && n.run == run {
				n.push(shard.Event{Kind: shard.LinkDown, Peer: other})
				n.redial(l, core.Millisecond)
			}
		})
	}
}

// send puts a message on its way, as bytes.
func (l *wire) send(from *Node, lane core.Lane, m core.Message) {
	if !l.up {
		return
	}
	m = l.w.lies.send(from, l.other(from), m)
	pace.Route(lane, m, l.bulk, func(connection int, m core.Message) { l.sendOn(from, connection, m) })
}

func (l *wire) sendOn(from *Node, connection int, m core.Message) {
	l.sent++
	l.w.scratch = peerwire.Append(l.w.scratch[:0], m)
	p := parcel{from: from, to: l.other(from), connection: connection, data: slices.Clone(l.w.scratch), n: l.sent}
	l.count(&p).written += uint64(len(p.data))
	if l.physical {
		l.write(&p)
	}
	l.w.largest = max(l.w.largest, len(p.data))
	switch m := m.(type) {
	case *core.Filled:
		l.w.filled += len(p.data)
	case *core.Replicate:
		if slices.ContainsFunc(m.Entries, func(e core.Entry) bool { return e.Kind == core.EntryCleaned }) {
			l.w.Fired[forgotten]++
		}
	}
	if l.cut(from) {
		l.w.lies.cut(l, from, m)
		l.held = append(l.held, p)
		return
	}
	l.carry(p)
}

// If a link has several bulk connections, one of retransmitEvery messages on them is delayed as by a lost packet.
const (
	retransmitEvery   = 500
	connectionDelayed = "bulk connection delayed"
)

func (l *wire) carry(p parcel) {
	if p.connection > 0 {
		l.bulkBytes[l.direction(p.from)] += len(p.data)
	}
	if l.physical {
		l.enqueue(p)
	} else {
		l.propagate(p, l.w.now)
	}
}

// propagate schedules the arrival of a parcel whose last packet departs at the given time.
func (l *wire) propagate(p parcel, departs core.Time) {
	dir := l.direction(p.from)
	at := departs + l.latency + l.w.between(30*core.Microsecond, 200*core.Microsecond)
	if l.paths[dir].bandwidth == 0 {
		at += core.Time(len(p.data))
	}
	if p.connection > 0 {
		at += l.late
		if l.bulk > 1 && l.w.rng.IntN(retransmitEvery) == 0 { // the other connections overtake this one
			l.w.Fired[connectionDelayed]++
			at += l.w.between(0, 200*core.Millisecond)
		}
	} else {
		at += l.slow
	}
	if !l.w.even && l.w.chance(2) {
		at += l.w.between(0, 20*core.Millisecond)
	}
	at = max(at, l.last[dir][p.connection]+1)
	l.last[dir][p.connection] = at
	gen := l.gen
	l.w.After(at-l.w.now, func() {
		if l.gen != gen || !l.up || !p.to.up {
			return
		}
		switch {
		case l.cut(p.from):
			l.held = append(l.held, p)
		case p.seq > 0:
			l.receive(p)
		default:
			p.deliver()
		}
	})
}

func (p *parcel) deliver() {
	p.to.w.wire(p.from.ID, p.to.ID).count(p).delivered += uint64(len(p.data))
	m, err := peerwire.Decode(p.data)
	if err != nil {
		panic(fmt.Sprintf("what link encoded it must decode: %v", err))
	}
	p.to.push(shard.Event{Kind: shard.Message, Peer: p.from.self, Msg: m})
}

// heal ends a cut: what was held arrives now.
func (l *wire) heal() {
	l.cutAB, l.cutBA, l.refuse = false, false, false
	held := l.held
	l.held = nil
	// What was on its way when the cut began was held after what was sent later.
	slices.SortFunc(held, func(a, b parcel) int { return a.n - b.n })
	for _, p := range held {
		l.carry(p)
	}
}
