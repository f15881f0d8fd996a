package format

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"syscall"

	"trine/internal/core"
)

// CorruptionError describes flushed bytes that cannot be read.
type CorruptionError struct {
	File   string
	Offset int64
	Err    error
}

// Corrupt returns the error for a byte offset in a file.
func Corrupt(file string, offset int64, cause error) *CorruptionError {
	return &CorruptionError{File: file, Offset: offset, Err: cause}
}

func (d *CorruptionError) Error() string {
	return fmt.Sprintf("read %q: corrupt data at byte offset %d: %v", d.File, d.Offset, d.Err)
}

// Unwrap returns the cause.
func (d *CorruptionError) Unwrap() error { return d.Err }

// Permanent reports whether the bytes are lost, as opposed to temporarily unreadable.
func (d *CorruptionError) Permanent() bool {
	var n syscall.Errno
	return !errors.As(d.Err, &n) || errors.Is(d.Err, fs.ErrNotExist)
}

// IsTransient reports whether err is a failed open or read that may succeed later, such as EIO or EMFILE.
func IsTransient(err error) bool {
	d, ok := err.(*CorruptionError)
	return ok && !d.Permanent()
}

// StreamName returns the name of a stream in error messages.
func StreamName(s core.StreamID) string { return "stream " + strconv.FormatUint(uint64(s), 10) }
