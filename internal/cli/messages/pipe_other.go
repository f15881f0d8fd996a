//go:build !linux

package messages

import "os"

// pipeDrained reports whether the reader of a pipe has read everything. BSD systems report the unread bytes as the
// size, but only while the pipe has a reader.
func pipeDrained(pipe *os.File) bool {
	info, err := pipe.Stat()
	return err == nil && info.Size() == 0 && !pipeClosed(pipe)
}
