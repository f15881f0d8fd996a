package health

import (
	"slices"

	"trine/internal/core"
)

// A path that drops large packets stalls the connections that carry data, while heartbeats still pass. Each heartbeat
// therefore says how many bytes its sender has written to each bulk connection, and the receiver compares that with
// what it has read. The node closes a link with a stalled connection, and connects again only when a probe passes.
// Until then the link is down, and the rules for unreachable nodes apply.

const (
	// stallGrace is how much longer than the failure timeout a connection may be stalled. It allows for
	// retransmissions on a congested link.
	stallGrace = 500 * core.Millisecond
	// pauseMax limits how long a link stays closed after it has stalled despite a successful probe.
	pauseMax = core.Minute
	// lossMemory is how long evidence of lost packets is reported. It exceeds the duration of two failed handshakes.
	lossMemory = 12 * core.Second
	// linkProbeGap is the shortest time between two probes of a working link.
	linkProbeGap = 2 * core.Second
	// busyLinkProbeGap replaces it after busyLinkProbes consecutive probes of a link that carries other data.
	// Congestion makes links suspect again and again, and probes must not take the bandwidth that is left.
	busyLinkProbeGap = core.Minute
	busyLinkProbes   = 4
)

// transport is the state of the current connections to a peer.
type transport struct {
	connectedAt core.Time
	measuredAt  core.Time
	connections []connection // as in core.LinkStats
	written     []uint64     // by this node, to each bulk connection
	announced   []uint64     // written by the peer, according to its last heartbeat; empty for an earlier release
	closing     bool         // a reset has been requested
	probed      bool         // the link was probed for the trouble that the peer has now
	probedAt    core.Time
	probedBytes uint64 // bulkBytes at that time
	probes      int    // since the link was last idle, or needed no probe for twice busyLinkProbeGap

	// See linkdelay.go.
	beatSent, beatReceived core.Time            // the last heartbeat's time by the peer's clock, and by this node's
	total                  core.ConnectionStats // of all connections
	received, sent         int64                // since the last evaluation
}

// connection tracks the progress of incoming data.
type connection struct {
	read      uint64
	stalled   core.Time // for how long data has been due without progress, while other data arrived
	checkedAt core.Time // when stalled was last updated
	unread    []announcement
}

// stallHistory is the part of a peer's record that outlasts its connections.
type stallHistory struct {
	lossAt   core.Time // the last evidence that large packets are lost; 0: none
	wasReset bool      // the previous link was closed because of a stall
	pauses   probation
}

// Announced records the byte counts in a peer's heartbeat.
func (p *Peer) Announced(written []uint64) {
	p.transport.announced = append(p.transport.announced[:0], written...)
}

// Written returns the byte counts for the next heartbeat to the peer. They are valid until MeasuredLinks is called.
func (p *Peer) Written() []uint64 { return p.transport.written }

// ProbeFailed records that a handshake with the peer succeeded, but the probe after it did not.
func (p *Peer) ProbeFailed(now core.Time) { p.stalls.lossAt = now }

// MeasuredLinks records the progress of the node's connections, and returns the links that must be closed.
func (d *Detector) MeasuredLinks(now core.Time, stats *core.NetworkStats) (resets []core.LinkReset) {
	totals, clients := &d.pace.totals, d.pace.clients
	totals.received += int64(stats.Clients.Received - clients.Received)
	totals.sent += int64(stats.Clients.Sent - clients.Sent)
	d.pace.clients = stats.Clients
	for _, l := range stats.Links {
		p := d.lookup(l.Node)
		if p == nil || !p.up || p.transport.closing {
			continue
		}
		t := &p.transport
		d.count(p, l.Connections)
		if t.measure(now, l.Connections) {
			p.Heard(t.measuredAt) // a part of a large message counts like a whole one
		}
		t.measuredAt = now
		if t.longestStall() > d.timeout+stallGrace {
			t.closing = true
			resets = append(resets, core.LinkReset{Node: p.node, Pause: d.pauseAfterStall(now, p)})
		}
	}
	return resets
}

// measure updates how long each connection has been stalled. Time counts only while another connection proves that
// the peer is running: the control connection for a bulk connection, and the other way around. Thus a paused process
// or a complete outage does not count, and neither does a slow link on which any byte arrives. It reports whether
// bulk data has arrived since the last measurement.
func (t *transport) measure(now core.Time, stats []core.ConnectionStats) (bulkMoved bool) {
	if len(t.connections) != len(stats) {
		t.connections, t.written = make([]connection, len(stats)), make([]uint64, len(stats)-1)
	}
	controlMoved := stats[0].Read != t.connections[0].read
	for i, s := range stats[1:] {
		c := &t.connections[1+i]
		t.written[i], bulkMoved = s.Written, bulkMoved || s.Read != c.read
		c.update(now, s, i < len(t.announced) && t.announced[i] > s.Read, controlMoved)
	}
	t.connections[0].update(now, stats[0], len(t.announced) > 0, bulkMoved)
	return bulkMoved
}

