package flow

import (
	"log/slog"
	"slices"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/limits"
	"trine/internal/util/memory"
)

// Node is the state that all connections of a node share. It is safe for concurrent use.
type Node struct {
	Limits *limits.Limiter // optional; set it before the first connection

	core      front.Core
	view      *topology.View
	account   *memory.Account
	log       *slog.Logger
	fullDisks atomic.Pointer[fullDisks]
	stalls    stalls
}

// NewNode returns a Node that charges waiting messages to account.
func NewNode(c front.Core, view *topology.View, account *memory.Account, log *slog.Logger) *Node {
	return &Node{core: c, view: view, account: account, log: log}
}

// IsLocal reports whether a queue's first replica is on this node.
func (n *Node) IsLocal(q *topology.Queue) bool { return q.Stream.Members[0].Disk == n.core.Self().Disk }

// LacksReplica reports whether confirmed messages for a queue fail at once with ErrNoReplica, because its only replica is
// down. Those for an exclusive or transient queue wait instead: it soon returns, or is deleted.
func (n *Node) LacksReplica(q *topology.Queue) bool {
	return q.Homeless() && q.Stream.Owner == (core.Owner{}) && !n.IsLocal(q)
}

// CheckDown returns ErrQueueDown if a queue is down. The caller has waited for it since the given time.
func (n *Node) CheckDown(q *topology.Queue, since, now core.Time) error {
	if state, _ := n.assessQueue(q, since, now); state == queueDown {
		return ErrQueueDown
	}
	return nil
}

// fullDisks is a snapshot of the nodes that are low on disk space, or on memory for backlogs.
type fullDisks struct {
	takenAt core.Time
	nodes   []core.NodeID
	all     bool // every live data node is

	lowMemory []core.Health // the reports that have LargeStates
}

// fullDisksAt returns a recent snapshot. It is called for every message.
func (n *Node) fullDisksAt(now core.Time) *fullDisks {
	d := n.fullDisks.Load()
	if d != nil && now >= d.takenAt && now-d.takenAt <= diskCheckInterval {
		return d
	}
	d = &fullDisks{takenAt: now}
	live := 0
	for _, info := range n.core.Cluster().Nodes() {
		if !info.Alive || info.Witness {
			continue
		}
		if len(info.Health.LargeStates) > 0 {
			d.lowMemory = append(d.lowMemory, info.Health)
		}
		if live++; info.Cramped {
			d.nodes = append(d.nodes, info.Node)
		}
	}
	d.all = live > 0 && len(d.nodes) == live
	n.fullDisks.Store(d)
	return d
}

// backlogState reports whether a node is low on memory for a queue's backlog, and whether one has none left.
func (d *fullDisks) backlogState(id core.StreamID) (low, full bool) {
	for i := range d.lowMemory {
		report := &d.lowMemory[i]
		if _, listed := slices.BinarySearch(report.LargeStates, id); listed {
			low, full = true, full || report.StateFull
		}
	}
	return low, full
}

// DisksFull reports whether every live node is low on disk space.
func (n *Node) DisksFull(now core.Time) bool { return n.fullDisksAt(now).all }

// OutOfSpace reports whether a queue rejects messages because disks are full, its backlog fills the memory, or its virtual host is at
// its limit.
func (n *Node) OutOfSpace(q *topology.Queue, now core.Time) bool {
	if n.Limits.CheckWrite(q.Stream.ID) != nil {
		return true
	}
	d := n.fullDisksAt(now)
	if _, full := d.backlogState(q.Stream.ID); full || len(d.nodes) == 0 {
		return full
	}
	if current := n.view.Queue(q.VHost, q.Name); current != nil {
		q = current
	}
	nodes := n.core.Cluster().Nodes()
	return q.Stream.OutOfSpace(func(id core.NodeID) (reachable, full bool) {
		i := slices.IndexFunc(nodes, func(info core.NodeInfo) bool { return info.Node == id })
		return i >= 0 && nodes[i].Reachable(), i >= 0 && nodes[i].Cramped
	})
}
