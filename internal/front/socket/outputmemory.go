package socket

import (
	"time"

	"trine/internal/core"
	"trine/internal/util/memory"
)

const (
	// countStep is the granularity with which a connection counts its buffers, so that small responses do not touch
	// the shared account.
	countStep = 8 << 10

	// While memory for responses is low, a client is disconnected after stallChecks consecutive intervals in
	// which it has read less than gatherLeast in total.
	stallChecks   = 5
	stallInterval = memory.StallTimeout / stallChecks
)

// outputMemory is what an Output holds of the account. Most idle connections have none.
type outputMemory struct {
	queued, taken []memory.Reservation // attached since and before the last Take
	attached      int                  // their bytes, and those of common
	common        []commonPart         // oldest first
	commonTaken   int                  // how many of them precede the last Take

	// Only a socket uses the other fields.
	unsent   int // counted as memory.Responses in addition to the reservations
	buffers  int // counted as memory.Connections
	timer    *time.Timer
	progress int // bytes sent since stalls was reset
	stalls   int
}

// closedOutput marks an Output that sends nothing anymore. It is never modified.
var closedOutput = new(outputMemory)

// Account returns the memory account of the node that serves w, or nil if w has none.
func Account(w Wire) *memory.Account {
	if a, ok := w.(interface{ Account() *memory.Account }); ok {
		return a.Account()
	}
	return nil
}

// Account returns the node's memory account.
func (c *socket) Account() *memory.Account { return c.s.o.Budget.account }

// Backlogged reports whether w has unsent output while memory for responses is nearly exhausted. The connection should
// then get no further messages until Conn.Drained, so that slow clients leave the rest to others. Call it with the lock
// held.
func Backlogged(w Wire) bool {
	unsent := w.Out().Len()
	if c, ok := w.(*socket); ok {
		unsent += c.writing
	}
	return unsent > 0 && responsesExhausted(Account(w))
}

func responsesExhausted(a *memory.Account) bool {
	return a.Available(memory.Responses) < a.Limit(memory.Responses)/8
}

// Attach takes over a reservation, and releases it when the bytes that are now in the Output are sent or discarded.
func (o *Output) Attach(r *memory.Reservation) {
	if r.Bytes() == 0 || o.held == closedOutput {
		r.Release()
		return
	}
	m := o.ensureHeld()
	m.queued = append(m.queued, *r)
	m.attached += r.Bytes()
	*r = memory.Reservation{}
}

// Close releases the attached reservations, including those that are attached later. A Wire calls it when it sends
// nothing anymore.
func (o *Output) Close() {
	if m := o.tracked(); m != nil {
		m.releaseAll()
	}
	o.held = closedOutput
}

// tracked returns nil if the Output is closed or has held no memory.
func (o *Output) tracked() *outputMemory {
	if o.held == closedOutput {
		return nil
	}
	return o.held
}

func (o *Output) ensureHeld() *outputMemory {
	if o.held == nil {
		o.held = new(outputMemory)
	}
	return o.held
}

// release releases the reservations, and returns the emptied slice.
func (m *outputMemory) release(reservations []memory.Reservation) []memory.Reservation {
	for i := range reservations {
		m.attached -= reservations[i].Bytes()
		reservations[i].Release()
	}
	return reservations[:0]
}

func (m *outputMemory) releaseAll() {
	m.queued, m.taken = m.release(m.queued), m.release(m.taken)
	m.releaseCommon(len(m.common))
}

// The following methods must be called with the socket's lock held, except for checkStall.

// countOutput counts the unsent bytes that no reservation covers, and watches a client that holds any memory.
func (c *socket) countOutput() {
	unsent := c.out.Len() + c.writing
	if c.out.held == nil && unsent < countStep || c.out.held == closedOutput {
		return
	}
	m := c.out.ensureHeld()
	if unsent == 0 {
		m.releaseAll()
	}
	n := max(unsent-m.attached, 0) / countStep * countStep
	c.Account().Add(memory.Responses, n-m.unsent)
	m.unsent = n
	if m.timer == nil && m.unsent+m.attached > 0 {
		m.timer = time.AfterFunc(c.s.o.stallInterval, c.checkStall)
	}
}

// keepBuffers counts n bytes of empty output buffers. If they do not fit, it counts none and returns false.
func (c *socket) keepBuffers(n int) bool {
	n = n / countStep * countStep
	if c.out.held == nil && n == 0 || c.out.held == closedOutput {
		return true
	}
	m := c.out.ensureHeld()
	fits := n <= m.buffers || n-m.buffers <= c.Account().Available(memory.Connections)
	if !fits {
		n = 0
	}
	c.Account().Add(memory.Connections, n-m.buffers)
	m.buffers = n
	return fits
}

// closeOutput drops the unsent output, and returns its memory to the account.
func (c *socket) closeOutput() {
	if m := c.out.tracked(); m != nil {
		c.Account().Add(memory.Responses, -m.unsent)
		c.Account().Add(memory.Connections, -m.buffers)
		if m.timer != nil {
			m.timer.Stop()
		}
	}
	c.out.Close()
	c.out.Take(nil, nil)
	if c.writing == 0 {
		c.parts, c.memory = nil, nil
	}
}

// noteProgress records that the client has accepted n bytes of a write that is not complete yet.
func (c *socket) noteProgress(n int) {
	if m := c.out.tracked(); m != nil {
		m.progress += n
		if m.progress >= gatherLeast {
			m.progress, m.stalls = 0, 0
		}
	}
}

// checkStall disconnects a client that does not read its responses while others need their memory.
func (c *socket) checkStall() {
	c.Lock()
	defer c.Unlock()
	m := c.out.tracked()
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
	if m.stalls <= stallChecks || !c.Account().ResponsesScarce() {
		m.timer.Reset(c.s.o.stallInterval)
		return
	}
	err := &core.Error{Op: "send response", Name: c.info.Remote.String(), Kind: core.Unavailable,
		Detail: "client stopped reading while memory for responses was low"}
	c.s.o.Log.Warn("closed connection with unread responses", "front", c.s.o.Name, "bytes", held, "err", err)
	c.end(err)
	reset(c.nc)
}
