package record

import (
	"math"

	"trine/internal/core"
)

// Pad appends to batches the blank batches that cover the offsets from from up to, but not including, to.
func Pad(batches [][]byte, from, to core.Offset, stamp core.Stamp) [][]byte {
	for from < to {
		span := min(to-from, math.MaxInt32)
		blank := Blank(int32(span), stamp)
		SetBase(blank, from, -1)
		batches = append(batches, blank)
		from += span
	}
	return batches
}

// Continue appends to batches what a log that ends at end needs in order to store batch at its own offsets: blank
// batches for a gap, followed by batch. It adds nothing if the log already covers the batch, and fails with
// OutOfOrder if the log ends among the batch's records.
func Continue(batches [][]byte, end core.Offset, h *Header, batch []byte) ([][]byte, error) {
	switch {
	case h.Next() <= end:
		return batches, nil
	case h.Base >= end:
		return append(Pad(batches, end, h.Base, h.Max), batch), nil
	case h.Count == 0: // compaction merges empty batches
		return Pad(batches, end, h.Next(), h.Max), nil
	}
	return batches, core.Fail("copy", core.OutOfOrder, "the log ends at offset %d, inside the batch at offsets %d to %d",
		end, h.Base, h.Last())
}

// ForeignSessions is the first of as many producer IDs for batches that the nodes of another cluster have gathered.
const ForeignSessions = 1 << 61

// DetachSession moves a gathered batch's producer ID into the range ForeignSessions, and leaves other batches alone.
// Otherwise, a local session with the same ID would have its new batches confirmed as duplicates.
func DetachSession(batch []byte) {
	if h, err := Parse(batch); err == nil && h.Producer < -1 {
		SetProducer(batch, ForeignSessions+(-2-h.Producer)%ForeignSessions, h.ProducerEpoch, h.Sequence, h.Transactional())
	}
}
