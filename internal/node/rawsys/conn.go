package rawsys

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
)

// partsMax is how many parts one system call takes.
const partsMax = 1024

// Conn is a TCP connection. One goroutine at a time may read, and one may call TryWrite; Write
// is the ordinary one.
type Conn struct {
	*net.TCPConn
	raw  syscall.RawConn
	in   attempt
	out  attempt
	vecs vector

	tryRead func(fd uintptr) (done bool) // readOnce, allocated once
	peek    func(fd uintptr) (done bool) // hasInput, allocated once
	readErr error                        // from TryRead or WaitForInput; the kernel reports a reset only once

	// mappedWrite keeps raw reads away from a write that may wait for the disk. The kernel locks the socket during that
	// write, so a read would wait too.
	mappedWrite sync.Mutex
}

// attempt is one call of Read or TryWrite: kept with the connection, it needs no memory.
type attempt struct {
	b     []byte
	parts [][]byte
	n     int
	err   error
	do    func(fd uintptr) (done bool)
}

// Wrap gives a TCP connection as a Conn, and any other as it is.
func Wrap(c net.Conn) net.Conn {
	t, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	raw, err := t.SyscallConn()
	if err != nil {
		return c // it is closed
	}
	q := &Conn{TCPConn: t, raw: raw}
	q.in.do, q.out.do, q.tryRead, q.peek = q.read, q.write, q.readOnce, q.hasInput
	return q
}

// Read is net.Conn's: it waits until something is there.
func (c *Conn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	var err error
	if c.in.err, c.readErr = c.readErr, nil; c.in.err == nil {
		c.in.b = b
		err = c.raw.Read(c.in.do)
		c.in.b = nil
	}
	switch {
	case err != nil:
		return 0, err
	case c.in.err != nil:
		return 0, &net.OpError{Op: "read", Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(),
			Err: os.NewSyscallError("read", c.in.err)}
	case c.in.n == 0:
		return 0, io.EOF
	}
	return c.in.n, nil
}

func (c *Conn) read(fd uintptr) bool {
	for {
		c.mappedWrite.Lock()
		c.in.n, c.in.err = read(fd, c.in.b)
		c.mappedWrite.Unlock()
		if c.in.err != syscall.EINTR {
			return c.in.err != syscall.EAGAIN
		}
	}
}

// TryRead reads what has arrived without waiting, and returns its size. It leaves errors to the next Read.
func (c *Conn) TryRead(b []byte) int {
	c.in.b, c.in.n = b, 0
	_ = c.raw.Read(c.tryRead)
	c.in.b = nil
	return max(c.in.n, 0)
}

func (c *Conn) readOnce(fd uintptr) bool {
	if c.read(fd) && c.in.err != nil {
		c.readErr = c.in.err
	}
	return true
}

// WaitForInput waits until Read would not: there is data, an end or an error. It counts as a read.
func (c *Conn) WaitForInput() {
	if c.readErr == nil {
		_ = c.raw.Read(c.peek) // Read meets the same error
	}
}

func (c *Conn) hasInput(fd uintptr) bool {
	for {
		c.mappedWrite.Lock()
		err := peek(fd)
		c.mappedWrite.Unlock()
		switch err {
		case syscall.EINTR:
		case syscall.EAGAIN:
			return false
		default:
			c.readErr = err
			return true
		}
	}
}

// TryWrite sends what the socket takes at once, and says how much that was. An error is left to
// Write, which meets it too.
func (c *Conn) TryWrite(parts ...[]byte) int {
	c.out.n, c.out.parts = 0, parts[:min(len(parts), partsMax)]
	_ = c.raw.Write(c.out.do)
	c.out.parts = nil
	return c.out.n
}

func (c *Conn) write(fd uintptr) bool {
	c.out.n, _ = c.vecs.write(fd, c.out.parts)
	return true
}

// Listener gives its connections as Conns.
type Listener struct{ net.Listener }

// Accept is net.Listener's.
func (l Listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return Wrap(c), nil
}
