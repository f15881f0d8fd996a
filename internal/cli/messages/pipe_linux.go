package messages

import (
	"os"

	"golang.org/x/sys/unix"
)

// pipeDrained reports whether the reader of a pipe has read everything.
func pipeDrained(pipe *os.File) bool {
	unread, _ := unix.IoctlGetUint32(int(pipe.Fd()), unix.TIOCINQ) // it does not fail for a pipe
	return unread == 0
}
