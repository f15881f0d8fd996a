package model

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front"
)

// candidateNodes returns the nodes that may lead a new queue, sorted: the reachable data nodes whose disk is neither
// stalled nor slow. If there is none, it returns this node.
func (b *Broker) candidateNodes() (candidates []core.NodeID) {
	nodes := b.core.Cluster().Nodes()
	unreachable := front.SelfIn(nodes).Health.Unreachable
	for _, n := range nodes {
		reachable := n.Self || n.Alive && !n.Doubted && !n.Silent && !slices.Contains(unreachable, n.Node)
		if reachable && !n.Witness && !n.Health.Demoted {
			candidates = append(candidates, n.Node)
		}
	}
	if len(candidates) == 0 {
		return []core.NodeID{b.core.Self().Node}
	}
	slices.Sort(candidates)
	return candidates
}

// Down reports whether a queue's only replica is on a node that is down.
func (b *Broker) Down(q *Queue) bool {
	s := q.Stream
	if q.Homeless() {
		return !b.flow.IsLocal(q) // this node is about to rejoin
	}
	if s.Policy.Copies != 1 || s.Policy.Election != core.ElectNone || s.Leader == b.core.Self().Node {
		return false
	}
	return !slices.ContainsFunc(b.core.Cluster().Nodes(), func(n core.NodeInfo) bool { return n.Node == s.Leader && n.Alive })
}

// isCaretaker reports whether this node performs the cluster-wide cleanup tasks. The first live node does, ignoring witnesses.
func (b *Broker) isCaretaker() bool {
	self := b.core.Self().Node
	return !slices.ContainsFunc(b.core.Cluster().Nodes(), func(n core.NodeInfo) bool { return n.Alive && !n.Witness && n.Node < self })
}
