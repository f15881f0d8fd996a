//go:build !linux

package messages

import "os"

// pipeUnread returns the number of bytes in a pipe that its reader has not read yet. BSD systems report it as the size.
func pipeUnread(pipe *os.File) int {
	info, err := pipe.Stat()
	if err != nil {
		return 0
	}
	return int(info.Size())
}

// Other systems do not support locks on pipes, so trine consume cannot detect that trine produce reads its output.
const producerWait = 0

func markProducerPipe(*os.File) {}

func isProducerPipe(*os.File) bool { return false }
