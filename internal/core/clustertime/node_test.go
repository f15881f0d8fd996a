package clustertime

import "trine/internal/core"

// node is one keeper whose peers are scripted. It starts at the true time epoch, with the monotonic time started.
type node struct {
	*Keeper
	elapsed core.Time
	skew    core.Stamp // of the system clock
}

const (
	started   = core.Minute
	trueBase  = epoch - minute
	tolerance = core.ClockTolerance
)

var alone = Cluster{Quorum: true, Single: true}

func startNode(cfg Config, skew core.Stamp) *node {
	n := &node{skew: skew}
	n.Keeper = New(cfg, n.read())
	return n
}

// establishedNode returns a node that has established the true time.
func establishedNode() *node {
	n := startNode(Config{Boot: "a", Earliest: epoch - year}, 0)
	n.after(0, alone)
	return n
}

func (n *node) read() core.Now {
	return core.Now{Mono: started + n.elapsed, Wall: epoch + core.Stamp(n.elapsed/core.Millisecond) + n.skew}
}

// after lets time pass, and then updates the keeper once.
func (n *node) after(d core.Time, c Cluster) {
	n.elapsed += d
	n.Update(n.read(), c)
}

// ahead returns how far the cluster time is ahead of the true time.
func (n *node) ahead() core.Stamp { return n.Clock().Base - trueBase }

func quorum(peers ...*Peer) Cluster { return Cluster{Peers: peers, Quorum: true} }

// startingPeer returns a peer that still uses its system clock.
func startingPeer(skew core.Stamp) *Peer {
	return &Peer{base: trueBase + skew, heardAt: started, report: core.ClockReport{Reported: true}}
}

// runningPeer returns a peer with an established time, given the errors of that time and of its system clock.
func runningPeer(ahead, skew core.Stamp) *Peer {
	p := startingPeer(ahead)
	p.report.Established, p.report.Offset = true, skew-ahead
	return p
}
