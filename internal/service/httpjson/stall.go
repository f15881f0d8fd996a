package httpjson

import (
	"net/http"
	"slices"
	"time"

	"trine/internal/util/memory"
)

// progressBytes is how much of a large body a client must transfer within memory.StallTimeout while memory is low.
const progressBytes = 64 << 10

// watch interrupts a read or write that takes longer than the timeout while other requests need its memory.
func (m *bodyMemory) watch(timeout time.Duration, setDeadline func(time.Time) error) (stop func()) {
	holdsAdmin := m.response.Bytes() > 0
	scarce := func() bool {
		return m.account.Available(memory.HTTP) == 0 || holdsAdmin && m.account.Available(memory.Admin) == 0
	}
	return memory.WatchStall(timeout, scarce, func() {
		_ = setDeadline(time.Unix(1, 0)) // in the past; it fails only if the client is gone
	})
}

// countingWriter counts a large response until the client has read it.
type countingWriter struct {
	http.ResponseWriter
	*bodyMemory
}

// Unwrap supports http.ResponseController.
func (w *countingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Flush implements http.Flusher, because the compression handler does not use Unwrap.
func (w *countingWriter) Flush() {
	_ = w.control.Flush() // the next write returns the same error
}

func (w *countingWriter) Write(p []byte) (written int, err error) {
	if len(p) <= progressBytes && w.reserved.Bytes()+w.response.Bytes() == 0 {
		return w.ResponseWriter.Write(p)
	}
	w.account.Add(memory.HTTP, len(p))
	defer w.account.Add(memory.HTTP, -len(p))
	for part := range slices.Chunk(p, progressBytes) {
		stop := w.watch(memory.StallTimeout, w.control.SetWriteDeadline)
		n, err := w.ResponseWriter.Write(part)
		stop()
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}
