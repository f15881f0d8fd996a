package outbox

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
)

// encodeBytesMin is the size from which records are encoded before they reach the event loop. Copying that much takes
// about a millisecond.
const encodeBytesMin = 1 << 20

// EncodeLarge encodes the records of each large request, and stores the result in its Batch. A request that has both
// records and a batch is handled like one with only records, but the event loop need not copy them. Any goroutine may
// call EncodeLarge.
func EncodeLarge(requests []core.Append, now func() core.Stamp) {
	for i := range requests {
		a := &requests[i]
		if size := recordBytes(a); size < encodeBytesMin || size > core.UnpackedBytesMax || a.Batch != nil || a.Copied != nil {
			continue
		}
		var b record.Builder
		b.Reset(0, 0, now())
		b.AddAll(a.Records, a.Named)
		a.Batch = b.Finish()
	}
}

func recordBytes(a *core.Append) (size int) {
	for i := range a.Records {
		size += a.Records[i].SizeBound()
	}
	return size
}

// takeEncoded removes the result of EncodeLarge from a request, and returns it if it suits the stream.
func takeEncoded(a *core.Append, def *core.Stream) (batch []byte) {
	if a.Batch == nil || len(a.Records) == 0 {
		return nil
	}
	batch, a.Batch = a.Batch, nil
	if def != nil && def.Queue != nil && def.Queue.StrictPriorities &&
		slices.ContainsFunc(a.Records, func(r core.Record) bool { return r.HasPriority }) {
		return nil // such a queue stores priorities in another form
	}
	return batch
}
