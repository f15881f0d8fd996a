package outbox

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
)

// encodeBytesMin is the size from which records are encoded before they reach the event loop. Copying that much takes
// about a millisecond.
const encodeBytesMin = 1 << 20

// encodeRecordBytesMin is the mean record size from which a smaller request is also encoded in advance. That saves a
// copy, which costs more than a separate batch does.
const encodeRecordBytesMin = 16 << 10

// EncodeLarge encodes the records of each large request, and stores the result in its Batch. A request that has both
// records and a batch is handled like one with only records, but the event loop need not copy them. Any goroutine may
// call EncodeLarge.
func EncodeLarge(requests []core.Append, now func() core.Stamp) {
	for i := range requests {
		a := &requests[i]
		size := recordBytes(a)
		large := size >= encodeBytesMin || size > len(a.Records)*encodeRecordBytesMin
		if !large || size > core.UnpackedBytesMax || a.Batch != nil || a.Copied != nil {
			continue
		}
		a.Batch = record.Encode(a.Records, a.Named, now())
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
