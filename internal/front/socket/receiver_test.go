package socket

import (
	"net"
	"testing"

	"trine/internal/core"
)

// offering is an echo that offers a new small buffer for every read.
type offering struct {
	Conn
	t       *testing.T
	offered []byte
}

func (o *offering) ReceiveBuffer() []byte {
	o.offered = make([]byte, 3)
	return o.offered
}

func (o *offering) Feed(now core.Now, b []byte) error {
	if o.offered != nil && &b[0] != &o.offered[0] {
		o.t.Errorf("%q was not read into the offered buffer", b)
	}
	return o.Conn.Feed(now, b)
}

func TestSocketIsReadIntoTheReceiversBuffer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	h := &house{closed: make(chan error, 1)}
	h.Server = Serve(l, Options{Name: "offering", Open: func(w Wire) Conn {
		return &offering{Conn: &echo{w: w, closed: h.closed}, t: t}
	}})
	c := h.dial(t)
	for _, text := range []string{"first", "longer than the buffer"} {
		say(t, c, text)
		hear(t, c, text)
	}
	c.Close()
	if err := h.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
}
