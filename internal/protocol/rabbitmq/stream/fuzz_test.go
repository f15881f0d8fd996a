package stream

import (
	"net"
	"slices"
	"testing"

	"trine/internal/core/record"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/stream/wire"
)

var loopback = socket.Info{ID: 1, Local: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 5552},
	Remote: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 40000}}

func join(frames ...wire.Writer) (b []byte) {
	for _, w := range frames {
		b = append(b, w.End()...)
	}
	return b
}

func handshake(heartbeat uint32) []byte {
	return join(plainLogin("guest", "guest"), wire.Begin(nil, wire.Tune).Uint32(0).Uint32(heartbeat), command(wire.Open).Text("/"))
}

// FuzzConnection feeds input to an open connection in pieces. Its output must consist of whole frames, and closing it
// must release its memory.
func FuzzConnection(f *testing.F) {
	create := command(wire.Create).Text("s").Properties(properties("max-age", "1h"))
	f.Add(join(create, declarePublisher(0, "", "s"), subscribe(0, "s", first, 1, "filter.0", "a", "match-unfiltered", "true"),
		publish(0, 1, "a", "b"), publishEntries(batchOf(3, record.Gzip, "c"), batchOf(4, record.None, "d")), credit(0, 2),
		command(wire.StreamStats).Text("s"), command(wire.Unsubscribe).Uint8(0), command(wire.Delete).Text("s")), uint8(7))
	f.Add(join(create, declarePublisher(0, "r", "s"), publishEntries(batchOf(1, record.Zstd, "a"), batchOf(1, record.LZ4, "b")),
		command(wire.QueryPublisherSequence).Text("r").Text("s"), storeOffset("r", "s", 1), command(wire.QueryOffset).Text("r").Text("s"),
		withSpec(command(wire.ResolveOffsetSpec).Text("s"), wire.OffsetSpec{Type: wire.OffsetLast}),
		command(wire.DeletePublisher).Uint8(0), command(wire.Close).Code(wire.OK).Text("")), uint8(200))
	f.Add(join(createSuperStream("x", "s"), subscribe(0, "s", next, 1, "single-active-consumer", "true", "name", "n", "super-stream", "x"),
		command(wire.Partitions).Text("x"), command(wire.Route).Text("0").Text("x"), command(wire.Metadata).Texts([]string{"s", "t"}),
		withSpec(wire.Begin(nil, wire.ConsumerUpdate|wire.Response).Uint32(1).Code(wire.OK), at(0)), plainLogin("guest", "guest"),
		command(wire.DeleteSuperStream).Text("x")), uint8(20))
	f.Fuzz(func(t *testing.T, input []byte, piece uint8) {
		n := newNode(t)
		w := socket.NewSocketless(loopback, n.core.Now)
		c := n.server.open(w)
		w.Feed(c, handshake(0))
		var out []byte
		for part := range slices.Chunk(input, int(piece)+1) {
			w.Feed(c, part)
			for range 3 {
				n.core.Idle()
				w.Wake()
				out, _ = w.Await(t.Context(), c, out)
			}
		}
		w.Close(c)
		for len(out) > 0 {
			frame, rest, err := wire.Cut(out, len(out))
			if out = rest; err != nil || len(frame) < 4 {
				t.Fatalf("incomplete frame in the output: %x (%v)", rest, err)
			}
		}
		n.eventually("all memory is released", func() bool { return n.budget.Used() == 0 && n.server.unconfirmed.Load() == 0 })
		equal(t, "connections", len(n.server.broker.Connections()), 0)
	})
}
