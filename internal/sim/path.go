package sim

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/pace"
)

// A path models what TCP makes of a network: connections share the bandwidth packet by packet, and a lost packet
// delays everything behind it on its connection. It has no congestion window, so loss does not lower the throughput.
const (
	packetBytes    = 1448                  // the payload of a full packet
	routerQueue    = 20 * core.Millisecond // the router queues at most what it can send in this time
	retransmitMin  = 200 * core.Millisecond
	heartbeatEvery = 100 * core.Millisecond
	writeGrace     = 2 * core.Second // what a node adds to the failure timeout before it gives up a connection

	// handshakeTrips counts one-way trips: a round trip to connect and one to greet, first for the control connection
	// and then for the bulk connections, and the final frame.
	handshakeTrips = 9
)

// Keys of Report.Fired.
const (
	packetLost    = "packet lost"
	writeTimedOut = "write timed out"
)

// netPath is one direction of a wire.
type netPath struct {
	bandwidth int // in bytes per second; 0: unlimited
	turnBytes int // what a connection sends in its turn, if that is less than a full packet
	pathFaults

	connections [1 + pace.BulkMax]connection
	next        int       // the connection whose turn it is
	idleAt      core.Time // when the router will have sent all that it has queued
	scheduled   bool      // transmit will be called again
	carried     int       // bytes that the router has accepted

	resentAt core.Time // when the last lost packet of a bulk connection is sent again
	waited   core.Time // how long the path has been idle before such retransmissions
}

// pathFaults last until World.Reconnect.
type pathFaults struct {
	largest int // a write of more bytes is lost; 0: no limit
	loss    int // packets in a thousand
	stalled [1 + pace.BulkMax]bool
}

// connection is one direction of a TCP connection.
type connection struct {
	queue     []parcel  // the send buffer
	blocked   bool      // the first packet of the queue never arrives
	blockedAt core.Time // since when
	wroteAt   core.Time // messages that are sent at the same moment are one write
	written   int       // the bytes of that write

	numbered, delivered int      // see parcel.seq
	early               []parcel // arrived before an earlier parcel
}

// write records that a parcel was written to its connection.
func (l *wire) write(p *parcel) {
	c := &l.paths[l.direction(p.from)].connections[p.connection]
	if c.wroteAt != l.w.now {
		c.wroteAt, c.written = l.w.now, 0
	}
	c.written += len(p.data)
	c.numbered++
	p.seq, p.write = c.numbered, c.written
}

// enqueue adds a parcel to the send buffer of its connection. One that a cut has held goes before later ones.
func (l *wire) enqueue(p parcel) {
	dir := l.direction(p.from)
	c := &l.paths[dir].connections[p.connection]
	i := len(c.queue)
	for i > 0 && c.queue[i-1].n > p.n {
		i--
	}
	p.unsent = len(p.data)
	c.queue = slices.Insert(c.queue, i, p)
	l.transmit(dir)
}

// transmit moves packets to the router, one from each connection in turn, until its queue is full.
func (l *wire) transmit(dir int) {
	h, now := &l.paths[dir], l.w.now
	h.waited += max(min(now, h.resentAt)-h.idleAt, 0)
	h.idleAt = max(h.idleAt, now)
	for idle := 0; idle <= l.bulk; h.next = (h.next + 1) % (l.bulk + 1) {
		if h.idleAt-now >= routerQueue {
			l.transmitLater(dir)
			return
		}
		if idle++; l.transmitPacket(h, h.next) {
			idle = 0
		}
	}
}

func (l *wire) transmitLater(dir int) {
	h := &l.paths[dir]
	if h.scheduled {
		return
	}
	h.scheduled = true
	l.w.After(h.idleAt-l.w.now-routerQueue/2, func() {
		h.scheduled = false
		l.transmit(dir)
	})
}

// transmitPacket reports whether the connection had a packet to send.
func (l *wire) transmitPacket(h *netPath, index int) bool {
	c := &h.connections[index]
	if len(c.queue) == 0 || c.blocked {
		return false
	}
	p := &c.queue[0]
	if h.stalled[index] || h.largest > 0 && p.write > h.largest {
		l.block(c, p.from)
		return false
	}
	size := p.unsent
	if h.bandwidth > 0 {
		size = min(size, cmp.Or(h.turnBytes, packetBytes))
		h.idleAt += core.Time(size) * core.Second / core.Time(h.bandwidth)
	}
	h.carried += size
	if p.unsent -= size; p.unsent == 0 {
		delay := l.retransmissions(h, p)
		if delay > 0 && delay > p.from.writeTimeout() {
			l.w.trace("link %d-%d: connection %d of node %d retransmits for %s", l.a.ID, l.b.ID, index, p.from.ID, seconds(delay))
			l.timeOutWrite(p.from, func() bool { return true })
		}
		departs := h.idleAt + delay
		if index > 0 {
			h.resentAt = max(h.resentAt, departs)
		}
		l.propagate(*p, departs)
		*p = parcel{}
		c.queue = c.queue[1:]
	}
	return true
}

