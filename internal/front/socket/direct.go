package socket

import (
	"net"
	"sync"
)

// Direct is a Conn whose protocol is spoken by a library with goroutines of its own. It gets the
// socket instead of Feed and Drained; TLS, limits, memory and the roster are as for all others.
type Direct interface {
	Conn
	// Converse speaks with the client. It may return before the connection has ended, which is when
	// nc is closed.
	Converse(nc net.Conn)
	// Heard says that n bytes have come. Lock held.
	Heard(n int)
}

// direct is a socket in the hands of a Direct.
type direct struct {
	net.Conn
	c      *socket
	d      Direct
	now    tryWriter // nil: the socket is none
	once   sync.Once
	closed chan struct{}
}

func (c *socket) serveDirect(d Direct) {
	nc := &direct{Conn: c.nc, c: c, d: d, closed: make(chan struct{})}
	nc.now, _ = c.nc.(tryWriter)
	d.Converse(nc)
	<-nc.closed
}

// Read waits, after it has read, while the client may not be heard.
func (d *direct) Read(b []byte) (int, error) {
	n, err := d.Conn.Read(b)
	if n > 0 {
		c := d.c
		c.admitRead()
		c.Lock()
		if !c.heard {
			c.heard = true
			c.greet(b[:n])
			if c.refuseProxyHeader(b[:n]) {
				c.Unlock()
				return 0, errProxyHeaderUntrusted
			}
		}
		c.countReceived(n)
		d.d.Heard(n)
		c.await()
		c.Unlock()
	}
	return n, err
}

// Write is called by one goroutine at a time.
func (d *direct) Write(b []byte) (n int, err error) {
	if d.now != nil {
		n = d.now.TryWrite(b)
	}
	if n < len(b) {
		var more int
		more, err = d.Conn.Write(b[n:])
		n += more
	}
	d.c.Lock()
	d.c.countSent(n)
	d.c.chooseSendBuffer()
	d.c.Unlock()
	return n, err
}

func (d *direct) Close() error {
	d.c.Lock()
	d.c.end(nil)
	d.c.Unlock()
	err := d.Conn.Close()
	d.once.Do(func() { close(d.closed) })
	return err
}
