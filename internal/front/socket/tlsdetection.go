package socket

import (
	"net"
	"syscall"
	"time"
)

// handshakeRecord is the first byte of a client that speaks TLS.
const handshakeRecord = 0x16

// beginsTLS waits for a client's first byte, which stays unread, and says whether it speaks
// TLS. The protocol that is asked about must have no message that begins so.
func beginsTLS(nc net.Conn, deadline time.Time) bool {
	t, ok := nc.(tcp)
	if !ok {
		return false
	}
	raw, err := t.SyscallConn()
	if err != nil {
		return false
	}
	_ = t.SetReadDeadline(deadline)
	defer func() { _ = t.SetReadDeadline(time.Time{}) }()
	var first [1]byte
	n := 0
	err = raw.Read(func(fd uintptr) bool {
		var e error
		n, _, e = syscall.Recvfrom(int(fd), first[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
		return e != syscall.EAGAIN && e != syscall.EINTR
	})
	return err == nil && n == 1 && first[0] == handshakeRecord
}
