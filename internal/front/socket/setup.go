package socket

import (
	"time"

	"trine/internal/util/uptime"
)

// A connection is in its setup for its first setupReads reads, which cover the TLS handshake, the login and the usual
// declarations and subscriptions. After the login, the setup also ends once the connection is setupTime old.
const (
	setupReads = 16
	setupTime  = 2 * time.Second

	acceptsPerTurn = 4 // accepting is cheap, and a full listen backlog would drop health probes too

	// longWait is the time in the queue after which a client's time to log in starts again.
	longWait = 100 * time.Millisecond

	// firstRequestWait replaces Options.Handshake for a client that needs no login.
	firstRequestWait = 10 * time.Minute
)

// OptionalLogin is a Conn whose clients may connect long before their first request if they need no login. Until
// Wire.Ready, a new connection can still replace such a client at the connection limit.
type OptionalLogin interface{ NeedsLogin() bool }

// admitRead waits for a turn if the connection is in its setup. The reader calls it without the lock, after it has
// received bytes and before it processes them.
func (c *socket) admitRead() {
	if c.setupReads > setupReads || !c.countSetupRead() { // only the reader changes the field
		return
	}
	began, cost := uptime.Now(), 1
	if c.conn == nil {
		cost = handshakeCost
	}
	c.queued.Store(true)
	defer c.queued.Store(false)
	c.s.o.Budget.admission.await(&c.s.opening, c.info.ID, cost)
	if uptime.Since(began) < longWait {
		return
	}
	c.Lock()
	defer c.Unlock()
	if !c.ready && !c.ending && !c.gone && !c.cutting {
		c.s.o.Budget.places.renew(c)
		if deadline := c.loginDeadline(); c.conn == nil {
			_ = c.nc.SetDeadline(deadline) // of the TLS handshake
		} else {
			_ = c.nc.SetReadDeadline(deadline)
		}
	}
}

// countSetupRead reports whether a read belongs to the setup.
func (c *socket) countSetupRead() bool {
	c.Lock()
	defer c.Unlock()
	if c.setupReads++; c.ending || c.ready && uptime.Since(c.began) >= setupTime {
		c.setupReads = setupReads + 1
	}
	return c.setupReads <= setupReads
}

func (c *socket) loginDeadline() time.Time {
	limit := c.s.o.Handshake
	if conn, ok := c.conn.(OptionalLogin); ok && !conn.NeedsLogin() {
		limit = firstRequestWait
	}
	return time.Now().Add(limit - uptime.Since(c.began))
}

// AdmitTeardown waits until it is the turn of a closed connection to release what it has used. The socket does that by
// itself for a TeardownDeferrer. A protocol calls it if it has a goroutine for such work. The caller must hold no lock.
func AdmitTeardown(w Wire) {
	if c, ok := w.(*socket); ok && !c.teardown.Swap(true) {
		c.s.o.Budget.admission.await(&c.s.closing, c.info.ID, 1)
	}
}

// TrackOperation reports that a connection waits for the cluster, for example to create a queue. If many do so during
// their setup or teardown, the listener admits no more of that work. Call it with the lock held, and call done on any
// goroutine when the operation has ended.
func TrackOperation(w Wire) (done func()) {
	if t, ok := w.(OperationTracker); ok {
		return t.TrackOperation()
	}
	return func() {}
}

// OperationTracker is a Wire for which [TrackOperation] has an effect.
type OperationTracker interface{ TrackOperation() (done func()) }

// TrackOperation implements OperationTracker.
func (c *socket) TrackOperation() (done func()) {
	switch {
	case c.ending:
		return c.s.o.Budget.admission.track(&c.s.closing, uptime.Now())
	case c.setupReads <= setupReads:
		return c.s.o.Budget.admission.track(&c.s.opening, uptime.Now())
	}
	return func() {}
}
