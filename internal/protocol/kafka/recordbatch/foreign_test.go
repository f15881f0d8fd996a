package recordbatch

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	rocket "trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/wire"
)

// TestWhatUnpacksToManyBytesIsReadInParts: a few hundred bytes that a client of RocketMQ's compressed may be
// megabytes, and a fetch is of a thousand such messages.
func TestWhatUnpacksToManyBytesIsReadInParts(t *testing.T) {
	const size, messages, most = 1 << 20, 40, 3 << 20
	var c record.Coder
	body, err := c.Pack(record.Zstd, make([]byte, size))
	if err != nil {
		t.Fatal(err)
	}
	sent := rocket.Sent{SysFlag: wire.SysCompressed | 2<<8}
	r := core.Record{Value: append([]byte(nil), body...), Headers: []core.Header{{Key: rocket.SentHeader, Value: sent.Append(nil)}}}
	var batches [][]byte
	for base := core.Offset(0); base < 2*messages; base += messages {
		var b record.Builder
		b.Reset(-5, 0, 0)
		for range messages {
			b.Add(&r)
		}
		batches = append(batches, b.Finish())
		record.SetBase(batches[len(batches)-1], base, 1)
	}
	ask := core.Read{BytesMax: 2 * most, Parts: []core.ReadPart{{BytesMax: most}, {BytesMax: most}, {BytesMax: most}}}
	for reads := 0; ask.Parts[0].From < 2*messages; reads++ {
		if reads > 2*messages {
			t.Fatalf("after %d reads it is at %d", reads, ask.Parts[0].From)
		}
		as := make([]core.ReadAnswer, len(ask.Parts))
		for i := range as {
			as[i].Batches = batches
			if ask.Parts[i].From >= messages {
				as[i].Batches = batches[1:]
			}
		}
		Plain(&ask, as, &c, func(_ core.StreamID, _ core.Offset, err error) { t.Fatal(err) })
		total := 0
		for i := range as {
			from := &ask.Parts[i].From
			for _, b := range as[i].Batches {
				h, err := record.Check(b)
				if err != nil {
					t.Fatal(err)
				}
				err = record.Each(b, record.UnpackedMax, func(at core.Offset, r *core.Record) bool {
					if at != *from || len(r.Value) != size {
						t.Fatalf("%d bytes at %d, not %d", len(r.Value), at, *from)
					}
					*from++
					return true
				})
				if err != nil || h.Next() != *from {
					t.Fatalf("a batch up to %d ends at %d: %v", *from, h.Next(), err)
				}
				total += len(b)
			}
		}
		if total > 2*(most+size+size/2) {
			t.Fatalf("%d bytes for a read of %d", total, 2*most)
		}
	}
}

func TestBatchesAreConvertedIntoBorrowedBuffersWithoutOverlap(t *testing.T) {
	var c record.Coder
	var batches [][]byte
	for i, size := range []int{30_000, 30_000, 30_000, 30_000, 90_000, 300_000, 100, 100_000, 100_000, 100_000, 100} {
		sent, body := rocket.Sent{Props: fmt.Appendf(nil, "n\x01%d", i)}, bytes.Repeat([]byte{byte(i)}, size)
		if i == 2 { // it outgrows the buffer when it is decompressed
			sent.SysFlag = wire.SysCompressed | 2<<8
			body, _ = c.Pack(record.Zstd, make([]byte, bufferBytes))
		}
		var b record.Builder
		b.Reset(-5, 0, 0)
		b.Add(&core.Record{Value: body, Headers: []core.Header{{Key: rocket.SentHeader, Value: sent.Append(nil)}}})
		batches = append(batches, b.Finish())
	}
	convert := func(borrow bool, batches [][]byte) core.ReadAnswer {
		as := []core.ReadAnswer{{Batches: batches}}
		ask := core.Read{Borrow: borrow, BytesMax: 4 << 20, Parts: []core.ReadPart{{BytesMax: 4 << 20}}}
		Plain(&ask, as, &c, func(_ core.StreamID, _ core.Offset, err error) { t.Fatal(err) })
		return as[0]
	}
	want, got := convert(false, batches), convert(true, batches)
	convert(true, batches[3:]) // must not reuse a buffer that has not been returned
	if len(got.Batches) != len(batches) || !slices.EqualFunc(got.Batches, want.Batches, bytes.Equal) {
		t.Error("the batches in borrowed buffers differ from those in new memory")
	}
	if got.Lent == nil || want.Lent != nil || convert(true, batches[:1]).Lent != nil {
		t.Error("buffers must be borrowed exactly for large reads that allow it")
	}
}
