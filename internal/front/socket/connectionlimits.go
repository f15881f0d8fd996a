package socket

import (
	"container/list"
	"io"
	"log/slog"
	"sync"
	"time"

	"trine/internal/util/uptime"
)

// places are the connections for which a process has file descriptors, over all its listeners.
// Half of them at the most are for clients that have not logged in: who stays silent gives way.
type places struct {
	max      int // 0: no limit
	freshMax int // of those that have not logged in

	mu      sync.Mutex
	open    int
	leaving int       // of those, whose clients have disconnected
	fresh   list.List // of *socket that have not logged in, the oldest in front
	refused int       // since that was said last
	said    time.Time
}

const (
	silentMax   = 3 * time.Second  // after which a new client is let in instead of a silent one
	refusalEach = 10 * time.Second // between two lines of the log

	enterRetry = 2 * time.Millisecond // between attempts of a connection that waits for earlier logins
)

// Limit bounds the connections of all listeners together. Call it before the budget is used.
func (b *Budget) Limit(conns int) {
	b.places.max = conns
	b.places.freshMax = max(min(conns/2, int(b.Max()/gatherFree)), 1) // each may keep gatherFree without being counted
}

// enter reports whether there is a place for c. If wait is set, a place becomes free soon, so the caller should try
// again instead of refusing the client.
func (p *places) enter(c *socket) (entered, wait bool) {
	if p.max == 0 {
		return true, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.fresh.Len() >= p.freshMax {
		oldest := p.fresh.Front()
		silent := oldest.Value.(*socket)
		patience := silentMax
		if silent.held.Load() || silent.queued.Load() { // it waits for the node, so its client is not silent
			patience = max(patience, silent.s.o.Handshake)
		}
		if uptime.Since(silent.began) < patience {
			return false, p.freshMax < p.max/2
		}
		p.fresh.Remove(oldest)
		_ = silent.as.Close()
		go silent.abandon() // the socket's lock must not be taken under p.mu
	}
	if p.open >= p.max {
		return false, p.leaving > 0
	}
	p.open++
	c.began = uptime.Now()
	c.fresh = p.fresh.PushBack(c)
	return true, false
}

// abandon ends a connection whose socket was closed. Its reader may be waiting for memory, and would not notice.
func (c *socket) abandon() {
	c.Lock()
	defer c.Unlock()
	c.end(io.ErrUnexpectedEOF)
}

// renew treats c as if it had just connected, because the node has kept it waiting. The caller holds c's lock.
func (p *places) renew(c *socket) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.began = uptime.Now(); c.fresh != nil {
		p.fresh.MoveToBack(c.fresh) // unless it was removed
	}
}

// knows takes that c has logged in.
func (p *places) knows(c *socket) {
	if p.max == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fresh.Remove(c.fresh) // or it is out already
}

func (p *places) leave(c *socket) {
	if p.max == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fresh.Remove(c.fresh)
	if p.open--; c.leaving {
		p.leaving--
	}
}

// expectLeave records that c's client has disconnected, and that leave will follow.
func (p *places) expectLeave(c *socket) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.leaving = true
	p.leaving++
}

// refuse tells the operator now and then that clients find no place.
func (p *places) refuse(log *slog.Logger, front string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refused++; uptime.Since(p.said) < refusalEach {
		return
	}
	args := []any{"front", front, "refused", p.refused, "open", p.open, "max", p.max}
	if err != nil {
		args = append(args, "err", err)
	}
	log.Warn("new connections refused: connection limit reached", args...)
	p.refused, p.said = 0, uptime.Now()
}

// Ready is the Wire's: the client has logged in, or need not.
func (c *socket) Ready() {
	if !c.ready {
		c.ready = true
		c.s.o.Budget.places.knows(c)
		if !c.gone {
			_ = c.nc.SetReadDeadline(time.Time{})
		}
	}
}
