package messages

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// producerWait is how long trine consume waits for a trine produce in the same pipeline to start.
const producerWait = 200 * time.Millisecond

// pipeUnread returns the number of bytes in a pipe that its reader has not read yet.
func pipeUnread(pipe *os.File) int {
	n, _ := unix.IoctlGetUint32(int(pipe.Fd()), unix.TIOCINQ) // it does not fail for a pipe
	return int(n)
}

// markProducerPipe takes an advisory lock on f if it is a pipe, so that a trine consume that writes to it can detect
// its reader. The lock lasts until the read end is closed.
func markProducerPipe(f *os.File) {
	if info, err := f.Stat(); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
		_ = unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_RDLCK}) // read locks never conflict
	}
}

// isProducerPipe reports whether the reader of a pipe has called markProducerPipe. It takes no lock itself.
func isProducerPipe(pipe *os.File) bool {
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	return unix.FcntlFlock(pipe.Fd(), unix.F_OFD_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}
