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
