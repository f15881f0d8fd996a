package kafka

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"
)

// TestAStopResetsWhoWasServedNothingYet: a client that has asked for versions alone would take
// an end in order for a listener that wants a login.
func TestAStopResetsWhoWasServedNothingYet(t *testing.T) {
	s := serve(t, Config{})
	ask := func(key byte) net.Conn {
		c, err := net.Dial("tcp", s.addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		c.SetDeadline(time.Now().Add(30 * time.Second))
		for _, k := range []byte{18, key} { // ApiVersions and another, version 0 each, from nobody
			c.Write([]byte{0, 0, 0, 10, 0, k, 0, 0, 0, 0, 0, 1, 255, 255})
			size := make([]byte, 4)
			if _, err := io.ReadFull(c, size); err != nil {
				t.Fatal(err)
			}
			if _, err := io.CopyN(io.Discard, c, int64(size[2])<<8|int64(size[3])); err != nil {
				t.Fatal(err)
			}
		}
		return c
	}
	fresh, served := ask(18), ask(16) // ListGroups
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	go s.wires.Shutdown(ctx)
	if _, err := fresh.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("asked for versions: %v", err)
	}
	if _, err := served.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("served: %v", err)
	}
}
