package example

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"testing"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol"
)

// withBug is the environment variable that makes a node serve the line protocol with buggyConn.
const withBug = "EXAMPLE_WITH_BUG"

type buggySettings struct {
	settings `toml:"-"`
}

func (s *buggySettings) Serve(h *protocol.Host) error {
	traffic := h.Traffic
	return h.Open("line", s.Listen, socket.Options{Open: func(w socket.Wire) socket.Conn {
		return buggyConn{&conn{w: w, broker: h.Core, gate: h.Gate, traffic: traffic}}
	}})
}

// buggyConn panics on the request BUG, in a callback on the event loop.
type buggyConn struct{ *conn }

func (c buggyConn) Feed(now core.Now, b []byte) error {
	if !bytes.HasPrefix(b, []byte("BUG")) {
		return c.conn.Feed(now, b)
	}
	c.broker.Cluster().Sync(func(error) {
		c.w.Lock()
		defer c.w.Unlock()
		panic("planted")
	})
	return nil
}

func TestNodeSurvivesAPanicInAHandler(t *testing.T) {
	t.Setenv(withBug, "1")
	n := startNode(t)
	victim, other := n.dial(), n.dial()
	other.expect("LOGIN guest guest", "OK")
	other.expect("CREATE orders 1", "OK")

	victim.expect("LOGIN guest guest", "OK")
	fmt.Fprintln(victim.conn, "BUG")
	if victim.lines.Scan() || errors.Is(victim.lines.Err(), os.ErrDeadlineExceeded) {
		t.Fatalf("got %q, %v; want a closed connection", victim.lines.Text(), victim.lines.Err())
	}
	other.expect("PUB orders first", "OK 0")
	contains(t, "/metrics/all", n.get("/metrics/all"), "\ntrine_handler_panics_total 1\n")
}
