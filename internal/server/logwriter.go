package server

import (
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	// logPatience is how long a goroutine waits for its log line to be written.
	logPatience = 50 * time.Millisecond
	// logBufferMax bounds the lines that wait for a blocked output. Further ones are dropped.
	logBufferMax = 1 << 20
	// logFlushMax is how long the process waits for them before it exits.
	logFlushMax = 500 * time.Millisecond
)

// logWriter keeps a blocked output, such as a file on a hung disk or a full pipe, from blocking the
// node. While the output works, Write returns after the line is written, so a crash loses none.
type logWriter struct {
	out io.Writer

	mu      sync.Mutex
	pending []byte
	dropped int           // lines
	drained chan struct{} // closed when everything is written; nil while nothing waits
	blocked bool          // a Write has timed out since then
}

// Write queues one line, and waits for at most logPatience until it is written.
func (w *logWriter) Write(line []byte) (int, error) {
	w.mu.Lock()
	if len(w.pending) >= logBufferMax {
		w.dropped++
	} else {
		w.pending = append(w.pending, line...)
	}
	if w.drained == nil {
		w.drained = make(chan struct{})
		go w.drain()
	}
	drained, blocked := w.drained, w.blocked
	w.mu.Unlock()
	if !blocked && !awaitClosed(drained, logPatience) {
		w.mu.Lock()
		w.blocked = w.drained == drained
		w.mu.Unlock()
	}
	return len(line), nil
}

// drain writes until nothing is pending.
func (w *logWriter) drain() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.pending) > 0 {
		lines := w.pending
		if w.dropped > 0 {
			lines = fmt.Appendf(lines, "time=%s level=WARN msg=\"log output stalled; lines dropped\" lines=%d\n",
				time.Now().Format("2006-01-02T15:04:05.000Z07:00"), w.dropped)
		}
		w.pending, w.dropped = nil, 0
		w.mu.Unlock()
		_, _ = w.out.Write(lines) // there is nowhere to report the error
		w.mu.Lock()
	}
	close(w.drained)
	w.drained, w.blocked = nil, false
}

// flush waits until all lines are written, for at most limit.
func (w *logWriter) flush(limit time.Duration) {
	w.mu.Lock()
	drained := w.drained
	w.mu.Unlock()
	if drained != nil {
		awaitClosed(drained, limit)
	}
}

// awaitClosed reports whether done is closed within limit.
func awaitClosed(done <-chan struct{}, limit time.Duration) bool {
	select {
	case <-done:
		return true
	case <-time.After(limit):
		return false
	}
}
