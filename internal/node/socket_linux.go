package node

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"trine/internal/core"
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

// countPackets fills in the packet counters of a connection. It leaves them unchanged if the kernel does not report them.
func countPackets(c *net.TCPConn, stats *core.ConnectionStats) {
	withDescriptor(c, func(fd int) {
		if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			stats.Packets += uint64(info.Data_segs_out - uint32(stats.Packets)) // the kernel's counters wrap around
			stats.Retransmitted += uint64(info.Total_retrans - uint32(stats.Retransmitted))
			stats.Acknowledged = info.Bytes_acked
		}
	})
}

func setTCPOption(c *net.TCPConn, option, value int) {
	withDescriptor(c, func(fd int) { _ = syscall.SetsockoptInt(fd, unix.IPPROTO_TCP, option, value) })
}

// withDescriptor calls f, unless c is nil or closed.
func withDescriptor(c *net.TCPConn, f func(fd int)) {
	if c == nil {
		return
	}
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { f(int(fd)) })
	}
}
