package socket

import (
	"time"

	"trine/internal/util/memory"
)

// countStep is the granularity with which a connection counts its buffers, so that small responses do not touch the
// shared account.
const countStep = 8 << 10

// outputMemory is what an Output holds of the account. Most idle connections have none.
type outputMemory struct {
	queued, taken []memory.Reservation // attached since and before the last Take
	attached      int                  // their bytes, and those of common
	common        []commonPart         // oldest first
	commonTaken   int                  // how many of them precede the last Take

	// Only a socket uses the other fields.
	unsent  int // counted as memory.Responses in addition to the reservations
	buffers int // counted as memory.Connections
	timer   *time.Timer
	stall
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

// The following methods must be called with the socket's lock held.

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
