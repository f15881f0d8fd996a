package recordbatch

import (
	"sync"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
)

// Foreign says whether something was read that clients of other protocols may have written.
func Foreign(as []core.ReadAnswer) bool {
	for i := range as {
		for _, b := range as[i].Batches {
			if h, err := record.ParseLent(as[i].Lent, b); err == nil && convert.Gathered(&h) {
				return true
			}
		}
	}
	return false
}

// Plain turns what was read into records as Kafka's clients write them: as many as were asked for
// in bytes, and one at least, since what RocketMQ's clients compressed is unpacked. The rest is for
// the next read. What cannot be read stays as it is, and is passed to report.
func Plain(asked *core.Read, as []core.ReadAnswer, c *record.Coder, report func(core.StreamID, core.Offset, error)) {
	left, none := asked.BytesMax, true
	for i := range as {
		part := &asked.Parts[i]
		read, most := as[i].Batches, min(left, part.BytesMax)
		as[i].Batches = make([][]byte, 0, len(read))
		var free []byte
		for whole := true; whole && len(read) > 0 && (none || most > 0); read = read[1:] {
			if asked.Borrow && len(free) < withMargin(read[0]) {
				free = borrow(&as[i], read, most)
			}
			p, all, err := convert.Batch(c, free, read[0], part.From, most)
			if len(p) > 0 && len(free) > 0 && &p[0] == &free[0] {
				free = free[len(p):]
			}
			if err != nil {
				h, _ := record.Parse(read[0]) // the log has parsed it before
				report(part.Stream, h.Last(), err)
				p, all = read[0], true
			}
			as[i].Batches = append(as[i].Batches, p)
			whole, none = all, false
			left, most = left-len(p), most-len(p)
		}
	}
}

// bufferBytes is the size of the pooled buffers for converted batches.
const bufferBytes = 256 << 10

var buffers = sync.Pool{New: func() any { return new([bufferBytes]byte) }}

// withMargin estimates the size of a batch after its conversion. A larger result is moved to memory of its own.
func withMargin(batch []byte) int { return len(batch) + len(batch)/4 }

// borrow returns a buffer for converting the first batches, which is freed together with the answer. It returns nil if they
// would leave most of it unused, or if the first does not fit.
func borrow(a *core.ReadAnswer, batches [][]byte, most int) []byte {
	size := 0
	for i := 0; i < len(batches) && size < bufferBytes/2; i++ {
		size += len(batches[i])
	}
	if min(size, most) < bufferBytes/2 || withMargin(batches[0]) > bufferBytes {
		return nil
	}
	b := buffers.Get().(*[bufferBytes]byte)
	if a.Lent == nil {
		a.Lent = &core.Lent{}
	}
	a.Lent.Back = append(a.Lent.Back, func() { buffers.Put(b) })
	return b[:]
}
