package recordbatch

import (
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
)

// Foreign says whether something was read that clients of other protocols may have written.
func Foreign(as []core.ReadAnswer) bool {
	for i := range as {
		for _, b := range as[i].Batches {
			if h, err := record.Parse(b); err == nil && convert.Gathered(&h) {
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
		as[i].Batches = nil
		for whole := true; whole && len(read) > 0 && (none || most > 0); read = read[1:] {
			p, all, err := convert.Batch(c, read[0], part.From, most)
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
