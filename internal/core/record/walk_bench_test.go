package record

import (
	"testing"

	"trine/internal/core"
)

// BenchmarkEachFrom reads a batch in four steps, as a consumer does whose responses are smaller than the batch.
func BenchmarkEachFrom(b *testing.B) {
	const records, step = 128, 32
	var builder Builder
	builder.Reset(0, 0, 1000)
	for range records {
		builder.Add(&core.Record{Stamp: -1, Value: make([]byte, 128), Headers: []core.Header{{Key: "key", Value: make([]byte, 70)}}})
	}
	batch := builder.Finish()
	var c Coder
	for b.Loop() {
		for from := core.Offset(0); from < records; from += step {
			err := c.EachFrom(from, batch, UnpackedMax, func(o core.Offset, _ *core.Record) bool { return o+1 < from+step })
			if err != nil {
				b.Fatal(err)
			}
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/records, "ns/record")
}
