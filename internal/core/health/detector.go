package health

import (
	"cmp"
	"slices"

	"trine/internal/core"
)

// Cluster is the membership that verdicts depend on, as the metadata has it.
type Cluster struct {
	Voters []core.Member
	Nodes  []core.NodeInfo
}

// Detector is the failure detector of one node.
type Detector struct {
	self    core.NodeID
	timeout core.Time
	peers   []*Peer // sorted by node

	report    core.Health // of this node
	history   history
	pace      pace
	resumedAt core.Time // when the process last ran again after a pause
	probedAt  core.Time
	faultyAt  core.Time // when the node was last seen slow, or its disk stalled
	unfit     bool      // something is wrong with this node now
	newCut    bool      // core.Health.Unreachable lists a peer for the first time since the last contact with it
	probation probation
	load      load
}

// New returns the detector of a node that uses the given failure timeout.
func New(self core.NodeID, timeout core.Time) *Detector {
	return &Detector{self: self, timeout: timeout, report: core.Health{Reported: true, Stats: core.DiskStats{Free: -1}}}
}

// SetTimeout changes the failure timeout.
func (d *Detector) SetTimeout(timeout core.Time) { d.timeout = timeout }

// Peer returns the state of another node, which is created on first use.
func (d *Detector) Peer(now core.Time, n core.NodeID) *Peer {
	i, found := d.find(n)
	if !found {
		p := &Peer{node: n, heard: now, beatAt: now, suspicion: map[core.NodeID]core.Incarnation{}}
		d.peers = slices.Insert(d.peers, i, p)
	}
	return d.peers[i]
}

func (d *Detector) find(n core.NodeID) (int, bool) {
	return slices.BinarySearchFunc(d.peers, n, func(p *Peer, n core.NodeID) int { return cmp.Compare(p.node, n) })
}

// lookup returns the state of another node, or nil if it is unknown.
func (d *Detector) lookup(n core.NodeID) *Peer {
	if i, found := d.find(n); found {
		return d.peers[i]
	}
	return nil
}

// Of returns the latest report of any node, including this one. It is the zero value for a node
// that is not reachable. The caller must not modify it.
func (d *Detector) Of(n core.NodeID) *core.Health {
	if n == d.self {
		return &d.report
	}
	if p := d.lookup(n); p != nil {
		return p.Report()
	}
	return &noReport
}

// ForgetSuspicionsOf drops what a node has said about others. It repeats them after it reconnects.
func (d *Detector) ForgetSuspicionsOf(n core.NodeID) {
	for _, p := range d.peers {
		delete(p.suspicion, n)
	}
}

// Paused records that this process did not run for a while. What peers sent meanwhile may still be
// unread, and a flush may have finished unnoticed, so no node is blamed for the pause.
func (d *Detector) Paused(now, duration core.Time) {
	for _, p := range d.peers {
		p.heard = min(p.heard+duration, now)
		p.beatAt = min(p.beatAt+duration, now)
		if p.oneWayAt != 0 {
			p.oneWayAt = min(p.oneWayAt+duration, now)
		}
	}
	d.resumedAt = now
}

// Heartbeat records a peer's heartbeat and the report in it.
func (d *Detector) Heartbeat(now core.Time, p *Peer, report *core.Health) {
	p.heard, p.beatAt, p.report, p.introduced = now, now, *report, true
	if report.Reported {
		p.history.add(sample{at: now, flush: flushCost(&report.Stats)})
	}
	// Nodes of a minority are all isolated, and still serve what needs no lease together.
	usable := p.hears(d.self) && (!report.Isolated || d.report.Isolated)
	if usable {
		p.oneWayAt = 0
	} else if p.oneWayAt == 0 {
		p.oneWayAt = now
	}
}

// CheckSilence decides whether a peer is silent, and reports whether that has changed.
func (d *Detector) CheckSilence(now core.Time, p *Peer) (changed bool) {
	limit := d.silenceLimit(now, p)
	silent := now-p.heard > limit || now-p.beatAt > heartbeatTimeouts*limit || p.oneWayAt != 0 && now-p.oneWayAt > limit
	if p.run == 0 || silent == p.silent {
		return false
	}
	p.silent = silent
	if silent {
		p.backoff.pending = p.overloaded()
	} else {
		p.backoff.resumed(now)
	}
	return true
}

// CheckFailure decides whether a peer has failed, and reports whether that has changed.
func (d *Detector) CheckFailure(p *Peer, voters []core.Member) (changed bool) {
	votes := 0
	for _, v := range voters {
		if v.Node == d.self {
			votes++
		} else if run, ok := p.suspicion[v.Node]; ok && run == p.run {
			if q := d.lookup(v.Node); q != nil && q.up {
				votes++
			}
		}
	}
	failed := p.Suspected() && votes > len(voters)/2
	changed, p.failed = failed != p.failed, failed
	return changed
}

// Doubted reports whether clients should not be sent to a peer: it has been quiet for a while, or
// has failed but is not fenced yet.
func (d *Detector) Doubted(now core.Time, p *Peer) bool {
	quiet := now - p.heard
	return p.run != 0 && (p.failed || quiet > d.doubtAfter() && quiet < d.timeout+doubtPast)
}

func (d *Detector) doubtAfter() core.Time {
	return max(doubtAfter, doubtAfter*(d.timeout/core.Millisecond)/1000)
}

// Evaluate renews this node's verdict on itself. Call it before each round of heartbeats.
func (d *Detector) Evaluate(now core.Now, c Cluster) {
	d.judgeConnections(now.Mono, c)
	d.judgeTransport(now.Mono)
	d.judgeLoad(now.Mono)
	d.countOutages(now.Mono, c)
	d.judgePace(now, c)
	d.judgeDisk(now)
	d.judgePenalty(now, c)
}

// SetLargeStates sets core.Health.LargeStates and core.Health.StateFull in this node's report.
func (d *Detector) SetLargeStates(large []core.StreamID, full bool) {
	d.report.LargeStates, d.report.StateFull = large, full
}

// SetLoneMetadata sets core.Health.LoneMetadata in this node's report.
func (d *Detector) SetLoneMetadata(lone bool) { d.report.LoneMetadata = lone }

// LeadershipMoved counts a leadership that this node has given up.
func (d *Detector) LeadershipMoved() {
	if d.report.Penalty > 0 {
		d.report.Moved++
	}
}

// majority reports whether more than half of the voters satisfy a condition.
func majority(voters []core.Member, ok func(core.NodeID) bool) bool {
	n := 0
	for _, v := range voters {
		if ok(v.Node) {
			n++
		}
	}
	return n > len(voters)/2
}
