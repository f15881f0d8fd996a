package kafka

import (
	"context"
	"slices"

	"trine/internal/core"
	"trine/internal/front/interop/convert"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/recordbatch"
	"trine/internal/util/memory"
)

// The core limits what is read, and the socket counts what is unsent. This file covers the time in between. A
// connection has one Fetch or ShareFetch in progress, whose reservation is Conn.response.

// conversionBytesMin is the least that a conversion reserves. It limits how many run at once, because the size of a
// message body that its client has compressed is not known in advance.
const conversionBytesMin = 4 << 20

// converter replaces the batches in the results of a read, and keeps to the read's limits.
type converter func(read *core.Read, results []core.ReadAnswer)

// prepareConversion must be called in the callback of a read. It returns a function that converts the results, which
// blocks while memory is short.
func (c *Conn) prepareConversion(read *core.Read, results []core.ReadAnswer, apply converter) func() {
	account, size := socket.Account(c.w), convert.Size(results...)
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
		c.later(func() { c.response, reserved = reserved, c.response })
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

// convertShared implements sharegroup.Fetch.Convert.
func (c *Conn) convertShared(read *core.Read, results []core.ReadAnswer) (bool, func()) {
	if !recordbatch.Foreign(results) {
		return false, nil
	}
	return true, c.prepareConversion(read, results, c.f.plain)
}

// keepResponse counts the records of a response that may not be written immediately.
func (c *Conn) keepResponse(size int) {
	if c.response.Bytes() == 0 {
		c.response, _ = socket.Account(c.w).TryReserve(memory.Responses, 0)
	}
	c.response.Resize(size)
}

// fetchLimit returns how much to read for a fetch with the given fetch.min.bytes and fetch.max.bytes.
func (c *Conn) fetchLimit(minBytes, maxBytes int32) int {
	// A response ends before the first batch that does not fit, so it needs room beyond minBytes to reach it.
	return min(int(maxBytes), fetchBytesMax, max(socket.ResponseAllowance(c.w), 2*int(minBytes)))
}
