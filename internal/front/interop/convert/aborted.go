package convert

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
)

// Aborted are the spans of transactions that were rolled back among what was read. Kafka's
// clients pass them over by themselves, others are not shown them.
type Aborted []core.Span

// Pass says whether a batch is no message to anybody: part of such a span, or the mark that ends
// a transaction. It is asked about all batches of an answer, in their order.
func (a *Aborted) Pass(h *record.Header, batch []byte) bool {
	if !h.Transactional() {
		return h.Control()
	}
	i := slices.IndexFunc(*a, func(s core.Span) bool { return s.Producer == h.Producer && h.Base >= s.First })
	if i >= 0 && h.Control() && record.MarkerOf(batch) == record.Abort {
		*a = slices.Delete(slices.Clone(*a), i, i+1) // what follows is of the next transaction
	}
	return i >= 0 || h.Control()
}
