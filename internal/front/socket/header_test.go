package socket

import (
	"context"
	"net"
	"testing"
)

func TestConnChosenByHeaderReceivesAllBytesAndEvents(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	headers := make(chan string, 1)
	h := &house{closed: make(chan error, 1)}
	h.Server = Serve(l, Options{Name: "echo", Open: ByHeader(4, func(w Wire, header []byte) Conn {
		headers <- string(header)
		return &echo{w: w, closed: h.closed}
	})})
	c := h.dial(t)
	for _, part := range []string{"a", "bc", "def"} {
		say(t, c, part)
	}
	hear(t, c, "abcdef")
	if header := <-headers; header != "abcd" {
		t.Errorf("header = %q, want abcd", header)
	}
	stopped := make(chan error)
	go func() { stopped <- h.Shutdown(context.Background()) }()
	hear(t, c, "shut")
	c.Close()
	<-h.closed
	<-stopped
}
