package stream

import (
	"bytes"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stream/wire"
)

// compress compresses data as clients do, without declaring its size in a Zstandard frame.
func compress(codec record.Codec, data []byte) []byte {
	var out bytes.Buffer
	switch codec {
	case record.Snappy:
		w := snappy.NewBufferedWriter(&out)
		w.Write(data)
		w.Close()
	case record.Zstd:
		w, _ := zstd.NewWriter(&out, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest))
		w.Write(data)
		w.Close()
	default:
		packed, _ := new(record.Coder).Pack(codec, data)
		return packed
	}
	return out.Bytes()
}

// subEntry encodes an entry that is a batch.
func subEntry(id uint64, codec record.Codec, messages, size int, data []byte) []byte {
	w := wire.Begin(nil, 0).Uint64(id).Uint8(0x80 | uint8(codec)<<4).Uint16(uint16(messages)).Count(size).Bytes(data)
	return w.End()[8:]
}

func batchOf(id uint64, codec record.Codec, messages ...string) []byte {
	w := wire.Begin(nil, 0)
	for _, m := range messages {
		w = w.Bytes([]byte(m))
	}
	data := w.End()[8:]
	return subEntry(id, codec, len(messages), len(data), compress(codec, data))
}

func publishEntries(entries ...[]byte) wire.Writer {
	return wire.Begin(nil, wire.Publish).Uint8(0).Count(len(entries)).Raw(bytes.Join(entries, nil))
}

func TestPipelinedMessagesKeepTheirBytesAndOrder(t *testing.T) {
	t.Parallel()
	for _, reference := range []string{"", "named"} {
		c := startNode(t).connect()
		messages := append(numbered(3000, 300), "", "\x00\xff not AMQP", strings.Repeat("large", 200_000))
		c.send(command(wire.Create).Text("s").Count(0), declarePublisher(0, reference, "s"),
			publish(0, 0, messages[:3002]...), publish(0, 3002, messages[3002]), command(wire.DeletePublisher).Uint8(0))
		c.result(wire.Create, wire.OK)
		c.result(wire.DeclarePublisher, wire.OK)
		c.expectConfirms(0, len(messages))
		c.result(wire.DeletePublisher, wire.OK)
		c.call(wire.OK, subscribe(0, "s", first, 100))
		equal(t, "messages", c.receive(0, len(messages)), messages)
	}
}

func TestPublishersOfOneConnectionKeepItsOrder(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.connect()
	c.call(wire.OK, command(wire.Create).Text("s").Count(0))
	c.call(wire.OK, declarePublisher(0, "", "s"))
	c.call(wire.OK, declarePublisher(1, "", "s"))
	messages := numbered(20, 10)
	var frames []wire.Writer
	for i, m := range messages {
		frames = append(frames, publish(uint8(i%2), uint64(i), m))
	}
	c.send(frames...)

	reader := n.connect()
	reader.call(wire.OK, subscribe(0, "s", first, 100))
	equal(t, "messages", reader.receive(0, len(messages)), messages)
}

func TestNamedPublisherIsDeduplicatedAcrossConnections(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.connect("s")
	c.call(wire.OK, declarePublisher(0, "app", "s"))
	c.send(publish(0, 0, "a", "b"), command(wire.Close).Code(wire.OK).Text("without waiting for confirmations"))
	c.expectConfirms(0, 2)
	c.result(wire.Close, wire.OK)

	c = n.connect()
	equal(t, "sequence", c.call(wire.OK, command(wire.QueryPublisherSequence).Text("app").Text("s")).Uint64(), 1)
	c.call(wire.OK, declarePublisher(0, "app", "s"))
	c.send(publishEntries(batchOf(1, record.None, "b", "again"), batchOf(2, record.Gzip, "c", "d")))
	c.expectConfirms(1, 2)
	c.call(wire.OK, subscribe(0, "s", first, 10))
	equal(t, "messages", c.receive(0, 4), []string{"a", "b", "c", "d"})
}

func TestConnectionHasAtMost256Publishers(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.connect("s")
	c.call(wire.PreconditionFailed, declarePublisher(0, strings.Repeat("r", 256), "s"))
	c.call(wire.OK, declarePublisher(0, "app", "s"))
	c.call(wire.PreconditionFailed, declarePublisher(1, "app", "s"))
	c.call(wire.PublisherDoesNotExist, command(wire.DeletePublisher).Uint8(1))
	for id := 1; id < 300; id++ {
		want := wire.OK
		if id > 255 {
			want = wire.PreconditionFailed
		}
		c.call(want, declarePublisher(uint8(id), "", "s"))
	}
	equal(t, "publishers", len(n.server.broker.Publishers(model.Stream)), 256)
}

func TestFailedAppendIsReported(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.connect("s")
	c.call(wire.OK, declarePublisher(0, "", "s"))
	c.call(wire.OK, declarePublisher(1, "named", "s"))
	n.core.Fail(func(verb, _ string) error {
		if verb == "append" {
			return core.Fail("append", core.Full, "injected")
		}
		return nil
	})
	c.send(publish(0, 1, "m"))
	c.expectError(1, wire.StreamNotAvailable)
	c.send(publish(1, 2, "m"))
	c.expectError(2, wire.StreamNotAvailable)
	c.expectUnavailable("s")
}

