package mqtt

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"

	"trine/internal/front/socket"
)

// trackingWire counts the operations that are reported to the admission queue.
type trackingWire struct {
	socket.Wire
	begun, ended atomic.Int32
}

func (w *trackingWire) TrackOperation() func() {
	w.begun.Add(1)
	return func() { w.ended.Add(1) }
}

func TestSetupAndTeardownAreReportedToTheAdmissionQueue(t *testing.T) {
	n, w := startLaggingNode(t), &trackingWire{}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	n.must(err)
	listener := socket.Serve(l, socket.Options{Log: slog.New(slog.DiscardHandler), Open: func(inner socket.Wire) socket.Conn {
		w.Wire = inner
		return n.server.Open(w)
	}})
	t.Cleanup(func() { listener.Shutdown(context.Background()) })
	n.address = l.Addr().String()
	expectTracked := func(after string, want int32) {
		t.Helper()
		if got := w.begun.Load(); got != want {
			t.Fatalf("after %s, %d operations have begun, want %d", after, got, want)
		}
		n.eventually("the end of "+after, func() bool { return w.ended.Load() == want })
	}
	c := n.connect("sensor")
	expectTracked("CONNECT", 1)
	c.send(0x82, "\x00\x01"+prefixed("a")+"\x00")
	c.expect("\x90\x03\x00\x01\x00")
	expectTracked("SUBSCRIBE", 2)
	c.Close()
	n.eventually("the release of the session", func() bool { return len(n.server.connections()) == 0 })
	expectTracked("the teardown", 3)
}
