package model

import (
	"slices"

	"trine/internal/core"
)

// backlogResumeDelay lets a queue's leader learn that a replica has memory again. It would reject the parked records before.
const backlogResumeDelay = 500 * core.Millisecond

var errBacklogFull = core.Fail("publish", core.Full, "a replica of the queue has no memory for a larger backlog")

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

// checkQueue blocks the connection if a queue lacks disk space or memory. It returns an error if the current message
// cannot be stored either.
//
// While memory is only low, the messages that were already read are stored. A connection with consumers is not blocked
// at that stage, because its acknowledgments may be what frees the memory. For other connections, see backlogGrowth.
func (c *Client) checkQueue(now core.Time, q *Queue) error {
	if c.checkQueueDisk(now, q) {
		return errDiskFull
	}
	low, full := c.broker.fullDisksAt(now).backlogState(q.Stream.ID)
	blocks := full && q.Stream.Queue != nil
	if low && q.Stream.Queue != nil && len(c.consumers) == 0 {
		allowed := c.countGrowth(now, q.Stream.ID)
		blocks = full || !allowed
	}
	if blocks {
		c.raiseBacklogAlarm(now, q)
		if full {
			c.alarm.fullAt = now
			return errBacklogFull
		}
	}
	if len(c.alarm.parked) > 0 {
		if p := c.alarm.parked[q.Stream.ID]; p != nil { // the message must not overtake those
			return p.cause
		}
	}
	return nil
}

func (c *Client) raiseBacklogAlarm(now core.Time, q *Queue) {
	a := &c.alarm
	if !slices.Contains(a.backlogs, q.Stream.ID) {
		a.backlogs = append(a.backlogs, q.Stream.ID)
	}
	if len(c.consumers) == 0 {
		a.held = true
		c.updateHold()
	}
	c.raiseAlarm(now)
}

// recheckBacklogs ends the alarms that checkQueue would no longer raise.
func (c *Client) recheckBacklogs(now core.Time, d *fullDisks) {
	a, consumes := &c.alarm, len(c.consumers) > 0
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
