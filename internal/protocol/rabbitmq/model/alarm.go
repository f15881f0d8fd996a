package model

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front/socket"
)

// alarm tracks why a connection is blocked: the node is low on memory, every disk is full, or the only disk of a
// queue that it publishes to is full. In the last case, a confirmed message is refused immediately. An unconfirmed one
// is parked and the socket is not read, because its publisher would not notice a loss. A queue that lacks the
// memory for its backlog is treated similarly: see checkQueue.
type alarm struct {
	blocked   bool                             // as last reported to the handler
	disks     []core.NodeID                    // full disks that it has published to
	allFull   bool                             // it has published while every disk was full
	backlogs  []core.StreamID                  // queues that it has published to, and that are low on memory
	held      bool                             // the socket is not read because of those
	growth    map[core.StreamID]*backlogGrowth // of queues that are low on memory, whether or not they block it
	lowMemory bool
	parked    map[core.StreamID]*parkedQueue
	uncharged int // parked records that are not charged to the memory account
	pace      socket.Pace

	lowMemoryAt core.Time // when lowMemory becomes true, or 0
	fullAt      core.Time // when one of the backlogs was last seen without any memory left
	recheckAt   core.Time // when the disks are checked again, or 0
}

const (
	diskCheckInterval = 100 * core.Millisecond
	lowMemoryDelay    = core.Second // shorter shortages are not reported
)

// fullDisks is a snapshot of the nodes that are low on disk space, or on memory for backlogs.
type fullDisks struct {
	takenAt core.Time
	nodes   []core.NodeID
	all     bool // every live data node is

	lowMemory []core.Health // the reports that have LargeStates
}

// fullDisksAt returns a recent snapshot. It is called for every message.
func (b *Broker) fullDisksAt(now core.Time) *fullDisks {
	d := b.fullDisks.Load()
	if d != nil && now >= d.takenAt && now-d.takenAt <= diskCheckInterval {
		return d
	}
	d = &fullDisks{takenAt: now}
	live := 0
	for _, n := range b.core.Cluster().Nodes() {
		if !n.Alive || n.Witness {
			continue
		}
		if len(n.Health.LargeStates) > 0 {
			d.lowMemory = append(d.lowMemory, n.Health)
		}
		if live++; n.Cramped {
			d.nodes = append(d.nodes, n.Node)
		}
	}
	d.all = live > 0 && len(d.nodes) == live
	b.fullDisks.Store(d)
	return d
}

// DisksFull reports whether every live node is low on disk space.
func (b *Broker) DisksFull() bool { return b.fullDisksAt(b.opts.Clock().Mono).all }

// OutOfSpace reports whether a queue rejects messages because disks are full, or because its backlog fills the memory.
func (b *Broker) OutOfSpace(q *Queue) bool {
	d := b.fullDisksAt(b.opts.Clock().Mono)
	if _, full := d.backlogState(q.Stream.ID); full || len(d.nodes) == 0 {
		return full
	}
	if current := b.view.Queue(q.VHost, q.Name); current != nil {
		q = current
	}
	nodes := b.core.Cluster().Nodes()
	return q.Stream.OutOfSpace(func(id core.NodeID) (reachable, full bool) {
		i := slices.IndexFunc(nodes, func(n core.NodeInfo) bool { return n.Node == id })
		return i >= 0 && nodes[i].Reachable(), i >= 0 && nodes[i].Cramped
	})
}

// checkQueueDisk reports whether a queue's only disk is full, and blocks the connection if so.
func (c *Client) checkQueueDisk(now core.Time, q *Queue) bool {
	full := c.broker.fullDisksAt(now).nodes
	if len(full) == 0 || len(q.Stream.Members) != 1 || !slices.Contains(full, q.Stream.Members[0].Node) {
		return false
	}
	if node := q.Stream.Members[0].Node; !slices.Contains(c.alarm.disks, node) {
		c.alarm.disks = append(c.alarm.disks, node)
	}
	c.raiseAlarm(now)
	return true
}

// checkClusterDisks blocks a publishing connection if every disk is full.
func (c *Client) checkClusterDisks(now core.Time) {
	if !c.alarm.allFull && c.broker.fullDisksAt(now).all {
		c.alarm.allFull = true
		c.raiseAlarm(now)
	}
}

func (c *Client) raiseAlarm(now core.Time) {
	if c.alarm.recheckAt == 0 { // further messages must not postpone the check
		c.alarm.recheckAt = now + diskCheckInterval
		c.wire.TickAt(c.alarm.recheckAt)
	}
	c.reportAlarm()
}

func (c *Client) reportAlarm() {
	a := &c.alarm
	blocked := len(a.disks) > 0 || a.allFull || a.lowMemory || len(a.backlogs) > 0
	if blocked == a.blocked || c.state != open {
		return
	}
	switch a.blocked = blocked; {
	case !blocked:
		c.handler.Blocked("")
	case a.lowMemory || len(a.backlogs) > 0:
		c.handler.Blocked("low on memory")
	default:
		c.handler.Blocked("low on disk")
	}
}

// checkAlarms updates the alarms, and returns when to call it again, or 0.
func (c *Client) checkAlarms(now core.Time) core.Time {
	a := &c.alarm
	if a.lowMemoryAt != 0 && now >= a.lowMemoryAt {
		a.lowMemoryAt, a.lowMemory = 0, true
	}
	if a.recheckAt != 0 && now >= a.recheckAt {
		full := c.broker.fullDisksAt(now)
		a.recheckAt, a.allFull = 0, a.allFull && full.all
		a.disks = slices.DeleteFunc(a.disks, func(n core.NodeID) bool { return !slices.Contains(full.nodes, n) })
		c.recheckBacklogs(now, full)
		c.releaseParked()
		c.updateHold()
		if len(a.disks) > 0 || a.allFull || len(a.backlogs) > 0 || len(a.growth) > 0 {
			a.recheckAt = now + diskCheckInterval
		}
	}
	c.reportAlarm()
	return Earlier(a.lowMemoryAt, a.recheckAt)
}

// SetPace implements socket.Paced. A protocol with heartbeats wraps it to restart its idle timer.
func (c *Client) SetPace(now core.Now, p socket.Pace) {
	a := &c.alarm
	if p == socket.Paused && c.AwaitsTransactionMemory() {
		p = socket.Short
	}
	a.pace, a.lowMemoryAt, a.lowMemory = p, 0, a.lowMemory && p == socket.Short
	if p == socket.Short && !a.lowMemory {
		a.lowMemoryAt = now.Mono + lowMemoryDelay
		c.wire.TickAt(a.lowMemoryAt)
	}
	c.watchStalls(now.Mono)
	c.reportAlarm()
}

// Throttled reports whether the node has stopped reading the socket. Missing heartbeats are then not the peer's fault.
func (c *Client) Throttled() bool { return c.alarm.pace != socket.Flowing }
