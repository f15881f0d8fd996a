package peerwire

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/pace"
)

// testConnection passes the batches of a SendQueue to an Assembler.
type testConnection struct {
	t *testing.T
	SendQueue
	batch     Batch
	assembler Assembler
	buffer    []byte
	received  []core.Message
}

func newTestConnection(t *testing.T, version uint8, l core.Lane) *testConnection {
	return &testConnection{t: t, SendQueue: SendQueue{Version: version, Lane: l},
		assembler: Assembler{Interleaved: Interleaves(l)}}
}

func (c *testConnection) add(messages ...core.Message) {
	for _, m := range messages {
		if err := c.Add(m); err != nil {
			c.t.Fatal(err)
		}
	}
}

// write transfers one batch, and calls meanwhile between taking and sealing it.
func (c *testConnection) write(meanwhile ...func()) {
	c.Take(&c.batch)
	for _, f := range meanwhile {
		f()
	}
	c.buffer = c.buffer[:0]
	for _, part := range c.batch.Seal() {
		c.buffer = append(c.buffer, part...)
	}
	c.batch.Reset()
	for b := c.buffer; len(b) > 0; {
		f, size, _, err := Cut(b, c.Version, c.Lane)
		if err != nil || size == 0 {
			c.t.Fatalf("invalid or incomplete frame: %v", err)
		}
		m, err := c.assembler.Add(f)
		if err != nil {
			c.t.Fatal(err)
		}
		if b = b[size:]; m != nil {
			c.received = append(c.received, m)
		}
	}
}

func (c *testConnection) writeAll() {
	for c.Len() > 0 {
		c.write()
	}
}

func appendTo(stream core.StreamID, index core.Index, payloads ...[]byte) core.Message {
	m := appendOf(payloads...)
	m.Stream, m.Index = stream, index
	return m
}

func TestSmallMessagesPassLargeOnesOfOtherStreams(t *testing.T) {
	data := randomBytes(pace.LargeBytes)
	sent := []core.Message{appendTo(2, 0, data), appendTo(3, 1, data), appendTo(2, 2), appendTo(4, 3, data[:3*BulkMax]),
		appendTo(3, 4), &core.Held{Streams: []core.StreamID{5, 6}}, appendTo(5, 6)}
	for name, c := range map[string]struct {
		version uint8
		lane    core.Lane
		want    []int
	}{
		"bulk lane":    {Version, core.LaneBulk, []int{3, 0, 2, 1, 4, 5, 6}},
		"control lane": {Version, core.LaneControl, []int{0, 1, 2, 3, 4, 5, 6}},
	} {
		conn := newTestConnection(t, c.version, c.lane)
		conn.add(sent[0])
		conn.write()
		conn.add(sent[1:]...)
		conn.writeAll()
		var got []int
		for _, m := range conn.received {
			got = append(got, slices.IndexFunc(sent, func(s core.Message) bool { return reflect.DeepEqual(s, m) }))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the messages arrived in the order %v, want %v", name, got, c.want)
		}
	}
}

func TestLargeMessageGetsAnEqualShareOfEachWrite(t *testing.T) {
	c, data := newTestConnection(t, Version, core.LaneBulk), randomBytes(pace.LargeBytes)
	c.add(appendTo(2, 0, data))
	if c.write(); c.assembler.Unfinished() != fragmentMax {
		t.Errorf("a write without other messages has %d bytes of the large one, want one fragment", c.assembler.Unfinished())
	}
	c.add(appendTo(3, 0, data[:3*fragmentMax]))
	if c.write(); c.assembler.Unfinished() != 5*fragmentMax {
		t.Errorf("%d bytes of the large message have arrived, want five fragments", c.assembler.Unfinished())
	}
}

