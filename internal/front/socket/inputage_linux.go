package socket

import (
	"time"

	"golang.org/x/sys/unix"
)

// inputAge returns how long ago the kernel last received data for a socket, or 0 if that is unknown.
func inputAge(fd uintptr) time.Duration {
	info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0
	}
	return time.Duration(info.Last_data_recv) * time.Millisecond
}

// acknowledgeNow sends a delayed acknowledgment, for which the peer's next segment may wait. It returns the round-trip time.
func acknowledgeNow(fd uintptr) time.Duration {
	_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, 1) // otherwise, it is only late
	info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0
	}
	return time.Duration(info.Rtt) * time.Microsecond
}