func TestNamedPublisherFailsIfItsQueryOfADownStreamBlocksTheConnection(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.server.broker = model.NewBroker(unansweredQueries{n.core}, model.Options{Gate: n.gate, Log: n.server.broker.Log()})
	c := n.listen(nil).connect("s")
	c.call(wire.OK, declarePublisher(0, "app", "s"))
	n.core.SetNodes([]core.NodeInfo{{Peer: core.Peer{Node: 1}}, {Peer: core.Peer{Node: 2}, Alive: true, Self: true}})
	c.send(publishEntries(batchOf(1, record.Zstd, string(make([]byte, unconfirmedBytesMax)))))
	c.expectError(1, wire.StreamNotAvailable)
	c.expectUnavailable("s")
}

// unansweredQueries is a broker that never answers a query for a publishing ID.
type unansweredQueries struct{ front.Core }

func (c unansweredQueries) Streams() front.Streams { return untrackedStreams{c.Core.Streams()} }

type untrackedStreams struct{ front.Streams }

func (untrackedStreams) Track(core.TrackRequest, func(core.Tracking, error)) {}

func TestSubEntryBatchesAreUnpackedInOrder(t *testing.T) {
	t.Parallel()
	c := startNode(t).connect("s")
	c.call(wire.OK, declarePublisher(0, "", "s"))
	var entries [][]byte
	var want []string
	for codec := record.None; codec <= record.Zstd; codec++ {
		for _, messages := range [][]string{numbered(3, 10+int(codec)), numbered(100, unpackInlineMax/99)} {
			entries, want = append(entries, batchOf(uint64(len(entries)), codec, messages...)), append(want, messages...)
		}
	}
	c.send(publishEntries(entries...), publish(0, uint64(len(entries)), "last"))
	c.expectConfirms(0, len(entries)+1)
	c.call(wire.OK, subscribe(0, "s", first, 100))
	equal(t, "messages", c.receive(0, len(want)+1), append(want, "last"))
}

func TestInvalidSubEntryBatchIsRefusedAlone(t *testing.T) {
	t.Parallel()
	c := startNode(t).connect("s")
	c.call(wire.OK, declarePublisher(0, "", "s"))
	one := []byte("\x00\x00\x00\x05hello")
	for i, entry := range [][]byte{subEntry(1, 5, 1, 9, one), subEntry(1, record.None, 0, 9, one),
		subEntry(1, record.None, 2, 9, one), subEntry(1, record.None, 1, 8, one[:8]), subEntry(1, record.Gzip, 1, 9, one),
		subEntry(1, record.LZ4, 1, 10, compress(record.LZ4, one)), subEntry(1, record.Zstd, 1, 1<<20, compress(record.Zstd, one)),
		subEntry(1, record.Gzip, 1, 16<<20+1, one), subEntry(1, record.Gzip, 1, 1<<32-1, one)} {
		c.send(publishEntries(entry, batchOf(2, record.None, "valid")))
		c.expectError(1, wire.PreconditionFailed)
		c.expectConfirms(2, 1)
		equal(t, "stored messages", c.resolve("s", next), uint64(i+1))
	}
}

// The test is not parallel, because it measures the allocations of the process.
func TestCompressionBombStopsAtItsDeclaredSize(t *testing.T) {
	c := startNode(t).connect("s")
	c.call(wire.OK, declarePublisher(0, "", "s"))
	for codec := record.Gzip; codec <= record.Zstd; codec++ {
		part := compress(codec, make([]byte, 1<<20))
		bomb := publishEntries(subEntry(1, codec, 1, 1000, bytes.Repeat(part, min(1000, 900_000/len(part))))).End()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		c.write(bomb)
		c.expectError(1, wire.PreconditionFailed)
		if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > 12<<20 {
			t.Errorf("%s: allocated %d bytes", codec, after.TotalAlloc-before.TotalAlloc)
		}
	}
}

func TestExpandingFrameWaitsForConfirmations(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.connect("s")
	c.call(wire.OK, declarePublisher(0, "", "s"))
	resume := n.stall()
	entry, entries := batchOf(0, record.Zstd, string(make([]byte, 1<<20))), [][]byte(nil)
	for id := range 12 {
		entries = append(entries, append([]byte{0, 0, 0, 0, 0, 0, 0, byte(id)}, entry[8:]...))
	}
	c.send(publishEntries(entries...))
	n.eventually("the limit is reached", func() bool { return n.server.unconfirmed.Load() >= unconfirmedBytesMax })
	time.Sleep(100 * time.Millisecond) // gives a missing limit the time to show
	used := n.budget.Used()
	resume()
	if used < unconfirmedBytesMax || used > unconfirmedBytesMax+2<<20 {
		t.Errorf("%d bytes of the budget were used", used)
	}
	c.expectConfirms(0, len(entries))
}
