package node

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// setUserTimeout ends a connection whose sent bytes stay unacknowledged for d, even if nothing resets it.
func setUserTimeout(c *net.TCPConn, d time.Duration) {
	setTCPOption(c, unix.TCP_USER_TIMEOUT, int(d/time.Millisecond))
}

// limitUnsent sets or removes the limit of shallowBytes. It does not limit the data that is in flight.
func limitUnsent(c *net.TCPConn, on bool) {
	limit := 0 // the system's default
	if on {
		limit = shallowBytes
	}
	setTCPOption(c, unix.TCP_NOTSENT_LOWAT, limit)
}

func setTCPOption(c *net.TCPConn, option, value int) {
	if c == nil {
		return
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return
	}
	raw.Control(func(fd uintptr) {
		syscall.SetsockoptInt(int(fd), unix.IPPROTO_TCP, option, value)
	})
}
