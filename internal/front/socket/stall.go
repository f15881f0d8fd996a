package socket

import (
	"errors"
	"fmt"
	"time"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/util/memory"
)

const (
	// A client has stalled after stallChecks consecutive intervals in which it has read less than gatherLeast in total.
	stallChecks   = 5
	stallInterval = memory.StallTimeout / stallChecks

	// A stalled client is disconnected once other work has waited for memory at this many consecutive checks. A client
	// with little output gets more time, because disconnecting the others usually suffices.
	awaitedChecks      = 2
	awaitedChecksSmall = 2 * stallChecks
)

var errUntaken = errors.New("write timed out: the client is not reading from the connection")

// stall describes the time since a client last made progress.
type stall struct {
	progress int // bytes sent
	stalls   int // checks
	awaited  int // the latest checks at which other work waited for memory
}

// noteProgress records that the client has accepted n bytes of a write that is not complete yet. Call it with the lock
// held.
func (c *socket) noteProgress(n int) {
	if m := c.out.tracked(); m != nil {
		m.progress += n
		if m.progress >= gatherLeast {
			m.stall = stall{}
		}
	}
}

// checkStall disconnects a client that does not read its responses, if others are waiting for their memory or if
// Options.TakeMax has passed.
func (c *socket) checkStall() {
	c.Lock()
	defer c.Unlock()
	m, o := c.out.tracked(), &c.s.o
	if m == nil {
		return
	}
	held := m.unsent + m.attached
	if held == 0 {
		m.timer = nil
		if m.buffers == 0 {
			c.out.held = nil
		}
		return
	}
	m.stalls++
	m.awaited++
	if !c.Account().ResponsesAwaited() {
		m.awaited = 0
	}
	switch {
	case m.stalls > stallChecks && m.awaited >= awaitedChecks && (held > memory.Small || m.awaited >= awaitedChecksSmall):
		ReportStalled(c)
		c.end(&core.Error{Op: "send response", Name: c.info.Remote.String(), Kind: core.Unavailable, Detail: stalledReason})
	case o.TakeMax > 0 && c.pace != Flowing && unsent(c) >= o.OutMax && time.Duration(m.stalls)*o.stallInterval > o.TakeMax:
		c.reportDisconnection(fmt.Sprintf("the client has not read for %v; use acknowledgments with a small prefetch count", o.TakeMax))
		c.end(errUntaken)
	default:
		m.timer.Reset(o.stallInterval)
		return
	}
	reset(c.nc)
}

const stalledReason = "the client stopped reading while others waited for the memory of its messages; " +
	"use acknowledgments with a small prefetch count, or raise --memory-max"

// ReportStalled logs a warning and records an event for a client that is disconnected because of
// memory.Account.ResponsesAwaited. Call it with the lock held.
func ReportStalled(w Wire) {
	if c, ok := w.(*socket); ok {
		c.reportDisconnection(stalledReason)
	}
}

func (c *socket) reportDisconnection(reason string) {
	client, text, source := c.client(), "disconnected slow consumer", ""
	if client.Name != "" {
		text += fmt.Sprintf(" %.50q", client.Name)
	}
	if len(client.Reads) > 0 {
		source = client.Reads[0].Name
		text += fmt.Sprintf(" of %.50q", source)
	}
	c.s.o.Log.Warn("closed connection with unread responses", "front", c.s.o.Name, "client", client.Address, "user", client.User,
		"name", client.Name, "source", source, "bytes", unsent(c), "err", reason)
	c.refuse(events.Refusal{User: client.User, Asked: "connection", Text: text + ": " + reason})
}
