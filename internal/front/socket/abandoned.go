package socket

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// ErrAbandoned is the result of a request that is skipped because Abandoned is true.
var ErrAbandoned = errors.New("the client closed the connection while this node was unresponsive")

// The values of Abandoned's oneWay parameter.
const (
	Awaited = false // the client waits for a response
	OneWay  = true  // the client may close the connection as soon as it has sent the request
)

// oneWayAgeMin is how long a one-way request must have been unread to count as abandoned.
const oneWayAgeMin = time.Second

// Relay is a Wire that serves the requests of another connection. Its method answers for the function Abandoned.
type Relay interface{ Abandoned() bool }

// Abandoned reports whether the client has given up on its last requests: they may have waited while this node was
// frozen or cut off, and the client has closed the connection. It may have continued its work on another node, which
// these requests would undo. Call it with the lock held.
//
// A protocol calls it where it dispatches requests, and skips all but those that it lists as exceptions, so that a new
// request is covered by default. The exceptions are messages, acknowledgments, and what those depend on.
func Abandoned(w Wire, oneWay bool) bool {
	switch c := w.(type) {
	case *socket:
		if !c.delayed.Load() {
			return false
		}
		closed, age := peerState(withoutTLS(c.nc))
		return closed && (!oneWay || age >= oneWayAgeMin)
	case Relay:
		return c.Abandoned()
	}
	return false
}

// ClientLeft reports whether the client has closed a Direct connection, even if its last requests are still unread.
func ClientLeft(w Wire) (closed bool) {
	if c, ok := w.(*socket); ok {
		closed, _ = peerState(withoutTLS(c.nc))
	}
	return closed
}

// HTTPContext is the ConnContext of an HTTP server whose handlers call HTTPClientLeft or Proxied.
func HTTPContext(ctx context.Context, nc net.Conn) context.Context {
	if t, ok := nc.(*tls.Conn); ok {
		nc = t.NetConn()
	}
	return context.WithValue(context.WithValue(ctx, httpConnKey{}, nc), retransmissionsKey{}, &retransmissions{})
}

// httpSocket returns the connection of a request, without TLS and the PROXY protocol, or nil.
func httpSocket(r *http.Request) net.Conn {
	nc, _ := r.Context().Value(httpConnKey{}).(net.Conn)
	if c, ok := nc.(*httpConn); ok {
		return c.Conn
	}
	return nc
}

// HTTPClientLeft is ClientLeft for HTTP. The request's context alone is not enough, because net/http notices a closed
// connection only some time after the handler has read the body.
func HTTPClientLeft(r *http.Request) bool {
	closed, _ := peerState(httpSocket(r))
	return closed || r.Context().Err() != nil
}

// peerState reports whether the end of the input or a reset has arrived, even if unread bytes precede it. If so, it
// also returns the age of the newest input.
func peerState(nc net.Conn) (closed bool, age time.Duration) {
	c, ok := nc.(tcp)
	if !ok {
		return false, 0
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return false, 0
	}
	hangup := int16(unix.POLLHUP | unix.POLLERR)
	if runtime.GOOS == "linux" {
		hangup |= 0x2000 // POLLRDHUP, which other systems do not define
	}
	err = raw.Control(func(fd uintptr) {
		fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN | hangup}}
		_, _ = unix.Poll(fds, 0) // it is interrupted only if it has nothing to report
		if closed = fds[0].Revents&hangup != 0; closed {
			age = inputAge(fd)
		}
	})
	return closed || err != nil, age // Control fails once this node has closed the socket too
}