func TestSendQueueKeepsEachStreamInOrder(t *testing.T) {
	const streams = 3
	data := randomBytes(pace.LargeBytes + BulkMax)
	for seed := range uint64(12) {
		rng, c := rand.New(rand.NewPCG(seed, 0)), newTestConnection(t, Version, core.LaneBulk)
		var sent []core.Message
		add := func() {
			stream, index := core.StreamID(rng.IntN(streams)), core.Index(len(sent))
			m := appendTo(stream, index, data[:1+rng.IntN(2*referenceMin)])
			switch size := pace.LargeBytes - 100 + rng.IntN(BulkMax); rng.IntN(16) {
			case 0:
				m = appendTo(stream, index, data[:size/2], data[:10], data[size/2:size])
			case 1: // is copied unless the batch itself is large
				m = &core.Request{ID: uint64(index), Body: &core.Enter{Stream: stream, Batch: data[:pace.LargeBytes-size%2]}}
			case 2:
				m = &core.Holds{Leads: []core.Lead{{Epoch: core.Epoch(index)}}}
			}
			c.add(m)
			sent = append(sent, m)
		}
		for range 40 {
			if add(); rng.IntN(2) == 0 {
				c.write(add)
			}
		}
		c.writeAll()
		for stream := range core.StreamID(streams) {
			other := func(m core.Message) bool {
				r, ok := m.(*core.Replicate)
				return ok && r.Stream != stream || bodyOf(m) != nil && core.StreamOf(bodyOf(m)) != stream
			}
			if !reflect.DeepEqual(slices.DeleteFunc(slices.Clone(c.received), other), slices.DeleteFunc(slices.Clone(sent), other)) {
				t.Fatalf("seed %d: the messages of stream %d are missing, corrupt or out of order", seed, stream)
			}
		}
		if c.Len() != 0 || len(c.large) > 0 {
			t.Fatalf("seed %d: the empty queue has %d bytes and %d large messages", seed, c.Len(), len(c.large))
		}
	}
}

func announced(size int) Frame { return Frame{frameAnnounce, announcement(Version, size)[HeaderSize:]} }

func TestInvalidFragmentsAreRejected(t *testing.T) {
	fragment, part := Frame{frameFragment, []byte{0, 0}}, Frame{framePart, []byte{0}}
	for _, c := range []struct {
		frames []Frame
		want   string
	}{
		{[]Frame{fragment}, "unexpected fragment"},
		{[]Frame{announced(0)}, "invalid announced size"},
		{[]Frame{announced(MessageMax + 1)}, "invalid announced size"},
		{[]Frame{{frameAnnounce, []byte{1}}}, "invalid announcement"},
		{[]Frame{announced(MessageMax), announced(3)}, "after 0 of"},
		{[]Frame{announced(3), fragment, fragment}, "1 are missing"},
		{[]Frame{announced(3), {frameFragment, nil}}, "fragment of 0 bytes"},
		{[]Frame{announced(4), fragment, fragment}, "decode message"},
		{[]Frame{part, announced(3)}, "unexpected frame type"},
		{[]Frame{announced(3), part, fragment}, "unexpected frame type"},
	} {
		a := Assembler{Interleaved: true}
		for i, f := range c.frames {
			if _, err := a.Add(f); (err != nil) != (i == len(c.frames)-1) || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("frame %d of %v: got the error %v, want %q for the last one", i, c.frames, err, c.want)
			}
		}
	}
	if _, err := new(Assembler).Add(announced(3)); err == nil {
		t.Error("a connection that does not interleave accepted an announcement")
	}
}

func TestAnnouncedSizeIsAllocatedOnlyAsFragmentsArrive(t *testing.T) {
	a := Assembler{Limit: core.PeerMessageBytesMax, Interleaved: true}
	a.Add(announced(core.PeerMessageBytesMax))
	data := randomBytes(20_000)
	for piece := range slices.Chunk(data, 100) {
		if _, err := a.Add(Frame{frameFragment, piece}); err != nil {
			t.Fatal(err)
		}
		if got := cap(a.large.joined); got > 2*trustFactor*a.Unfinished() {
			t.Fatalf("%d bytes are allocated after %d have arrived", got, a.Unfinished())
		}
	}
	if !bytes.Equal(a.large.joined, data) {
		t.Error("the fragments changed when their buffer grew")
	}
}
