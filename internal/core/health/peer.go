package health

import (
	"slices"

	"trine/internal/core"
)

const (
	// doubtAfter is how long a peer may be quiet before it counts as unheard, at the default
	// failure timeout. It grows with the timeout.
	doubtAfter = 350 * core.Millisecond
	// doubtPast is how long after the failure timeout a peer is still doubted. A peer that has
	// not been declared failed by then is running, although this node cannot reach it.
	doubtPast = 2 * core.Second
	// heartbeatTimeouts is for how many failure timeouts other messages may replace
	// heartbeats. A busy node may read them late, but a peer that sends none makes no progress.
	heartbeatTimeouts = 3
)

// Peer is what the detector knows about another node.
type Peer struct {
	node core.NodeID
	run  core.Incarnation // 0 until a run of the node is known
	up   bool

	heard     core.Time // when its last message arrived
	beatAt    core.Time // when its last heartbeat arrived
	oneWayAt  core.Time // since when its reports show that it cannot work with this node; 0: they do not
	apartAt   core.Time // when it was last fenced, or this node isolated
	cutAt     core.Time // since when the link to it looks cut; 0: it does not
	lostAt    core.Time // when it was last listed in core.Health.Unreachable; 0: never
	stillLost bool      // there has been no contact with it since lostAt
	report    core.Health
	history   history
	delay     linkDelay
	outages   outages
	backoff   backoff
	transport transport
	stalls    stallHistory
	suspicion map[core.NodeID]core.Incarnation // the run that each other node suspects

	silent, gone, failed, introduced bool
}

// Heard records that a message from the peer has arrived.
func (p *Peer) Heard(now core.Time) { p.heard = max(p.heard, now) }

// Silent reports whether there has been no two-way contact for the failure timeout.
func (p *Peer) Silent() bool { return p.silent }

// Gone reports whether the peer's process has provably ended.
func (p *Peer) Gone() bool { return p.gone }

// Suspected reports whether this node alone would declare the peer failed.
func (p *Peer) Suspected() bool { return p.silent || p.gone }

// Failed reports whether this node and a majority of the voters suspect the peer.
func (p *Peer) Failed() bool { return p.failed }

// Reachable reports whether the peer is connected and not suspected.
func (p *Peer) Reachable() bool { return p.up && !p.silent && !p.failed }

// Supportable reports whether this node may support the peer's lease. Support ends a whole
// failure timeout before the peer becomes silent.
func (p *Peer) Supportable() bool { return !p.Suspected() && p.oneWayAt == 0 }

// Report returns the peer's latest report, or the zero value if it is not reachable.
func (p *Peer) Report() *core.Health {
	if !p.Reachable() {
		return &noReport
	}
	return &p.report
}

// Introduced reports whether the peer has sent a heartbeat on this connection. Until then its
// report is empty.
func (p *Peer) Introduced() bool { return p.introduced }

var noReport core.Health

// Connected records a new connection to a run of the peer, and reports whether that withdraws a
// suspicion.
func (p *Peer) Connected(now core.Time, run core.Incarnation) (withdrawn bool) {
	withdrawn = p.Suspected()
	p.Expect(now, run)
	p.up, p.transport = true, transport{connectedAt: now}
	return withdrawn
}

// Expect starts the failure timeout for a run of the peer, which need not be connected.
func (p *Peer) Expect(now core.Time, run core.Incarnation) {
	var report core.Health
	if run != p.run {
		p.backoff = backoff{}
	} else if p.report.Pace.Slow { // it must not regain its roles whenever a lossy link is established again
		report = core.Health{Demoted: p.report.Demoted, Penalty: p.report.Penalty, Pace: p.report.Pace}
	}
	p.backoff.resumed(now)
	p.run, p.heard, p.beatAt, p.oneWayAt = run, now, now, 0
	p.introduced = false
	p.silent, p.gone, p.report, p.history = false, false, report, history{}
}

// Disconnected records that the connection has ended.
func (p *Peer) Disconnected() { p.up = false }

// Exited records that the peer's process has ended, and reports whether that is news.
func (p *Peer) Exited() bool {
	news := !p.gone
	p.gone, p.stalls = true, stallHistory{}
	return news
}

// Told records what another node thinks of the peer.
func (p *Peer) Told(by core.NodeID, m *core.Suspect) {
	if m.Back {
		delete(p.suspicion, by)
	} else {
		p.suspicion[by] = m.Peer.Incarnation
	}
}

// hears reports whether the peer, by its latest report, receives messages from a node.
func (p *Peer) hears(n core.NodeID) bool { return !slices.Contains(p.report.Unheard, n) }

// reaches reports whether the peer, by its latest report, has two-way contact with a node.
func (p *Peer) reaches(n core.NodeID) bool { return p.hears(n) && !slices.Contains(p.report.OneWay, n) }
