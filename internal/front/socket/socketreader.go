package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"time"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/util/memory"
	"trine/internal/util/uptime"
)

// errReplaced ends a reader whose job another goroutine has taken over.
var errReplaced = errors.New("connection reader was replaced")

// readToEnd reads, and then ends the connection, unless another goroutine continues to read.
func (c *socket) readToEnd() { c.endReading(c.read()) }

// endReading acts on the result of read.
func (c *socket) endReading(err error) {
	switch err {
	case errReplaced:
		return
	case errIdle:
		go c.readWhenReady()
		return
	}
	c.Lock()
	if d, ok := c.conn.(TeardownDeferrer); ok && c.ready && !c.ending && d.DefersTeardown() {
		c.Unlock()
		c.s.o.Budget.places.expectLeave(c)
		AdmitTeardown(c)
		c.Lock()
	}
	if c.unsent != nil {
		err = c.unsent
	}
	c.end(err)
	c.Unlock()
	c.endHalf()
}

// resumeReading continues for a reader that waits for the disk in Work.End.
func (c *socket) resumeReading() {
	c.endFeed()
	c.readToEnd()
}

// read feeds the Conn until the socket ends. Once the connection is ending it
// drops what arrives.
func (c *socket) read() error {
	buf := smallReadBuffer()
	defer func() { freeReadBuffer(buf) }()
	var reserved memory.Reservation // for a large buffer
	defer reserved.Release()
	small := 0
	var offered []byte // by a Receiver
	for {
		into := buf
		if len(offered) > 0 {
			into = offered
		}
		n, err := readAvailable(c.nc, into)
		var ready, replaced bool
		if n > 0 {
			if offered, ready, replaced = c.feed(into[:n]); replaced {
				return errReplaced
			}
		}
		if err != nil && !c.cut() && !c.late(err) && !c.periodEnded(err) {
			return c.ended(err)
		}
		switch {
		case n < len(into) && len(offered) == 0 && !c.busy.Load() && c.waiter() != nil:
			return errIdle // after a short read, TLS has no complete record left in its own buffer
		case ready && n == len(buf) && n < readBytesMax:
			reserved, _ = c.Account().TryReserve(memory.Connections, readBytesMax)
			if reserved.Bytes() > 0 {
				freeReadBuffer(buf)
				buf, small = largeReadBuffer(), 0
			}
		case n >= readBytesMin || len(buf) == readBytesMin:
			small = 0
		default:
			if small++; small > 256 {
				freeReadBuffer(buf)
				reserved.Release()
				buf, small = smallReadBuffer(), 0
			}
		}
	}
}

// feed hands bytes over, then waits while more is owed or unsent than may be. What a
// client said before it left is taken in too, as far as there is room for it: it may
// have settled or committed something and closed without awaiting an answer.
// It returns the memory that a Receiver offers for the next read, whether the client has logged in, and whether
// another goroutine reads from now on.
func (c *socket) feed(b []byte) (offered []byte, ready, replaced bool) {
	c.admitRead()
	if w := c.s.o.Work; w != nil {
		delayed := w.AwaitMetadata(nil)
		retransmitted := c.retransmissions.observe(w, c.nc)
		c.delayed.Store(delayed || retransmitted)
	}
	// The reader takes part in the node's work. It does so outside of any deferred Unlock, because a panic in the core
	// must end the process.
	if c.beginFeed(b) && c.s.o.Work.End(c.takeOver) {
		return nil, false, true
	}
	offered, ready = c.endFeed()
	return offered, ready, false
}

// beginFeed passes bytes to the Conn. It reports whether it has called Work.Begin.
func (c *socket) beginFeed(b []byte) (working bool) {
	c.Lock()
	defer c.Unlock()
	if c.ending {
		return false
	}
	if !c.heard {
		c.heard = true
		c.greet(b)
		if c.refuseProxyHeader(b) {
			c.end(errProxyHeaderUntrusted)
			return false
		}
	}
	if c.cutting {
		c.spare()
	}
	now := c.Now()
	c.advanceRates(now.Wall)
	c.countReceived(len(b))
	if w := c.s.o.Work; w != nil {
		w.Begin()
		c.turning, working = true, true
	}
	c.countOperation(now.Mono)
	c.coalescing.observe(now.Mono, len(b))
	if err := c.deliver(now, b); err != nil {
		c.end(err)
	}
	return working
}

// endFeed waits until more may be read. It returns the first two results of feed.
func (c *socket) endFeed() (offered []byte, ready bool) {
	c.Lock()
	defer c.Unlock()
	c.finishFeed()
	c.coalesce()
	return c.receiveBuffer(), c.ready
}

// finishFeed sends what the reader's work has brought, and waits until more may be read. Lock held.
func (c *socket) finishFeed() {
	if c.turning {
		c.turning = false
		c.sendNow()
	}
	c.Wake()
	if !c.ready && !c.gone && !c.ending && !c.cutting && c.received-c.shown >= gatherLeast { // its first request is large
		c.shown = c.received
		_ = c.nc.SetReadDeadline(time.Now().Add(c.s.o.Handshake))
	}
	c.await()
	if c.framingErr != nil {
		c.end(c.framingErr)
	}
}

// await waits while more is owed or unsent than may be. Lock held.
func (c *socket) await() {
	for !c.ending {
		if c.gone {
			c.takeLast()
			return
		}
		p := c.paceNow()
		if p != c.pace {
			if c.pace == Short {
				c.s.o.Budget.leave(c)
			}
			c.pace = p
			c.since, c.had = uptime.Now(), c.received
			if t, ok := c.conn.(Paced); ok {
				t.SetPace(c.Now(), p)
				c.Wake()
			}
			if p == Short {
				c.s.o.Budget.wait(c)
			} else if !c.ready { // the client was kept from saying more
				_ = c.nc.SetReadDeadline(time.Now().Add(c.s.o.Handshake))
			}
			continue // it may have changed something
		}
		if p == Flowing {
			return
		}
		c.readable.Wait()
	}
}

// paceNow reports whether more may be read now. Lock held.
func (c *socket) paceNow() Pace {
	switch {
	case c.owed > 0 && c.s.o.Budget.stops(c):
		return Short
	case c.s.o.Budget.gather.stops(c):
		return Short
	case c.held.Load() || c.atLimit() || c.out.Len()+c.writing >= c.s.o.OutMax:
		return Paused
	case !c.ready && c.out.Len()+c.writing >= unsentBeforeLoginMax:
		return Paused
	}
	return Flowing
}

// ended returns why the connection ended, given the error from reading it.
func (c *socket) ended(err error) error {
	c.Lock()
	defer c.Unlock()
	c.gone = c.gone || !errors.Is(err, io.EOF) && !c.ending
	switch {
	case errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed):
		return io.ErrUnexpectedEOF
	case errors.Is(err, os.ErrDeadlineExceeded) && !c.ready:
		c.refuse(events.Refusal{Asked: "connection", Text: "timed out waiting for the client to log in"})
		return &core.Error{Op: "handshake", Name: c.info.Remote.String(), Kind: core.Unavailable,
			Detail: "timed out"}
	}
	return err
}
