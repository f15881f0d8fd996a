package model

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front"
)

// availability is the reason why a queue has not stored its messages yet.
type availability uint8

const (
	queueSlow        availability = iota // no failure is known, or this node is the one that has failed
	queueInterrupted                     // it is expected to continue soon, for example after an election
	queueDown                            // it cannot store messages until a node returns
)

// interruptionTimeouts is the number of failure timeouts after which an interrupted queue counts as down. An ordinary
// failover takes one or two.
const interruptionTimeouts = 10

// clusterState is a snapshot of what determines the availability of queues.
type clusterState struct {
	takenAt        core.Time
	nodes          []core.NodeInfo
	failureTimeout core.Time
	isolated       bool // the other nodes may have a majority without this one, so its clients will be redirected
}

func readClusterState(cluster front.Cluster, now core.Time) clusterState {
	nodes := cluster.Nodes()
	return clusterState{takenAt: now, nodes: nodes, failureTimeout: front.FailureTimeout(cluster).Wait,
		isolated: front.LacksMajority(front.SelfIn(nodes)) && !front.QuorumLost(nodes)}
}

// availability classifies a queue that has stored nothing for the given time.
func (c *clusterState) availability(q *Queue, waited core.Time) availability {
	s := q.Stream
	switch {
	case q.Homeless() && s.Members[0].Disk != front.SelfIn(c.nodes).Disk:
		return queueDown
	case q.Homeless() || c.isolated:
		return queueSlow
	case !c.hasQuorum(s, nodeRunning):
		return queueDown
	case c.nodeIs(s.Leader, nodeResponsive) && c.hasQuorum(s, nodeResponsive):
		return queueSlow
	case waited < interruptionTimeouts*c.failureTimeout:
		return queueInterrupted
	}
	return queueDown
}

func nodeRunning(n *core.NodeInfo) bool { return n.Self || n.Alive && !n.Gone }

func nodeResponsive(n *core.NodeInfo) bool {
	return n.Self || n.Reachable() && n.Health.Disk != core.DiskStalled
}

func (c *clusterState) nodeIs(id core.NodeID, condition func(*core.NodeInfo) bool) bool {
	i := slices.IndexFunc(c.nodes, func(n core.NodeInfo) bool { return n.Node == id })
	return i >= 0 && condition(&c.nodes[i])
}

// hasQuorum reports whether the replicas whose nodes meet a condition are enough to commit.
func (c *clusterState) hasQuorum(s *core.Stream, condition func(*core.NodeInfo) bool) bool {
	count := 0
	for _, m := range s.Members {
		if c.nodeIs(m.Node, condition) {
			count++
		}
	}
	if count > 0 && s.Witness.InSync && c.nodeIs(s.Witness.Node, condition) {
		count++
	}
	return count >= s.CommitQuorum()
}
