package record

import "trine/internal/core"

// AvailableBytes returns the size of a read's answers, for comparison with ReachableMinimum. A part that has more
// batches than it could return counts with its whole limit, because whole batches rarely fill a limit exactly.
func AvailableBytes(r *core.Read, answers []core.ReadAnswer) int {
	returned, available := 0, 0
	for i := range answers {
		part, a := &r.Parts[i], &answers[i]
		size, next, end := 0, part.From, a.Committed
		for _, batch := range a.Batches {
			size += len(batch)
		}
		returned += size
		if size > 0 {
			h, _ := ParseLent(a.Lent, a.Batches[len(a.Batches)-1]) // a damaged batch only ends the wait early
			next = h.Next()
		}
		if r.Stable {
			end = a.Stable
		}
		if next < end {
			size = max(size, part.BytesMax)
		}
		available += size
	}
	if returned == 0 { // compaction may have removed everything up to the end
		return 0
	}
	return available
}

// ReachableMinimum returns bytesMin, or less if the read's limits do not allow an answer of that size.
func ReachableMinimum(r *core.Read, bytesMin int) int {
	if bytesMin <= 1 {
		return bytesMin
	}
	limit := 0
	for i := range r.Parts {
		limit += r.Parts[i].BytesMax
	}
	if r.BytesMax > 0 {
		limit = min(limit, r.BytesMax)
	}
	return min(bytesMin, max(limit, 1))
}
