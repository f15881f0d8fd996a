package health

import (
	"cmp"
	"slices"

	"trine/internal/core"
)

// The delay of a link is measured without messages of its own. Heartbeats echo each other's time, which gives the round trip
// on the control connection. They also announce what was written to each bulk connection, which shows how long data waits there.

const (
	// heartbeatInterval is the time between the heartbeats of a healthy peer.
	heartbeatInterval = 100 * core.Millisecond
	// A link that is silent for outageAfter is interrupted, not late. The failure timeout decides about it, however long it is.
	outageAfter = core.Second
	// baseDrift is the inverse of the rate at which a link's shortest round trip rises. A route that has become longer thus
	// counts as distance after a while.
	baseDrift = 1000
	// A link that carries less than idleLinkBytes between two heartbeats causes no queue, so it learns a new route quickly.
	idleLinkBytes = 2 << 10
	// lossyShare is the share of retransmitted packets from which a link is faulty. Congestion causes fewer.
	lossyShare = 0.08
	// countDecay is the factor by which a link's recent bytes and packets lose weight with each heartbeat.
	countDecay = 0.97
	// The share refers to at least packetsMin and at most packetsMax recent packets. Loss reduces the traffic, and the many
	// packets from before it would otherwise hide it.
	packetsMin, packetsMax = 20, 60
)

// linkDelay is what a node measures of the link to a peer. It outlasts the link's connections, which heavy loss can end.
type linkDelay struct {
	base   core.Time // the shortest round trip; 0: unknown
	excess core.Time // the longest one since the last evaluation, minus base
	mean   average
	idle   bool // see idleLinkBytes

	bytes, packets, retransmitted float64 // see countDecay
}

// announcement is a position in a bulk connection that a heartbeat has announced.
type announcement struct {
	at    core.Time
	bytes uint64
}

// Echo returns the value for Beat.Echo in the next heartbeat to the peer.
func (p *Peer) Echo(now core.Time) core.Time {
	if t := &p.transport; t.beatSent != 0 {
		return t.beatSent + now - t.beatReceived
	}
	return 0
}

// Timed records the times and byte counts in a peer's heartbeat.
func (p *Peer) Timed(now core.Time, b *core.Beat) {
	t, l := &p.transport, &p.delay
	if roundTrip := now - b.Echo; b.Echo != 0 && roundTrip > 0 {
		l.base = min(cmp.Or(l.base, roundTrip)+heartbeatInterval/baseDrift, roundTrip)
		l.excess = max(l.excess, roundTrip-l.base)
		if l.idle {
			l.base += (roundTrip - l.base) / 2
		}
	}
	t.beatSent, t.beatReceived = b.Sent, now
	for i, bytes := range b.Written {
		if 1+i < len(t.connections) && (i >= len(t.announced) || bytes > t.announced[i]) {
			c := &t.connections[1+i]
			c.unread = append(c.unread, announcement{now, bytes})
		}
	}
	p.Announced(b.Written)
}

// count adds what a link has carried since the last measurement.
func (d *Detector) count(p *Peer, stats []core.ConnectionStats) {
	var total core.ConnectionStats
	for _, s := range stats {
		total.Read, total.Written = total.Read+s.Read, total.Written+s.Written
		total.Acknowledged += s.Acknowledged
		total.Packets, total.Retransmitted = total.Packets+s.Packets, total.Retransmitted+s.Retransmitted
	}
	last, l := p.transport.total, &p.delay
	received, sent := int64(total.Read-last.Read), int64(total.Written-last.Written)
	if total.Acknowledged != 0 { // buffers accept a burst much faster than the link can carry it
		sent = int64(total.Acknowledged - last.Acknowledged)
	}
	d.pace.totals.received += received
	d.pace.totals.sent += sent
	l.bytes += float64(received + sent)
	l.packets += float64(total.Packets - last.Packets)
	l.retransmitted += float64(total.Retransmitted - last.Retransmitted)
	p.transport.total = total
	p.transport.received += received
	p.transport.sent += sent
}

// backlog returns for how long the oldest announced bytes were unread at the last measurement.
func (t *transport) backlog() (age core.Time) {
	for i := range t.connections {
		c := &t.connections[i]
		c.unread = slices.DeleteFunc(c.unread, func(a announcement) bool { return a.bytes <= c.read })
		if len(c.unread) > 0 {
			age = max(age, t.measuredAt-c.unread[0].at)
		}
	}
	return age
}

