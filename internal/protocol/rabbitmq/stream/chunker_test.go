package stream

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stream/wire"
)

// storedBatch returns messages as the core stores them.
func storedBatch(t testing.TB, messages []string) model.Batch {
	var builder record.Builder
	var slab message.Slab
	builder.Reset(core.Session(-2), 0, 1000)
	for _, m := range messages {
		builder.Add(new(slab.OpaqueRecord([]byte(m), nil)))
	}
	data := builder.Finish()
	h, err := record.Parse(data)
	if err != nil {
		t.Fatal(err)
	}
	return model.Batch{Header: &h, Data: data, End: h.Next()}
}

func newChunker() *chunker { return &chunker{frameMax: chunkBytesMax, open: wire.Chunk{Version: 2}} }

func TestChunkerLimitsChunksAndItsResult(t *testing.T) {
	k := newChunker()
	k.addBatch(storedBatch(t, numbered(3*chunkMessagesMax, 1)))
	var sizes []int
	for _, c := range k.take().chunks {
		sizes = append(sizes, c.messages)
	}
	equal(t, "messages per chunk", sizes, []int{64, 128, 256, 512, 1024, 2048, 4096, 8192, 8192, 64})

	b := storedBatch(t, numbered(20, 300_000))
	next, size, err := k.addBatch(b)
	if err != nil || size > chunkerBytesMax+chunkBytesMax || int(next) != len(k.take().chunks) {
		t.Fatalf("stopped at offset %d after %d bytes (%v)", next, size, err)
	}
	b.From = next
	next, _, _ = k.addBatch(b)
	equal(t, "continuation", []core.Offset{k.take().chunks[0].first, next}, []core.Offset{b.From, 20})
}

func TestChunkerDoesNotAllocatePerMessage(t *testing.T) {
	k, b := newChunker(), storedBatch(t, numbered(1000, 100))
	if n := testing.AllocsPerRun(20, func() { k.addBatch(b); k.take().recycle() }); n > 10 { // pools drop items under -race
		t.Errorf("%v allocations for 1,000 messages", n)
	}
}

func BenchmarkChunker(b *testing.B) {
	k, batch := newChunker(), storedBatch(b, numbered(200, 100))
	b.ReportAllocs()
	for b.Loop() {
		k.addBatch(batch)
		k.take().recycle()
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/200, "ns/message")
}

func TestChunkerFiltersRunsOfEqualFilterValues(t *testing.T) {
	for values, want := range map[string][]int{"aabbaa": {2, 2}, "bbaabb": {0, 6}, "aaab": {3, 1}, "baaa": {0, 1}, "aaaa": nil} {
		var builder record.Builder
		var slab message.Slab
		builder.Reset(core.Session(-2), 0, 1000)
		for _, v := range []byte(values) {
			builder.Add(new(slab.OpaqueRecord([]byte("body"), []byte{v})))
		}
		data := builder.Finish()
		h, _ := record.Parse(data)
		k := newChunker()
		k.filter = message.NewFilter([]string{"b"}, false)
		if _, _, err := k.addBatch(model.Batch{Header: &h, Data: data, End: h.Next()}); err != nil {
			t.Fatal(err)
		}
		var got []int
		if f := k.take(); f != nil {
			got = []int{int(f.chunks[0].first), f.chunks[0].messages}
		}
		equal(t, "first offset and messages of "+values, got, want)
	}
}
