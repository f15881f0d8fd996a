package socket

import (
	"errors"
	"runtime"

	"golang.org/x/sys/unix"
)

// ErrAbandoned is the result of an administrative request that is skipped because Abandoned is true.
var ErrAbandoned = errors.New("the client closed the connection while this node was unresponsive")

// Abandoned reports whether the client has given up on its last requests: they may have waited while this node was
// frozen or cut off, and the client has closed the connection. It may have repeated them on another node and continued
// its work, so a protocol must skip the administrative changes whose response the client was waiting for. Messages and
// acknowledgments still apply. Call it with the lock held.
func Abandoned(w Wire) bool {
	c, ok := w.(*socket)
	if !ok || !c.delayed.Load() {
		return false
	}
	t, ok := withoutTLS(c.nc).(tcp)
	return ok && closedByPeer(t)
}

// closedByPeer reports whether the end of the input or a reset has arrived, even if unread bytes precede it.
func closedByPeer(c tcp) (closed bool) {
	raw, err := c.SyscallConn()
	if err != nil {
		return false
	}
	hangup := int16(unix.POLLHUP | unix.POLLERR)
	if runtime.GOOS == "linux" {
		hangup |= 0x2000 // POLLRDHUP, which other systems do not define
	}
	_ = raw.Control(func(fd uintptr) {
		fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN | hangup}}
		_, _ = unix.Poll(fds, 0) // it is interrupted only if it has nothing to report
		closed = fds[0].Revents&hangup != 0
	})
	return closed
}
