package kafka

import (
	"trine/internal/core"
	"trine/internal/core/record"
)

// weigh notes what is appended for a part, as long as its batch is there.
func (part *produced) weigh() {
	if h, err := record.Parse(part.batch); err == nil {
		part.size, part.count = int32(len(part.batch)), h.Count
	}
}

// countIn counts a batch that its partition took.
func (f *Front) countIn(part *produced) {
	f.cfg.Traffic.In(part.stream.ID, int(part.count), int(part.size))
}

// countOut counts what an answer gives of a partition. The first batch may begin before what
// was asked for; markers are no messages.
func (f *Front) countOut(s core.StreamID, from core.Offset, lent *core.Lent, batches [][]byte) {
	messages, bytes := 0, 0
	for _, b := range batches {
		h, err := record.ParseLent(lent, b)
		if err != nil || h.Control() {
			continue
		}
		n := int(h.Count)
		if from > h.Base {
			n = min(n, int(max(h.Next()-from, 0)))
		}
		messages += n
		bytes += len(b)
	}
	f.cfg.Traffic.Out(s, messages, bytes)
}
