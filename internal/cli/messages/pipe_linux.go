package messages

import (
	"os"

	"golang.org/x/sys/unix"
)

// pipeUnread returns the number of bytes in a pipe that its reader has not read yet.
func pipeUnread(pipe *os.File) int {
	n, _ := unix.IoctlGetUint32(int(pipe.Fd()), unix.TIOCINQ) // it does not fail for a pipe
	return int(n)
}
