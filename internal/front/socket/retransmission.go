package socket

import (
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"trine/internal/front"
	"trine/internal/util/uptime"
)

// While a whole machine is frozen or cut off, its clients' requests wait in their own kernels. Those retransmit them at
// growing intervals, even after the application has closed the socket, so a request can arrive minutes after the node has
// resumed. The first input that follows an interruption is therefore suspect on every connection that is older.
const (
	// retransmissionPeriod is how long input stays suspect. It covers a backlog of several segments.
	retransmissionPeriod = 5 * time.Second
	// The end of a closed socket's input follows its last data within a round trip. The wait for it has these limits.
	closeWaitMin, closeWaitMax = 10 * time.Millisecond, 500 * time.Millisecond
)

// retransmissions detects suspect input on one connection. It is safe for concurrent use.
type retransmissions struct {
	interruptions atomic.Uint32             // one more than Work.Interruptions at the last input; 0 before the first
	since         atomic.Pointer[time.Time] // when the suspect input began, or nil
}

// observe must be called for all input, before it is served and without a lock. It reports whether the input is suspect.
// At the start of such input, it waits briefly to see whether the client has closed the connection.
func (r *retransmissions) observe(w front.Work, nc net.Conn) bool {
	if current := w.Interruptions() + 1; r.interruptions.Load() != current && r.interruptions.Swap(current) != 0 {
		awaitClose(withoutTLS(nc))
		r.since.Store(new(uptime.Now()))
	}
	since := r.since.Load()
	if since != nil && uptime.Since(*since) > retransmissionPeriod {
		r.since.CompareAndSwap(since, nil)
		return false
	}
	return since != nil
}

// awaitClose returns when the client has closed the connection, or when a close that preceded the last input would have arrived.
func awaitClose(nc net.Conn) {
	c, ok := nc.(tcp)
	if !ok {
		return
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return
	}
	var wait time.Duration
	_ = raw.Control(func(fd uintptr) { // it fails only if the socket is closed
		wait = min(closeWaitMin+2*acknowledgeNow(fd), closeWaitMax) - inputAge(fd)
	})
	for ; wait > 0; wait -= closeWaitMin / 2 {
		if closed, _ := peerState(nc); closed {
			return
		}
		time.Sleep(closeWaitMin / 2)
	}
}

// Retransmitted reports whether the client has closed the connection, and its last requests may have been retransmitted
// after an interruption of this node. Their age is then unknown, so Abandoned misses the one-way requests among them.
// Skip such a request if it would destroy something.
func Retransmitted(w Wire) bool {
	c, ok := w.(*socket)
	return ok && c.retransmissions.since.Load() != nil && ClientLeft(w)
}

// HTTPRetransmitted reports whether a request may have been retransmitted after an interruption of this node. Call it for
// every request, after Work.AwaitMetadata.
func HTTPRetransmitted(r *http.Request, w front.Work) bool {
	state, ok := r.Context().Value(retransmissionsKey{}).(*retransmissions)
	return ok && state.observe(w, httpSocket(r))
}

type retransmissionsKey struct{}
