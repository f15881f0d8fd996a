package front

import (
	"fmt"
	"slices"

	"trine/internal/core"
)

// Reach describes which streams a node can serve while it lacks contact with other nodes. It includes only
// conditions that have outlasted the failure timeout. A nil *Reach means that nothing is wrong.
type Reach struct {
	Self  core.NodeID
	Since core.Time // when the condition was first reported

	// Isolated is set if the node has no contact with a majority of the metadata voters.
	Isolated bool
	// QuorumLost is set if, in addition, so many voters are known to be stopped or isolated that the
	// others cannot form a majority either.
	QuorumLost bool
	// Unreachable lists the nodes to which it cannot forward requests.
	Unreachable []core.NodeID
}

// Serves reports whether the node can serve the clients of a stream. A stream that is down on every node counts
// as served, because no other node would do better.
func (r *Reach) Serves(s *core.Stream) bool {
	if r == nil || s == nil {
		return true
	}
	waitsForFollower := s.Policy.Commit == core.CommitInSync && s.InSyncCount() > 1
	if r.Isolated && (s.NeedsLease() || waitsForFollower) {
		return false
	}
	return !slices.Contains(r.Unreachable, s.Leader)
}

// Reason explains the condition to a client that is sent elsewhere.
func (r *Reach) Reason() string {
	if r.Isolated {
		return fmt.Sprintf("node %d cannot reach a majority of the cluster; connect to another node", r.Self)
	}
	return fmt.Sprintf("node %d cannot reach the leader of a queue or topic that is in use; connect to another node", r.Self)
}

// reportDelay is the least time for which a node has lacked contact when the core reports it, with a margin for
// the heartbeat that ends the report.
const reportDelay = 200 * core.Millisecond

// rejoinWait is the additional time for a node that reaches a majority, but has no lease. It is rejoining after a pause.
const rejoinWait = 3 * core.Second

// ReachTracker derives a node's Reach from successive views of the cluster. The zero value is ready to use, by one
// goroutine at a time.
type ReachTracker struct {
	isolatedAt    core.Time // 0: the node is not isolated
	doubtedAt     core.Time // 0: it has its lease, and hears a majority
	unreachableAt map[core.NodeID]core.Time
	last          *Reach
}

// Observe takes the current result of Cluster.Nodes and the failure timeout. It returns nil if the node can serve
// everything.
func (t *ReachTracker) Observe(now core.Time, nodes []core.NodeInfo, timeout core.Time) *Reach {
	self := SelfIn(nodes)
	outOfContact := lasted(&t.isolatedAt, now, self.Health.Isolated) >= timeout-reportDelay
	unleased := lasted(&t.doubtedAt, now, LacksMajority(self))
	// The core reports a node as unreachable after the timeout, and then needs a moment to move leaderships.
	unreachable := t.unreachableFor(now, self, timeout*3/5)
	isolated := outOfContact || unleased >= timeout+rejoinWait
	if !isolated && len(unreachable) == 0 {
		t.last = nil
		return nil
	}
	r := &Reach{Self: self.Node, Since: now, Isolated: isolated, Unreachable: unreachable}
	if t.last != nil && t.last.Isolated == isolated {
		r.Since = t.last.Since
	}
	if isolated {
		r.QuorumLost, r.Unreachable = otherSide(nodes)
	}
	t.last = r
	return r
}

// lasted returns for how long a condition has been true, and keeps in since when it began.
func lasted(since *core.Time, now core.Time, condition bool) core.Time {
	if !condition {
		*since = 0
		return 0
	}
	if *since == 0 {
		*since = now
	}
	return now - *since
}

// unreachableFor returns the nodes that self has reported as unreachable for at least d.
func (t *ReachTracker) unreachableFor(now core.Time, self *core.NodeInfo, d core.Time) (ids []core.NodeID) {
	before := t.unreachableAt
	t.unreachableAt = nil
	for _, id := range self.Health.Unreachable {
		since, known := before[id]
		if !known {
			since = now
		}
		if t.unreachableAt == nil {
			t.unreachableAt = map[core.NodeID]core.Time{}
		}
		if t.unreachableAt[id] = since; now-since >= d {
			ids = append(ids, id)
		}
	}
	return ids
}

// QuorumLost reports, for a node that lacks a majority, whether the other nodes cannot have one either.
func QuorumLost(nodes []core.NodeInfo) bool {
	lost, _ := otherSide(nodes)
	return lost
}

// otherSide returns the nodes that an isolated node cannot count on, and whether too few voters among them may be
// running to form a majority. If some of them have become silent without exiting, the network may be the cause. A
// stopped node whose address no longer responds may then have restarted unnoticed.
func otherSide(nodes []core.NodeInfo) (quorumLost bool, others []core.NodeID) {
	voters, silent, mayHaveRestarted := 0, 0, 0
	for i := range nodes {
		n := &nodes[i]
		thisSide := n.Self || !n.Silent && n.Health.Isolated
		if !thisSide {
			others = append(others, n.Node)
		}
		if !n.Voter {
			continue
		}
		voters++
		switch {
		case thisSide:
		case !n.Gone:
			silent++
		case n.Unanswered:
			mayHaveRestarted++
		}
	}
	return silent == 0 || silent+mayHaveRestarted <= voters/2, others
}

// LacksMajority reports whether this node has no contact with a majority right now, however briefly.
func LacksMajority(self *core.NodeInfo) bool { return self.Doubted || self.Health.Isolated }

// SelfIn returns this node's entry in a result of Cluster.Nodes, or a zero entry before it has joined.
func SelfIn(nodes []core.NodeInfo) *core.NodeInfo {
	for i := range nodes {
		if nodes[i].Self {
			return &nodes[i]
		}
	}
	return &core.NodeInfo{}
}

// Suspected reports whether clients should avoid node n because it may have failed. A node that is unreachable
// only from this one is not suspected: clients connect to it directly.
func Suspected(self, n *core.NodeInfo) bool {
	return !n.Self && n.Doubted && !slices.Contains(self.Health.Unreachable, n.Node)
}

// LoadBalancerKey is the key in core.NodeInfo.Addresses of the node's --load-balancer, which is a host without a port.
const LoadBalancerKey = "load-balancer"
