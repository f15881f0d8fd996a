package messages

import (
	"os"

	"golang.org/x/sys/unix"
)

// pipeClosed reports whether a pipe has no reader.
func pipeClosed(pipe *os.File) bool {
	fds := []unix.PollFd{{Fd: int32(pipe.Fd()), Events: unix.POLLOUT}}
	for {
		if _, err := unix.Poll(fds, 0); err != unix.EINTR {
			return fds[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
		}
	}
}
