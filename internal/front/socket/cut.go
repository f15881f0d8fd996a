package socket

import (
	"errors"
	"net"
	"os"
	"syscall"
	"time"
)

// tcp is a connection without TLS.
type tcp interface {
	net.Conn
	syscall.Conn
	SetLinger(sec int) error
}

// lingerMax is how long an ending connection waits for its client to read the
// goodbye and to close: closing with unread bytes would reset the connection and
// lose what was written last.
const lingerMax = time.Second

// lastWordsMax is how long the next of the last words of a client that is gone may take. They are in this
// machine already, so only a reader that gets no processor needs it.
const lastWordsMax = 10 * time.Second

// Cut wakes the reader: it alone knows what is unread.
func (c *socket) Cut() {
	if c.ending || c.cutting || c.out.Len()+c.writing > 0 {
		return
	}
	if _, plain := c.nc.(tcp); !plain {
		c.end(nil)
		return
	}
	c.cutting = true
	_ = c.nc.SetReadDeadline(time.Now())
}

// cut is called by the reader when reading has failed; again: it goes on.
func (c *socket) cut() (again bool) {
	c.Lock()
	defer c.Unlock()
	if !c.cutting || c.ending {
		return false
	}
	t := c.nc.(tcp)
	_ = t.SetLinger(0)
	if c.out.Len()+c.writing > 0 || unread(t) {
		_ = t.SetLinger(-1)
		c.spare()
		return true
	}
	_ = t.Close()
	c.gone = true
	c.end(nil)
	return false
}

// late says whether the node itself is why a handshake is not complete in time: it stood still, and what the
// client said waits to be read.
func (c *socket) late(err error) bool {
	c.Lock()
	defer c.Unlock()
	t, plain := c.nc.(tcp)
	if !plain || c.ready || c.ending || c.gone || !errors.Is(err, os.ErrDeadlineExceeded) || !unread(t) {
		return false
	}
	_ = c.nc.SetReadDeadline(time.Now().Add(c.s.o.Handshake))
	return true
}

// spare takes a Cut back. Lock held.
func (c *socket) spare() {
	c.cutting = false
	c.restoreReadDeadline()
}

// unread says whether something has arrived that was not read yet.
func unread(c tcp) (some bool) {
	raw, err := c.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) {
		var b [1]byte
		n, _, err := syscall.Recvfrom(int(fd), b[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
		some = err == nil && n > 0
	})
	return some
}

// linger closes the sending half and gives the client a moment to close.
func (c *socket) linger() {
	if h, ok := c.nc.(interface{ CloseWrite() error }); ok {
		_ = h.CloseWrite()
	}
	d := lingerMax
	if c.unsent != nil && !c.ending {
		d = lastWordsMax
	}
	_ = c.nc.SetReadDeadline(time.Now().Add(d))
}

// takeLast drops the answers that nobody will read, and ends the connection where more
// is owed than may be: nothing waits for room any more. Lock held.
func (c *socket) takeLast() {
	c.out.Take(nil, nil)
	_ = c.nc.SetReadDeadline(time.Now().Add(lastWordsMax))
	if c.atLimit() || c.s.o.Budget.stops(c) || c.s.o.Budget.gather.stops(c) {
		c.end(c.unsent)
	}
}

// reset ends a connection without an end that the client could take for an answer.
func reset(nc net.Conn) {
	nc = withoutTLS(nc)
	if t, ok := nc.(tcp); ok {
		_ = t.SetLinger(0)
	}
	_ = nc.Close()
}