func (c *connection) update(now core.Time, s core.ConnectionStats, due, peerRuns bool) {
	switch {
	case s.Read != c.read || !s.Reading || !due:
		c.read, c.stalled, c.checkedAt = s.Read, 0, now
	case peerRuns:
		c.stalled += min(now-c.checkedAt, doubtAfter) // a longer gap may be a pause of either process
		c.checkedAt = now
	}
}

func (t *transport) longestStall() (longest core.Time) {
	for _, c := range t.connections {
		longest = max(longest, c.stalled)
	}
	return longest
}

// pauseAfterStall returns how long a stalled link must stay closed. The first stall may be an accident, so the nodes
// reconnect at once. If the new link stalls immediately too, probes do not reveal the fault, and without a pause the
// peer would never become unreachable.
func (d *Detector) pauseAfterStall(now core.Time, p *Peer) core.Time {
	h := &p.stalls
	relapse := h.wasReset && now-p.transport.connectedAt <= 3*d.timeout+stallGrace
	if h.wasReset = true; !relapse {
		return 0
	}
	h.pauses.begin(now)
	pause := max(min(h.pauses.length, pauseMax), 3*d.timeout)
	h.pauses.ends = now + pause
	return pause
}

// judgeTransport fills in the peers whose data is overdue, and those that are cut off by the loss of large packets.
// Only a failed probe is evidence of that, because an overloaded node also makes data overdue.
func (d *Detector) judgeTransport(now core.Time) {
	r := &d.report
	r.Overdue, r.LargePacketsLost = nil, nil
	for _, p := range d.peers {
		h := &p.stalls
		if p.up {
			h.lossAt = 0
		}
		switch {
		case p.up && p.transport.longestStall() > d.doubtAfter():
			r.Overdue = append(r.Overdue, p.node)
		case p.up && !slices.Contains(p.report.Overdue, d.self):
			h.wasReset = h.wasReset && now-p.transport.connectedAt <= 3*d.timeout+stallGrace
		case h.lossAt != 0 && now-h.lossAt < lossMemory && now-p.heard > d.doubtAfter():
			r.LargePacketsLost = append(r.LargePacketsLost, p.node)
		}
	}
}

// LinksToProbe returns the peers whose links this node should probe in both directions now: both ends of a link between two
// other nodes that has just become suspect. Their leaderships may move to this node, and a fault on its own idle
// links would otherwise be found only then, and stop clients for a second time.
func (d *Detector) LinksToProbe(now core.Time, c Cluster) (nodes []core.NodeID) {
	var suspect []core.NodeID
	for _, p := range d.peers {
		for _, list := range [...][]core.NodeID{p.report.Overdue, p.report.Unheard} {
			for _, other := range list {
				if d.canProbe(now, p) && d.canProbe(now, d.lookup(other)) {
					suspect = append(suspect, p.node, other)
				}
			}
		}
	}
	for _, p := range d.peers {
		switch t := &p.transport; {
		case !slices.Contains(suspect, p.node):
			t.probed = false
		case !t.probed && t.beginProbe(now):
			t.probed = true
			if !isWitness(c, d.self) && !isWitness(c, p.node) { // a witness carries no messages
				nodes = append(nodes, p.node)
			}
		}
	}
	return nodes
}

// beginProbe records a probe and returns true, unless the previous one is too recent. The link counts as idle if it
// has since carried no more than that probe, its answer, and the size of one probe message per second.
func (t *transport) beginProbe(now core.Time) bool {
	elapsed, bytes := now-t.probedAt, t.bulkBytes()
	if elapsed < linkProbeGap {
		return false
	}
	idleBytes := (2*uint64(len(t.written)) + uint64(elapsed/core.Second)) * uint64(len(core.ProbePadding))
	if bytes-t.probedBytes <= idleBytes || elapsed >= 2*busyLinkProbeGap {
		t.probes = 0
	}
	if t.probes >= busyLinkProbes && elapsed < busyLinkProbeGap {
		return false
	}
	t.probedAt, t.probedBytes, t.probes = now, bytes, t.probes+1
	return true
}

// bulkBytes returns how much the bulk connections have carried in both directions.
func (t *transport) bulkBytes() (bytes uint64) {
	for i, written := range t.written {
		bytes += written + t.connections[1+i].read
	}
	return bytes
}

// canProbe reports whether a peer understands probes, and has been connected for long enough that it should have its
// other links too.
func (d *Detector) canProbe(now core.Time, p *Peer) bool {
	return d.inContact(now, p) && len(p.transport.announced) > 0 && now-p.transport.connectedAt > d.timeout
}

func isWitness(c Cluster, n core.NodeID) bool {
	return slices.ContainsFunc(c.Nodes, func(i core.NodeInfo) bool { return i.Node == n && i.Witness })
}
