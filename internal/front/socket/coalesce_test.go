package socket

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
)

// coalescingEcho asks for a delay after every read.
type coalescingEcho struct {
	echo
	asked *atomic.Int32
}

func (e *coalescingEcho) Coalesce() bool {
	e.asked.Add(1)
	return true
}

func TestSmallRequestsAreReadAfterACoalescingDelay(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var asked atomic.Int32
	h := &house{closed: make(chan error, 1)}
	h.Server = Serve(l, Options{Name: "echo", Open: func(w Wire) Conn { return &coalescingEcho{echo{w: w, closed: h.closed}, &asked} }})
	c := h.dial(t)
	for range 5 {
		say(t, c, "a")
		hear(t, c, "a")
	}
	c.Close()
	if err := h.Shutdown(context.Background()); err != nil || asked.Load() < 4 {
		t.Errorf("shutdown: %v; Coalesce was called %d times", err, asked.Load())
	}
}
