package flow

import (
	"slices"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/model/batch"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/util/memory"
)

const (
	stalledQueueBytesMax = 16 << 20 // of the messages that are set aside for one queue

	// slowBytesMax is the total up to which messages for slow queues are set aside. It is small because a longer
	// backlog makes an overloaded disk or link miss the time limit.
	slowBytesMax = 4 << 20
	slowAfter    = 500 * core.Millisecond

	// StallCheckInterval is the time between checks whether a queue with unstored messages has stalled.
	StallCheckInterval = 100 * core.Millisecond
	dropLogInterval    = 10 * core.Second
)

// stalls tracks the messages that this node's connections have set aside. Its lock follows that of a connection.
type stalls struct {
	bytes  atomic.Int64
	queues sync.Map // from core.StreamID to *stalledQueue; messages for healthy queues read it without the lock

	mu        sync.Mutex
	cluster   clusterState
	dropped   int // messages that were not logged yet
	nextLogAt core.Time
}

// stalledQueue exists while a queue has messages that are set aside.
type stalledQueue struct {
	bytes int
	since core.Time // it has stored none of them since
}

func (s *stalls) lookup(q *topology.Queue) *stalledQueue {
	entry, _ := s.queues.Load(q.Stream.ID)
	stalled, _ := entry.(*stalledQueue)
	return stalled
}

// isStalled reports whether new messages for a queue need assessQueue. It is called for every message.
func (n *Node) isStalled(q *topology.Queue) bool {
	return q.Homeless() || n.stalls.bytes.Load() > 0 && n.stalls.lookup(q) != nil
}

// assessQueue returns the availability of a queue, and whether more of its messages can be set aside. The caller's
// message has waited since the given time.
func (n *Node) assessQueue(q *topology.Queue, since, now core.Time) (state availability, hasRoom bool) {
	s, account := &n.stalls, n.account
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cluster.nodes == nil || now-s.cluster.takenAt >= StallCheckInterval {
		s.cluster = readClusterState(n.core.Cluster(), now)
	}
	used := 0
	if stalled := s.lookup(q); stalled != nil {
		used, since = stalled.bytes, stalled.since
	}
	hasRoom = used < min(stalledQueueBytesMax, account.Limit(memory.Retries)/2) && account.Available(memory.Retries) > 0
	return s.cluster.availability(q, now-since), hasRoom
}

// setAside moves a group's charge from its connection to its queue. Call it again after adding records.
func (c *Conn) setAside(g *batch.Group, since core.Time) {
	aside := c.charges.of(g).aside
	size := g.Bytes - aside.bytes
	for i := aside.records; i < len(g.Records); i++ {
		size += g.Records[i].SizeBound() - len(g.Records[i].Value)
	}
	if aside.charge == 0 {
		size += groupOverhead
	}
	c.uncharge(g)
	c.charges.of(g).aside = asidePart{records: len(g.Records), bytes: g.Bytes, charge: aside.charge + size}

	s := &c.node.stalls
	s.mu.Lock()
	defer s.mu.Unlock()
	stalled := s.lookup(g.Queue)
	if stalled == nil {
		stalled = &stalledQueue{since: since}
		s.queues.Store(g.Queue.Stream.ID, stalled)
	}
	stalled.bytes += size
	s.bytes.Add(int64(size))
	c.node.account.Add(memory.Retries, size)
}

// releaseAside takes back the charge of a group that was set aside, once it has its result.
func (c *Conn) releaseAside(q *topology.Queue, charge int, result error) {
	s := &c.node.stalls
	s.mu.Lock()
	defer s.mu.Unlock()
	stalled := s.lookup(q)
	stalled.bytes -= charge
	if stalled.bytes == 0 {
		s.queues.Delete(q.Stream.ID)
	} else if result == nil {
		stalled.since = c.wire.Now().Mono
	}
	s.bytes.Add(-int64(charge))
	c.node.account.Add(memory.Retries, -charge)
}

// watchStalls schedules a search for stalled queues if the node has stopped reading from the connection.
func (c *Conn) watchStalls() {
	if c.stallCheckAt == 0 && c.Throttled() && c.batch.Len() > 0 {
		c.stallCheckAt = c.wire.Now().Mono + StallCheckInterval
		c.wire.TickAt(c.stallCheckAt)
	}
}

// checkStalls runs the search of watchStalls if it is due.
func (c *Conn) checkStalls(now core.Time) {
	if c.stallCheckAt == 0 || now < c.stallCheckAt {
		return
	}
	c.setAsideStalled(now)
	c.stallCheckAt = 0
	c.watchStalls()
}

// setAsideStalled sets aside the connection's appends that wait for stalled queues.
func (c *Conn) setAsideStalled(now core.Time) {
	n := c.node
	for g := range c.batch.All {
		if c.charges.of(g).owed == 0 {
			continue
		}
		q := n.view.Current(g.Queue)
		if q == nil {
			continue
		}
		state, hasRoom := n.assessQueue(q, g.FlushedAt, now)
		switch {
		case state == queueDown: // even beyond the limit, because the memory is already in use
			c.setAside(g, g.FlushedAt)
			g.Complete(core.Appended{}, ErrQueueDown) // the caller of AddAppend has its own limit, which only a result frees
		case g.HasCallback() || !hasRoom:
		case state == queueInterrupted, now-g.FlushedAt >= slowAfter && int(n.stalls.bytes.Load())+g.Bytes <= slowBytesMax:
			c.setAside(g, g.FlushedAt)
		}
	}
}

// Leave sets aside the messages of a connection that closes. If a stalled queue is at its limit, the close must wait
// for the returned barrier, because nothing else slows down a client that opens a connection for each message.
func (c *Conn) Leave() *batch.Barrier {
	if c.batch.Len() == 0 {
		return nil
	}
	c.setAsideStalled(c.wire.Now().Mono)
	excess := map[*batch.Group]bool{}
	for g := range c.batch.All {
		if c.charges.of(g).owed > 0 && c.node.stalls.lookup(g.Queue) != nil {
			excess[g] = true
		}
	}
	return c.batch.AddBarrier(func(g *batch.Group) bool { return excess[g] })
}

// Abandon fails the waiters of an append whose queue LacksReplica, and sets the append aside. It may still be stored later.
func (c *Conn) Abandon(g *batch.Group) {
	c.setAside(g, g.FlushedAt)
	g.FailWaiters(ErrNoReplica)
}

// logDropped reports messages whose publishers cannot be told that they have exceeded the limit of size or time.
func (c *Conn) logDropped(q *topology.Queue, messages int, cause error) {
	s, now := &c.node.stalls, c.wire.Now().Mono
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropped += messages
	if now >= s.nextLogAt {
		c.node.log.Warn("queue is unavailable; messages without publisher confirms may be lost", "front", "amqp",
			"vhost", q.VHost, "queue", q.Name, "messages_in_all_queues", s.dropped, "err", cause)
		s.dropped, s.nextLogAt = 0, now+dropLogInterval
	}
}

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
func (c *clusterState) availability(q *topology.Queue, waited core.Time) availability {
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
