package model

import (
	"slices"

	"trine/internal/core"
)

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
// at that stage, because its acknowledgments may be what frees the memory.
func (c *Client) checkQueue(now core.Time, q *Queue) error {
	if c.checkQueueDisk(now, q) {
		return errDiskFull
	}
	low, full := c.broker.fullDisksAt(now).backlogState(q.Stream.ID)
	consumes := len(c.consumers) > 0
	if !low || q.Stream.Queue == nil || consumes && !full {
		return nil
	}
	a := &c.alarm
	if !slices.Contains(a.backlogs, q.Stream.ID) {
		a.backlogs = append(a.backlogs, q.Stream.ID)
	}
	if !consumes {
		a.held = true
		c.wire.Hold(true)
	}
	c.raiseAlarm(now)
	if full {
		return errBacklogFull
	}
	return nil
}