// sampleLinks fills in core.Pace.Links.
func (d *Detector) sampleLinks(now core.Time) {
	most, carried := 0.0, int64(0)
	for _, p := range d.peers {
		l, t := &p.delay, &p.transport
		weight := min(countDecay, packetsMax/max(l.packets, 1))
		l.bytes, l.packets, l.retransmitted = l.bytes*countDecay, l.packets*weight, l.retransmitted*weight
		most, carried = max(most, l.bytes), max(carried, t.received, t.sent)
		l.idle, t.received, t.sent = t.received+t.sent < idleLinkBytes, 0, 0
	}
	d.pace.totals.link += carried
	links := make([]core.LinkPace, 0, len(d.peers))
	for _, p := range d.peers {
		l := &p.delay
		// A peer of an earlier release does not report its other links, so it is unknown which end causes a delay.
		if p.Reachable() && p.introduced && now-p.heard <= outageAfter && p.report.Pace.Local != 0 {
			delay := max(l.excess, now-p.beatAt-heartbeatInterval) + p.transport.backlog()
			links = append(links, core.LinkPace{Node: p.node, Time: l.mean.add(delay), Main: l.bytes >= most/2, Lossy: l.lossy()})
		} else if p.failed {
			l.mean = average{}
		}
		l.excess = 0
	}
	d.report.Pace.Links = links
}

func (l *linkDelay) lossy() bool { return l.retransmitted >= lossyShare*max(l.packets, packetsMin) }

// networkDelay returns the delay that this node's network adds to replicated writes, and whether packets are lost.
//
// A late link can be the fault of either end. It counts against this node only if the peer is on time otherwise, and
// if no other link that carries as much is on time. Two nodes that work only with each other cannot be told apart by
// that, so their idle links decide. If all peers are late, this node shares their delay, but never exceeds it.
func (d *Detector) networkDelay() (delay core.Time, lossy bool) {
	var links []core.LinkPace
	var shared []core.Time // the delays of the links to late peers, as far as those have them too
	mains, witnessed := 0, false
	for _, l := range d.report.Pace.Links {
		l = d.bothEnds(d.self, l)
		if theirs := d.timeWithout(l.Node, d.self); theirs > lateAbove {
			shared = append(shared, min(l.Time, theirs))
			continue
		}
		witnessed = witnessed || l.Main && slices.ContainsFunc(d.Of(l.Node).Pace.Links, func(o core.LinkPace) bool {
			return o.Node != d.self && o.Main
		})
		if links = append(links, l); l.Main {
			mains++
		}
	}
	if len(links) == 0 && len(shared) > 1 {
		return slices.Min(shared), false
	}
	if mains == 0 || len(links) < 2 && !witnessed && !d.report.SlowBy(core.NetworkResource) {
		return 0, false
	}
	if mains > 1 || witnessed {
		links = slices.DeleteFunc(links, func(l core.LinkPace) bool { return !l.Main })
	}
	delay, lossy = links[0].Time, true
	for _, l := range links {
		delay, lossy = min(delay, l.Time), lossy && l.Lossy
	}
	return delay, lossy
}

// bothEnds combines a node's measurements of a link with those of the other end.
func (d *Detector) bothEnds(n core.NodeID, l core.LinkPace) core.LinkPace {
	for _, back := range d.Of(l.Node).Pace.Links {
		if back.Node == n {
			l.Time, l.Lossy = max(l.Time, back.Time), l.Lossy || back.Lossy
		}
	}
	return l
}

// timeWithout returns how long a peer takes for replicated writes, apart from those that involve another node.
func (d *Detector) timeWithout(peer, other core.NodeID) core.Time {
	var best core.LinkPace
	h := d.Of(peer)
	for _, l := range h.Pace.Links {
		l = d.bothEnds(peer, l)
		if l.Node != other && (best.Node == 0 || l.Main && !best.Main || l.Main == best.Main && l.Time < best.Time) {
			best = l
		}
	}
	return cmp.Or(h.Pace.Local, flushCost(&h.Stats)) + best.Time
}
