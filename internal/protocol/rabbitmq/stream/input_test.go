package stream

import (
	"slices"
	"strings"
	"testing"

	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/stream/wire"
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

func TestPipelinedLargeMessagesArriveIntact(t *testing.T) {
	t.Parallel()
	c := startNode(t).connect("s")
	c.call(wire.OK, declarePublisher(0, "named", "s")) // it keeps messages while it queries the last publishing ID
	var sent []string
	var frames []wire.Writer
	for i, size := range []int{200_000, 100_000, 100_000, 10, 900_000, 300_000, 20_000} {
		sent = append(sent, strings.Repeat(string(rune('a'+i)), size))
		frames = append(frames, publish(0, uint64(i+1), sent[i]))
	}
	c.send(frames...)
	c.expectConfirms(1, len(sent))
	c.call(wire.OK, subscribe(0, "s", first, 100))
	received := c.receive(0, len(sent))
	if !slices.Equal(received, sent) {
		t.Errorf("received %.10q, which differ from the published messages", received)
	}
}

func TestWaitingConnectionReleasesPreallocatedInput(t *testing.T) {
	const arrived = 300_000
	c := &conn{server: newNode(t).server, w: socket.NewSocketless(socket.Info{}, nil), blocking: 1, in: make([]byte, arrived, 1<<20)}
	c.keep(c.in)
	if len(c.in) != arrived || cap(c.in) > 2*arrived {
		t.Errorf("kept %d bytes in a buffer of %d, want only the %d that have arrived", len(c.in), cap(c.in), arrived)
	}
}
