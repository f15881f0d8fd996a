package main

import (
	"bufio"
	"net"
	"sync"
	"time"
)

// batchedConn collects writes for a millisecond. The AMQP client writes each message separately, so system calls would
// take most of the time for building a large backlog.
type batchedConn struct {
	net.Conn
	mu  sync.Mutex
	out *bufio.Writer
}

func dialBatched(network, address string) (net.Conn, error) {
	conn, err := net.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return &batchedConn{Conn: conn, out: bufio.NewWriterSize(conn, 256<<10)}, nil
}

func (c *batchedConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.out.Buffered() == 0 {
		time.AfterFunc(time.Millisecond, c.flush)
	}
	return c.out.Write(b)
}

func (c *batchedConn) flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.out.Flush() // the next Write returns the error
}
