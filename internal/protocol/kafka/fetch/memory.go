package fetch

import (
	"context"
	"slices"

	"trine/internal/core"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/util/memory"
)

// The core limits what is read, and the socket counts what is unsent. This file covers the time in between. A connection has
// one Fetch or ShareFetch in progress, whose records are counted in conn.Request.Reservation.

// responseBytesMax limits a response, except for its first batch. The core returns less while memory is short.
const responseBytesMax = 55 << 20

// Limit returns how much to read for a fetch with the given fetch.min.bytes and fetch.max.bytes.
func Limit(client conn.Client, minBytes, maxBytes int32) int {
	// A response ends before the first batch that does not fit, so it needs room beyond minBytes to reach it.
	return min(int(maxBytes), responseBytesMax, max(client.ResponseAllowance(), 2*int(minBytes)))
}

// conversionBytesMin is the least that a conversion reserves. It limits how many run at once, because the size of a
// message body that its client has compressed is not known in advance.
const conversionBytesMin = 4 << 20

// converter replaces the batches in the results of a read, and keeps to the read's limits.
type converter func(read *core.Read, results []core.ReadAnswer)

// prepareConversion must be called in the callback of a read. It returns a function that converts the results, which
// blocks while memory is short.
func prepareConversion(r *conn.Request, read *core.Read, results []core.ReadAnswer, apply converter) func() {
	account, size := r.Client().Memory(), convert.Size(results...)
	account.Add(memory.Responses, size)
	return func() {
		defer account.Add(memory.Responses, -size)
		converted := convertCopy(account, *read, results, apply)
		needed := convert.Size(converted...)
		reserved, ok := account.TryReserve(memory.Responses, needed)
		defer reserved.Release()
		if !ok { // the output may be far larger than the input, so it is not kept while waiting
			reserved, _ = account.Reserve(context.Background(), memory.Responses, needed, needed)
			converted = convertCopy(account, *read, results, apply)
		}
		copy(results, converted)
		r.Resume(func() { *r.Reservation(), reserved = reserved, *r.Reservation() })
	}
}

// convertCopy waits for working memory, and returns the converted results.
func convertCopy(account *memory.Account, read core.Read, results []core.ReadAnswer, apply converter) []core.ReadAnswer {
	cost := max(convert.Cost(0, results...), conversionBytesMin)
	working, _ := account.Reserve(context.Background(), memory.Conversion, cost, cost)
	defer working.Release()
	read.BytesMax, results = min(read.BytesMax, cost), slices.Clone(results)
	apply(&read, results)
	return results
}

// Retain counts the records of a response that may not be sent at once. The caller must hold the connection's lock.
func Retain(r *conn.Request, size int) {
	reserved := r.Reservation()
	if reserved.Bytes() == 0 {
		*reserved, _ = r.Client().Memory().TryReserve(memory.Responses, 0) // no bytes are always available
	}
	reserved.Resize(size)
}
