package socket

import (
	"syscall"
	"time"
)

// Coalescer is a Conn whose client may write a stream of small frames without waiting for answers. Waking up for each
// of them costs several times as much as processing it.
type Coalescer interface {
	// Coalesce is called after Feed, with the lock held. It reports whether the next read should wait for
	// coalesceDelay, so that it returns several frames.
	Coalesce() bool
}

const (
	coalesceDelay = 2 * time.Millisecond
	// coalesceLowWater is the amount of unread data below which the kernel wakes no thread during the delay.
	coalesceLowWater = 32 << 10
)

// coalesce lets data accumulate in the socket. Call it without the lock.
func (c *socket) coalesce() {
	c.setLowWater(coalesceLowWater) // sleeping alone is not enough, because each packet still wakes the runtime's poller
	time.Sleep(coalesceDelay)
	c.setLowWater(1)
}

func (c *socket) setLowWater(n int) {
	conn, ok := c.as.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := conn.SyscallConn(); err == nil { // otherwise the next read fails
		_ = raw.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVLOWAT, n) })
	}
}
