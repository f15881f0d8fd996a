package amqp091

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"trine/internal/protocol/rabbitmq/wire"
)

// publishUnroutable returns a random body, and the frames that make the broker return it.
func publishUnroutable(size, frameMax int) (body, frames []byte) {
	body = make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(body)
	frames = wire.AppendMethod(nil, 1, &wire.BasicPublish{RoutingKey: []byte("missing"), Mandatory: true})
	return body, wire.AppendContent(frames, 1, wire.NoProperties, body, frameMax)
}

// joinBodies returns the payloads of all body frames in b.
func joinBodies(t *testing.T, b []byte) (bodies []byte) {
	t.Helper()
	for len(b) > 0 {
		f, n, err := wire.Cut(b, 1<<20)
		if err != nil || n == 0 {
			t.Fatalf("invalid frame in the last %d bytes: %v", len(b), err)
		}
		if f.Type == wire.FrameBody {
			bodies = append(bodies, f.Payload...)
		}
		b = b[n:]
	}
	return bodies
}

func TestBodyIsIntactWhereverAReadEnds(t *testing.T) {
	h := newHand(t)
	h.feed(hello())
	check := func(size, frameMax, readSize int) {
		body, frames := publishUnroutable(size, frameMax)
		for read := range slices.Chunk(bytes.Repeat(frames, 2), readSize) {
			h.feed(read)
			clear(read) // a socket reuses its buffer
		}
		got := joinBodies(t, h.said())
		if !bytes.Equal(got, bytes.Repeat(body, 2)) {
			t.Fatalf("two bodies of %d bytes differ after reads of %d bytes (got %d bytes)", size, readSize, len(got))
		}
	}
	for extra := range 80 { // the first read ends at each byte around the end of the first body frame
		check(2*splitBytesMin, splitBytesMin+wire.FrameOverhead, splitBytesMin+extra)
	}
	check(splitBytesMin, 128<<10, 1)
	check(1<<20+1, 128<<10, 4<<10)
	check(1<<20+1, 128<<10, 64<<10)
}

func TestSplitFrameIsNotBufferedAndNeedsItsEndMarker(t *testing.T) {
	h := newHand(t)
	h.feed(hello())
	h.said()
	_, frames := publishUnroutable(100<<10, 128<<10)
	for read := range slices.Chunk(frames[:len(frames)-1], 30<<10) {
		h.feed(read)
	}
	if buffered := len(h.conn.(*conn).in); buffered > wire.FrameOverhead {
		t.Errorf("%d bytes of the frame are buffered", buffered)
	}
	h.feed([]byte{0})
	got := methods(t, h.said())
	if !strings.HasPrefix(got, "ConnectionClose FRAME_ERROR") {
		t.Errorf("response = %q, want only a frame error", got)
	}
}

func TestAnnouncedSizeAloneAllocatesLittle(t *testing.T) {
	for arrived, want := range map[int]int{1: 4 << 10, 128 << 10: 128 << 10, 129 << 10: 1 << 20, 2 << 20: 8 << 20, 9 << 20: 16 << 20} {
		if got := bodyCapacity(arrived, 16<<20); got != want {
			t.Errorf("capacity after %d bytes = %d, want %d", arrived, got, want)
		}
	}
}

func TestMemoryForTheRestOfABodyIsCounted(t *testing.T) {
	const size, arrived = 1 << 20, 200 << 10
	h := newHand(t)
	h.feed(hello())
	_, frames := publishUnroutable(size, 128<<10)
	h.feed(frames[:arrived])
	during := h.gathered
	h.feed(frames[arrived:])
	if during != size || h.gathered != 0 {
		t.Errorf("counted %d bytes during the message and %d after it, want %d and 0", during, h.gathered, size)
	}
}
