package stream

import (
	"testing"

	"trine/internal/front/socket"
	"trine/internal/util/memory"
)

func TestLargeInputBufferIsReusedOnlyWhileMemoryIsPlentiful(t *testing.T) {
	for used, wantReused := range map[int]bool{0: true, 32 << 20: false} {
		n := newNode(t)
		n.budget.Account().Add(memory.Requests, used)
		c := &conn{server: n.server, w: socket.NewSocketless(socket.Info{}, nil), in: append(make([]byte, 1<<20), "ab"...)}
		c.keep(c.in[1<<20:])
		reused := cap(c.in) > inputKeepMax
		if reused != wantReused || string(c.in) != "ab" {
			t.Errorf("with %d bytes in use: input is %q and reused is %t, want \"ab\" and %t", used, c.in, reused, wantReused)
		}
	}
}
