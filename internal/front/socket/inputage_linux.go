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
