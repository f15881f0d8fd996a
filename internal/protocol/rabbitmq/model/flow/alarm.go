package flow

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/limits"
)

// alarm tracks why a connection is blocked, or why its socket is not read.
type alarm struct {
	disks     []core.NodeID                    // full disks that it has published to
	backlogs  []core.StreamID                  // queues that it has published to, and that are low on memory
	limited   []core.StreamID                  // queues that it has published to, and whose virtual host is at its limit
	growth    map[core.StreamID]*backlogGrowth // of queues that are low on memory, whether or not they block it
	parked    map[core.StreamID]*parkedQueue
	uncharged int // parked records that are not charged to the memory account

	blocked   bool // as last reported to the peer
	allFull   bool // it has published while every disk was full
	held      bool // the socket is not read because of the backlogs
	inputHeld bool // see HoldInput
	lowMemory bool // the node has not read the socket for lowMemoryDelay, because it lacks memory
	pace      socket.Pace

	lowMemoryAt core.Time // when lowMemory becomes true, or 0
	fullAt      core.Time // when one of the backlogs was last seen without any memory left
	recheckAt   core.Time // when the disks are checked again, or 0
}

const (
	diskCheckInterval = 100 * core.Millisecond
	lowMemoryDelay    = core.Second // shorter shortages are not reported
)

// checkQueueDisk reports whether a queue's only disk is among the full ones, and blocks the connection if so.
func (c *Conn) checkQueueDisk(now core.Time, q *topology.Queue, full []core.NodeID) bool {
	if len(full) == 0 || len(q.Stream.Members) != 1 || !slices.Contains(full, q.Stream.Members[0].Node) {
		return false
	}
	if node := q.Stream.Members[0].Node; !slices.Contains(c.alarm.disks, node) {
		c.alarm.disks = append(c.alarm.disks, node)
	}
	c.raiseAlarm(now)
	return true
}

// checkLimit reports whether a queue's virtual host stores as many bytes as it may, and blocks the connection if so.
func (c *Conn) checkLimit(now core.Time, q *topology.Queue) bool {
	if c.node.Limits.CheckWrite(q.Stream.ID) == nil {
		return false
	}
	if !slices.Contains(c.alarm.limited, q.Stream.ID) {
		c.alarm.limited = append(c.alarm.limited, q.Stream.ID)
	}
	c.raiseAlarm(now)
	return true
}

// checkClusterDisks blocks a publishing connection if every disk is full.
func (c *Conn) checkClusterDisks(now core.Time) {
	if !c.alarm.allFull && c.node.fullDisksAt(now).all {
		c.alarm.allFull = true
		c.raiseAlarm(now)
	}
}

func (c *Conn) raiseAlarm(now core.Time) {
	if c.alarm.recheckAt == 0 { // further messages must not postpone the check
		c.alarm.recheckAt = now + diskCheckInterval
		c.wire.TickAt(c.alarm.recheckAt)
	}
	c.reportAlarm()
}

func (c *Conn) reportAlarm() {
	a, reason := &c.alarm, ""
	switch {
	case a.lowMemory || len(a.backlogs) > 0:
		reason = "low on memory"
	case len(a.disks) > 0 || a.allFull:
		reason = "low on disk"
	case len(a.limited) > 0:
		reason = "the virtual host has reached its limit " + limits.MaxBytes
	}
	if blocked := reason != ""; blocked != a.blocked && c.client.ReportBlocked(reason) {
		a.blocked = blocked
	}
}

// checkAlarms ends the alarms whose causes are gone, and reports a lasting shortage of memory.
func (c *Conn) checkAlarms(now core.Time) {
	a := &c.alarm
	if a.lowMemoryAt != 0 && now >= a.lowMemoryAt {
		a.lowMemoryAt, a.lowMemory = 0, true
	}
	if a.recheckAt != 0 && now >= a.recheckAt {
		full := c.node.fullDisksAt(now)
		a.recheckAt, a.allFull = 0, a.allFull && full.all
		a.disks = slices.DeleteFunc(a.disks, func(n core.NodeID) bool { return !slices.Contains(full.nodes, n) })
		a.limited = slices.DeleteFunc(a.limited, func(id core.StreamID) bool { return c.node.Limits.CheckWrite(id) == nil })
		c.recheckBacklogs(now, full)
		c.releaseParked()
		c.updateHold()
		if len(a.disks) > 0 || a.allFull || len(a.backlogs) > 0 || len(a.growth) > 0 || len(a.limited) > 0 {
			a.recheckAt = now + diskCheckInterval
		}
	}
	c.reportAlarm()
}

// backlogResumeDelay lets a queue's leader learn that a replica has memory again. It would reject the parked records before.
const backlogResumeDelay = 500 * core.Millisecond

func (c *Conn) raiseBacklogAlarm(now core.Time, q *topology.Queue) {
	a := &c.alarm
	if !slices.Contains(a.backlogs, q.Stream.ID) {
		a.backlogs = append(a.backlogs, q.Stream.ID)
	}
	if !c.client.HasConsumers() {
		a.held = true
		c.updateHold()
	}
	c.raiseAlarm(now)
}

// recheckBacklogs ends the alarms that checkQueue would no longer raise.
func (c *Conn) recheckBacklogs(now core.Time, d *fullDisks) {
	a, consumes := &c.alarm, c.client.HasConsumers()
	for id, g := range a.growth {
		if low, _ := d.backlogState(id); low {
			c.measureBacklog(now, id, g)
		} else {
			delete(a.growth, id)
		}
	}
	a.backlogs = slices.DeleteFunc(a.backlogs, func(id core.StreamID) bool {
		low, full := d.backlogState(id)
		if full {
			a.fullAt = now
		}
		return !low || (consumes || a.growth[id].allowsPublishing()) && now-a.fullAt >= backlogResumeDelay
	})
	a.held = a.held && len(a.backlogs) > 0 && !consumes
}
