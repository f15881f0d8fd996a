package peers

import (
	"trine/internal/core"
	"trine/internal/core/clustertime"
	"trine/internal/core/health"
	"trine/internal/core/pace"
	"trine/internal/core/shard/metadata"
	"trine/internal/core/shard/step"
)

// Peer is another node.
type Peer struct {
	*health.Peer
	Node           core.NodeID
	ID             core.Peer // of its last known process
	Up             bool      // it is connected
	FirstSeen      core.Time // when its current process first connected
	DisconnectedAt core.Time
	Registered     core.Revision // since which the metadata shows it as alive, or 0
	Verdict        Verdict       // of its last report

	clock               clustertime.Peer
	clockOffset         core.Stamp // as published
	heartbeats          uint64
	unanswered          bool // see core.NodeInfo.Unanswered
	lowOnSpace          bool
	spaceFreedAt        core.Time // when lowOnSpace last ended, or 0
	spaceRelapsed       bool      // it ended twice within spaceRelapseWithin, and spaceProbation has not passed since
	doubted, unreliable bool      // as published
}

// Set is the state of all peers, and of this node's own health.
type Set struct {
	All        []*Peer // by node
	Detector   *health.Detector
	Verdict    Verdict // of this node's last report
	LowOnSpace bool    // this node's disk is almost full
	Isolated   bool    // this node hears no majority, or has lost its lease
	Penalized  bool    // some node has a penalty, or a reachable peer is low on space
	CutEpoch   uint32  // counts the changes of Verdict.Unreachable

	loop        *step.Loop
	meta        *metadata.Store
	time        clockState
	byNode      map[core.NodeID]*Peer
	published   map[core.NodeID]presence
	publishedAt core.Time
	settledAt   core.Time // see settleTime; 0 once that has been reported
}

// New returns an empty set.
func New(l *step.Loop, meta *metadata.Store) *Set {
	return &Set{Detector: health.New(meta.Self.Node, core.FailureTimeoutMin), loop: l, meta: meta,
		byNode: map[core.NodeID]*Peer{}, published: map[core.NodeID]presence{}}
}

// Get returns a peer, or nil.
func (s *Set) Get(n core.NodeID) *Peer { return s.byNode[n] }

// Connected returns a peer if the given process of it is connected, and otherwise nil.
func (s *Set) Connected(n core.NodeID, process core.Incarnation) *Peer {
	if p := s.byNode[n]; p != nil && p.Up && p.ID.Incarnation == process {
		return p
	}
	return nil
}

// Send adds a message to the turn of a loop, unless the node is disconnected.
func (s *Set) Send(l *step.Loop, to core.NodeID, m core.Message) {
	if p := s.byNode[to]; p != nil && p.Up {
		l.Out.Sends = append(l.Out.Sends, step.Send{To: to, Lane: p.laneOf(m, s.Verdict.Slow), Msg: m})
	}
}

// expeditedBytesMax is the largest append of metadata that may delay heartbeats.
const expeditedBytesMax = 256 << 10

// laneOf is like pace.LaneOf. The bulk connections are congested if the peer is overloaded or either node is slow, so the
// metadata then uses the control connection. If an append overtakes another one because of that, Raft sends their entries again.
func (p *Peer) laneOf(m core.Message, selfSlow bool) core.Lane {
	r, ok := m.(*core.Replicate)
	if ok && r.Stream == core.CatalogStream && r.Type == core.RepAppend && (p.Report().Delay > 0 || p.Report().Pace.Slow || selfSlow) {
		size := 0
		for i := range r.Entries {
			size += len(r.Entries[i].Data)
		}
		if size <= expeditedBytesMax {
			return core.LaneControl
		}
	}
	return pace.LaneOf(m)
}

// NodeOf returns the node that has a disk, or 0.
func (s *Set) NodeOf(d core.DiskID) core.NodeID {
	if d == s.meta.Self.Disk {
		return s.meta.Self.Node
	}
	for _, p := range s.All {
		if p.Up && p.ID.Disk == d {
			return p.Node
		}
	}
	if n := s.meta.NodeWithDisk(d).Node; n != 0 {
		return n
	}
	for _, m := range s.meta.Catalog.Voters() {
		if m.Disk == d {
			return m.Node
		}
	}
	return 0
}

// Reachable reports whether a node is this one, or is connected and not suspected.
func (s *Set) Reachable(n core.NodeID) bool {
	if n == s.meta.Self.Node {
		return true
	}
	p := s.byNode[n]
	return p != nil && p.Reachable()
}

// DiskReachable is Reachable for the node that has a disk.
func (s *Set) DiskReachable(d core.DiskID) bool { return s.Reachable(s.NodeOf(d)) }

// DiskFailed reports whether a disk's node has been declared failed, or has another disk.
func (s *Set) DiskFailed(d core.DiskID) bool {
	n := s.NodeOf(d)
	p := s.byNode[n]
	return n != s.meta.Self.Node && (n == 0 || p != nil && p.Failed())
}

// Health returns the last report of a node.
func (s *Set) Health(n core.NodeID) *core.Health { return s.Detector.Of(n) }

// Own returns this node's report.
func (s *Set) Own() *core.Health { return s.Detector.Of(s.meta.Self.Node) }

// Penalty returns the penalty of a node, or 0 if it is unknown.
func (s *Set) Penalty(n core.NodeID) int {
	if !s.Penalized {
		return 0
	}
	return s.Health(n).Penalty
}

// Settling reports whether a verdict has changed so recently that other nodes may not have noticed the cause yet.
func (s *Set) Settling(now core.Time) bool { return now < s.settledAt }

// CanFlush reports whether a node is reachable and its disk accepts writes.
func (s *Set) CanFlush(n core.NodeID) bool { return s.Reachable(n) && s.Health(n).Disk < core.DiskFull }

// Usable is like CanFlush, but includes a node that has not connected yet.
func (s *Set) Usable(n core.NodeID) bool {
	p := s.byNode[n]
	return (n == s.meta.Self.Node || p == nil || !p.Suspected() && !p.doubted) && s.Health(n).Disk < core.DiskFull
}

// HasSpace reports whether a node has disk space for more messages.
func (s *Set) HasSpace(n core.NodeID) bool {
	if n == s.meta.Self.Node {
		return !s.LowOnSpace
	}
	p := s.byNode[n]
	return p != nil && !p.lowOnSpace
}

// A node that is low on space has no penalty, and therefore no probation. Its peers track its relapses instead.
const (
	spaceRelapseWithin = core.Minute
	spaceProbation     = 10 * core.Second
)

// Unstable reports whether a peer has recently and repeatedly been fenced or low on space.
func (s *Set) Unstable(now core.Time, n core.NodeID) bool {
	p := s.byNode[n]
	return p != nil && p.spaceRelapsed || s.Detector.Unstable(now, n)
}
