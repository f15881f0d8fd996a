package lease

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
)

// holdOff is how long a peer gets no support after a suspicion was raised or withdrawn. Other nodes may
// still act on the suspicion until the withdrawal reaches them.
const holdOff = 500 * core.Millisecond

// Peer is what the failure detector knows about another node.
type Peer struct {
	ID        core.Peer // the last known run
	Connected bool
	Failed    bool // its process has ended, or a majority of the voters declared it failed
}

// Cluster is what a Grantor needs to know about the other nodes.
type Cluster interface {
	// Peer returns the state of a node, or the zero value if the node is unknown.
	Peer(core.NodeID) Peer
	// NodeOf returns the node that has a disk.
	NodeOf(core.DiskID) core.NodeID
	// Fenced reports whether the applied metadata shows that a run has ended.
	Fenced(core.Peer) bool
}

// Grantor is the support that a node gives to the leases of its peers. While it supports a peer, the node
// neither stores a command that fences the peer nor votes for a successor of the peer.
type Grantor struct {
	self    core.Peer
	cluster Cluster
	grants  map[core.NodeID]grant

	// An earlier run of this node may have promised support to these runs, until that time.
	inherited      []core.Peer
	inheritedUntil core.Time
}

type grant struct {
	until     core.Time // when the support ends
	suspected core.Time // when the hold-off began; 0: never
}

// NewGrantor returns the grantor of a run.
func NewGrantor(self core.Peer, cluster Cluster) Grantor {
	return Grantor{self: self, cluster: cluster, grants: map[core.NodeID]grant{}}
}

// Inherit records at startup that an earlier run of this node may support the given runs until a time.
// Promises are not stored, so a node that restarts must assume that it made them.
func (g *Grantor) Inherit(runs []core.Peer, until core.Time) {
	g.inherited, g.inheritedUntil = runs, until
}

// Grant promises a peer support for a duration, and reports whether the caller may answer its heartbeat.
// The caller must not call it for a peer that it suspects, or whose fence is in its log.
func (g *Grantor) Grant(now core.Time, peer core.NodeID, duration core.Time) bool {
	p := g.grants[peer]
	if p.suspected != 0 && now-p.suspected <= holdOff {
		return false
	}
	p.until = max(p.until, now+duration)
	g.grants[peer] = p
	return true
}

// HoldOff stops renewing a peer's support for a short time. Call it when a suspicion is raised or withdrawn.
func (g *Grantor) HoldOff(now core.Time, peer core.NodeID) {
	p := g.grants[peer]
	p.suspected = now
	g.grants[peer] = p
}

// Forget discards what is known about a peer. Call it when the peer has restarted.
func (g *Grantor) Forget(peer core.NodeID) { delete(g.grants, peer) }

// Supports reports whether a peer's lease may depend on an answer of this run.
func (g *Grantor) Supports(now core.Time, peer core.NodeID) bool {
	return now < g.grants[peer].until && !g.cluster.Peer(peer).Failed
}

// MayFence reports whether this node may store a command that fences a run. If not, it stops renewing the
// run's support, so that a later attempt succeeds.
func (g *Grantor) MayFence(now core.Time, run core.Peer) bool {
	supported := g.cluster.Peer(run.Node).ID == run && g.Supports(now, run.Node)
	if !supported && !(slices.Contains(g.inherited, run) && g.inherits(now, run)) {
		return true
	}
	g.HoldOff(now, run.Node)
	return false
}

// Admit returns how many of the metadata entries this node may store now: all entries before the first
// uncommitted fence of a peer that it supports. The leader sends the rest again. If the admitted entries
// fence this node itself, the caller must release its own lease.
func (g *Grantor) Admit(now core.Time, entries []core.Entry, committed core.Index) (n int, fencesSelf bool) {
	for i := range entries {
		switch run, ok := catalog.Fences(&entries[i]); {
		case !ok:
		case run == g.self:
			fencesSelf = true
		case entries[i].Index > committed && !g.MayFence(now, run):
			return i, fencesSelf
		}
	}
	return len(entries), fencesSelf
}

// Ballot is a request for a vote in a Raft group.
type Ballot struct {
	Candidate core.DiskID
	Leader    core.DiskID // as this node knows it; 0: unknown
	Leased    bool        // this node's own lease is valid
}

// MayVote reports whether this node may vote, which it may not while the leader's lease can depend on it.
func (g *Grantor) MayVote(now core.Time, b Ballot) bool {
	switch b.Leader {
	case b.Candidate:
		return true
	case g.self.Disk:
		return !b.Leased
	case 0: // After a restart, any other node may be the leader.
		for _, run := range g.inherited {
			if run.Disk != b.Candidate && g.inherits(now, run) {
				return false
			}
		}
		return true
	}
	return !g.Supports(now, g.cluster.NodeOf(b.Leader))
}

// inherits reports whether the lease of one of the inherited runs may still depend on an earlier run of this node.
func (g *Grantor) inherits(now core.Time, run core.Peer) bool {
	if now >= g.inheritedUntil || run.Node == g.self.Node {
		return false
	}
	p := g.cluster.Peer(run.Node)
	if p.Connected {
		return p.ID.Incarnation == run.Incarnation
	}
	return !p.Failed && !g.cluster.Fenced(run)
}
