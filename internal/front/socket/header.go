package socket

import "trine/internal/core"

// ByHeader returns an Options.Open for a port that serves several protocols. It waits for a client's first n bytes,
// and replaces itself with the Conn that choose returns for them. That Conn is then fed from the first byte on.
func ByHeader(n int, choose func(w Wire, header []byte) Conn) func(Wire) Conn {
	return func(w Wire) Conn {
		s, isSocket := w.(*socket)
		core.Assert(isSocket, "socket.ByHeader called with a Wire that is not a client socket")
		return &headerReader{socket: s, size: n, choose: choose}
	}
}

// headerReader is the Conn of a client whose protocol is not known yet.
type headerReader struct {
	socket *socket
	size   int
	choose func(Wire, []byte) Conn
	start  []byte // received so far, less than size
}

func (h *headerReader) Feed(now core.Now, b []byte) error {
	if len(h.start) > 0 || len(b) < h.size {
		h.start = append(h.start, b...)
		b = h.start
	}
	if len(b) < h.size {
		return nil
	}
	conn := h.choose(h.socket, b[:h.size])
	h.socket.conn = conn // instead of delegating, so that the socket sees its optional interfaces
	h.socket.tick()
	return conn.Feed(now, b)
}

func (h *headerReader) Tick(core.Now) core.Time { return 0 }
func (h *headerReader) Drained(core.Now)        {}
func (h *headerReader) Shut(core.Now)           { h.socket.End(nil) }
func (h *headerReader) Closed(core.Now, error)  {}
