package vfs

import (
	"sync"
	"time"
)

const (
	// writebackBytes is how much of a segment is written back at a time. It is a multiple of the largest unit of the
	// page cache, so a page that is still being appended to is never included.
	writebackBytes = 4 << 20
	// writebackWithin is the time in which a segment must grow by writebackBytes to be written back early.
	writebackWithin = 50 * time.Millisecond
	// pacedBytes is how much of a large write is passed to the disk at a time.
	pacedBytes = 512 << 10
)

// writeback decides when the disk should start writing a segment. A full segment is flushed before the next one
// begins. Without early writeback, the disk would be idle while a segment fills, and the writer while it is flushed.
//
// Slowly growing segments are left to the kernel: the flush takes a small share of their time, and frequent writeback
// would delay the flushes of the write-ahead log.
type writeback struct {
	mu      sync.Mutex
	started int64     // writeback was started up to this offset
	reached time.Time // when the file last reached a multiple of writebackBytes
}

// due returns the range to write back after the range from start to end was written. n is 0 if there is none.
func (w *writeback) due(start, end int64, now func() time.Time) (offset, n int64) {
	boundary := end - end%writebackBytes
	if boundary <= start {
		return 0, 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	previous := w.reached
	w.reached = now()
	if w.reached.Sub(previous) > writebackWithin || boundary <= w.started {
		return 0, 0
	}
	offset, w.started = w.started, boundary
	return offset, boundary - offset
}

// writePaced writes b at the pace of the disk: it starts the writeback of each piece once that of the previous one has
// ended. A flush of the write-ahead log then waits behind one piece in the disk's queue, instead of a whole message.
// The end of b is left in the cache if it does not fill a piece, because the next write continues in its last page.
func writePaced(b []byte, pos int64, write func([]byte, int64) (int, error), advance func(offset, n int64) error) (n int, err error) {
	for n < len(b) && err == nil {
		start := pos - pos%pacedBytes
		var written int
		written, err = write(b[n:min(len(b), n+int(start+pacedBytes-pos))], pos)
		if n, pos = n+written, pos+int64(written); err == nil && pos%pacedBytes == 0 {
			previous := max(start-pacedBytes, 0)
			err = advance(previous, pos-previous)
		}
	}
	return n, err
}
