package availability

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/nameserver"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// Tracker follows the state of the cluster's nodes. Except for Observe, it is safe for concurrent use.
type Tracker struct {
	node    *env.Node
	reaches front.ReachTracker
	state   atomic.Pointer[snapshot]
}

// snapshot is the state of the nodes at one time. It is immutable.
type snapshot struct {
	alive   map[core.NodeID]bool // nil before the first Observe
	stalled []core.NodeID        // the nodes whose disk is stalled
	noLease bool                 // this node cannot remove a slave from the in-sync replicas
	reach   *front.Reach
}

// New returns the tracker of a node.
func New(node *env.Node) *Tracker {
	t := &Tracker{node: node}
	t.state.Store(&snapshot{})
	return t
}

// Observe records the state of the nodes, and reports whether one of them has recovered since the last call. Call it
// regularly, from one goroutine.
func (t *Tracker) Observe(now core.Time, nodes []core.NodeInfo) (recovered bool) {
	self := front.SelfIn(nodes)
	s := &snapshot{alive: make(map[core.NodeID]bool, len(nodes)), noLease: self.Doubted,
		reach: t.reaches.Observe(now, nodes, front.FailureTimeout(t.node.Cluster()).Wait)}
	for _, n := range nodes {
		s.alive[n.Node] = n.Alive && (n.Self || !n.Doubted && !slices.Contains(self.Health.Unreachable, n.Node))
		if nameserver.Stalled(&n) {
			s.stalled = append(s.stalled, n.Node)
		}
	}
	before := t.state.Swap(s).alive
	return before != nil && slices.ContainsFunc(nodes, func(n core.NodeInfo) bool { return s.alive[n.Node] && !before[n.Node] })
}

// Reach returns which part of the cluster this node can reach, or nil if it can reach all of it.
func (t *Tracker) Reach() *front.Reach { return t.state.Load().reach }

// Alive reports whether a node is up and reachable. An unknown node counts as alive.
func (t *Tracker) Alive(n core.NodeID) bool {
	alive, known := t.state.Load().alive[n]
	return alive || !known
}

// masterDown reports whether a stream's master is down, and no other node may replace it.
func (t *Tracker) masterDown(s *core.Stream) bool {
	master := cmp.Or(s.Leader, s.Home) // the stream has no leader once its master has been declared failed
	return s.Policy.Election == core.ElectNone && master != 0 && !t.Alive(master)
}

// MasterStalled reports whether a stream's master has a stalled disk, and no other node may replace it.
func (t *Tracker) MasterStalled(s *core.Stream) bool {
	return slices.Contains(t.state.Load().stalled, s.Leader) && !s.NeedsLease()
}

// SlavesOnly reports whether a stream can be read only from its slaves, if it has any.
func (t *Tracker) SlavesOnly(s *core.Stream) bool {
	return s.Policy.Election == core.ElectNone && s.Leader == 0 || t.masterDown(s) ||
		t.MasterStalled(s) && len(s.Members) > 1 && s.Leader != t.node.ID()
}

// SlaveServes reports whether a stream's master is unavailable and this node can reach one of its slaves. s may be nil.
func (t *Tracker) SlaveServes(s *core.Stream) bool {
	if s == nil || len(s.Members) < 2 || !t.SlavesOnly(s) {
		return false
	}
	return slices.ContainsFunc(t.node.Cluster().Nodes(), func(n core.NodeInfo) bool {
		return n.Reachable() && n.Node != s.Leader &&
			slices.ContainsFunc(s.Members, func(m core.Member) bool { return m.Node == n.Node })
	})
}

// Leaderless reports whether the current version of a stream has no live leader.
func (t *Tracker) Leaderless(s *core.Stream) bool {
	current := t.node.Core.Streams().Lookup(s.Name)
	return current != nil && (current.Leader == 0 || !t.Alive(current.Leader))
}

// BlockedBySlave reports whether this node is the master of a stream, but cannot commit until the other nodes are back:
// it waits for an in-sync slave, which only a majority of the nodes could remove.
func (t *Tracker) BlockedBySlave(s *core.Stream) bool {
	return t.state.Load().noLease && s.Leader == t.node.ID() && s.Policy.Election == core.ElectNone &&
		s.Policy.Commit == core.CommitInSync && s.InSyncCount() > 1
}

// CheckWritable returns an error if a send to a queue should fail at once. s is the queue's stream.
func (t *Tracker) CheckWritable(q *topology.Queue, s *core.Stream) error {
	refusal := func(kind core.Kind, detail string) error {
		return &core.Error{Op: "send", Name: q.Name, Kind: kind, Detail: detail}
	}
	switch r := t.Reach(); {
	case !r.Serves(s):
		return refusal(core.Unavailable, r.Reason())
	case t.masterDown(s) || t.BlockedBySlave(s):
		return refusal(core.NoLeader, "")
	case t.MasterStalled(s) && t.hasOtherMaster(q):
		return refusal(core.Unavailable, fmt.Sprintf("the disk of node %d is stalled; send to another broker", int(s.Leader)))
	}
	return nil
}

// hasOtherMaster reports whether another broker accepts messages for the topic of q.
func (t *Tracker) hasOtherMaster(q *topology.Queue) bool {
	topic := t.node.View.Topic(q.TopicBytes)
	return topic != nil && slices.ContainsFunc(topic.Parts, func(p *topology.Part) bool {
		if p.Group == q.Group || p.Perm&wire.PermWrite == 0 || len(p.Queues) == 0 {
			return false
		}
		s := p.Queues[0].Stream.Load()
		return s != nil && !t.SlavesOnly(s) && !t.MasterStalled(s)
	})
}

// Serves reports whether this node can forward requests for a topic's queues on a broker.
func (t *Tracker) Serves(topic *topology.Topic, broker string) bool {
	p := topic.Part(broker)
	if p == nil || len(p.Queues) == 0 {
		return false
	}
	s := p.Queues[0].Stream.Load()
	return s == nil || t.Reach().Serves(s) && !t.masterDown(s) && (s.Leader != 0 || s.NeedsLease())
}

// Readable is like Serves for consumers, who can also read from a slave.
func (t *Tracker) Readable(topic *topology.Topic, broker string) bool {
	p := topic.Part(broker)
	return t.Serves(topic, broker) || p != nil && len(p.Queues) > 0 && t.SlaveServes(p.Queues[0].Stream.Load())
}

// DeliveryQueue returns the queue for a message that was sent to queue id of a broker. If that broker is down or no longer
// has the topic, it returns a queue of another one, preferably one that clients can use. It returns nil if all are down.
func (t *Tracker) DeliveryQueue(topic *topology.Topic, broker string, id int) *topology.Queue {
	available := func(q *topology.Queue) bool {
		s := q.Stream.Load()
		return s != nil && !t.masterDown(s) && (s.Leader != 0 || s.Policy.Election != core.ElectNone)
	}
	var other *topology.Queue
	for _, p := range topic.Parts {
		if q := p.DeliveryQueue(id); p.Group == broker && available(q) {
			return q
		}
		switch i := slices.IndexFunc(p.Queues[:max(min(p.Read, p.Write), 1)], available); {
		case i < 0:
		case p.Group == broker: // the queues of a shared topic are on different nodes
			return p.Queues[i]
		case other == nil || p.ReadWrite() && !topic.Part(other.Group).ReadWrite():
			other = p.Queues[i]
		}
	}
	return other
}