// block stops a connection. The sender ends the whole link if that lasts.
func (l *wire) block(c *connection, sender *Node) {
	since := l.w.now
	c.blocked, c.blockedAt = true, since
	l.firstBlocked = cmp.Or(l.firstBlocked, since)
	l.w.trace("link %d-%d: a connection of node %d is blocked", l.a.ID, l.b.ID, sender.ID)
	l.timeOutWrite(sender, func() bool { return c.blocked && c.blockedAt == since })
}

// timeOutWrite ends the link if a packet that is sent now is still unacknowledged after the sender's write timeout,
// as TCP_USER_TIMEOUT does on a real node.
func (l *wire) timeOutWrite(sender *Node, unacknowledged func() bool) {
	gen := l.gen
	l.w.After(sender.writeTimeout(), func() {
		if l.gen == gen && unacknowledged() {
			l.w.Fired[writeTimedOut]++
			l.needsProbe = true
			l.end(writeTimedOut)
		}
	})
}

func (n *Node) writeTimeout() core.Time { return n.failureTimeout().Wait + writeGrace }

func (n *Node) failureTimeout() core.FailureTimeout {
	return core.DecodeFailureTimeout(n.Docs[core.FailureTimeoutKey].Value)
}

// retransmissions returns how long random loss delays a parcel. The sender notices the first two losses of a packet
// from the acknowledgments of later ones, which on the control connection come with the next heartbeat. Otherwise it
// waits for a timeout, which doubles with every further loss.
func (l *wire) retransmissions(h *netPath, p *parcel) (longest core.Time) {
	count := l.count(p)
	count.packets += uint64(1 + (len(p.data)-1)/packetBytes)
	if h.loss == 0 {
		return 0
	}
	roundTrip := 2*l.latency + core.Millisecond
	for following := (len(p.data) - 1) / packetBytes; following >= 0; following-- {
		delay, timeout := core.Time(0), retransmitMin+roundTrip
		for losses := 0; delay < core.FailureTimeoutMax && l.w.rng.IntN(1000) < h.loss; losses++ {
			l.w.Fired[packetLost]++
			count.packets++
			count.retransmitted++
			switch {
			case losses < 2 && following >= 3:
				delay += roundTrip
			case losses < 2 && p.connection == 0:
				delay += roundTrip + heartbeatEvery
			default:
				delay, timeout = delay+timeout, 2*timeout
			}
		}
		longest = max(longest, delay)
	}
	return longest
}

// receive delivers the parcels of a connection in the order in which they were written.
func (l *wire) receive(p parcel) {
	c := &l.paths[l.direction(p.from)].connections[p.connection]
	if p.seq != c.delivered+1 {
		i, _ := slices.BinarySearchFunc(c.early, p.seq, func(e parcel, seq int) int { return e.seq - seq })
		c.early = slices.Insert(c.early, i, p)
		return
	}
	c.delivered++
	p.deliver()
	for len(c.early) > 0 && c.early[0].seq == c.delivered+1 {
		c.delivered++
		c.early[0].deliver()
		c.early = c.early[1:]
	}
}

// clearPathFaults lets blocked connections continue.
func (l *wire) clearPathFaults() {
	for dir := range l.paths {
		h := &l.paths[dir]
		h.pathFaults = pathFaults{loss: l.w.network.loss}
		for i := range h.connections {
			h.connections[i].blocked = false
		}
		l.transmit(dir)
	}
}

// resetConnections discards the state of the link's connections. Their lasting faults remain.
func (l *wire) resetConnections() {
	if !l.physical {
		return
	}
	for dir := range l.paths {
		clear(l.paths[dir].connections[:])
		clear(l.last[dir][:])
	}
}

// handshakeLeft returns the time until the link is established. It begins a handshake if none is under way.
func (l *wire) handshakeLeft() core.Time {
	if runs := [2]int{l.a.run, l.b.run}; l.handshakeRuns != runs || l.handshakeEnds < l.w.now {
		l.handshakeRuns, l.handshakeEnds = runs, l.w.now+handshakeTrips*l.latency
	}
	return l.handshakeEnds - l.w.now
}
