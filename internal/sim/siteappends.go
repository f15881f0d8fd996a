package sim

import (
	"trine/internal/core"
	"trine/internal/core/record"
)

// observeAppends records where and in which term the site stores its clients' unconfirmed writes.
func (s *site) observeAppends(entries []core.Entry) {
	for _, e := range entries {
		if e.Kind != core.EntryBatch {
			continue
		}
		if h, err := record.Parse(e.Data); err != nil || h.Control() {
			continue
		}
		// Errors are ignored, because snapshots report corrupt batches.
		record.Each(e.Data, 1<<20, func(offset core.Offset, r *core.Record) bool {
			w := s.x.load.writes[string(r.Value)]
			if w != nil && w.site == s && w.confirmedAt == 0 && w.appended[offset] == 0 {
				w.appended[offset] = max(s.ledTerm, 1)
			}
			return true
		})
	}
}

// locate sets the offset and the term of a write that was confirmed with an offset, or with -1.
//
// The client knows neither for certain. The confirmation of a retry can lack the offset, and a write that waits for
// an unreachable leader can be appended after a takeover, in a later term than the one in which it was sent.
func (w *write) locate(offset core.Offset) {
	reached := w.site.x.reached
	if offset < 0 && len(w.appended) == 1 {
		reached["write confirmed without an offset"]++
		for only := range w.appended {
			offset = only
		}
	}
	if term := w.appended[offset]; term > w.term {
		reached["write appended in a later term"]++
		w.term = term
	}
	w.offset, w.appended = offset, nil
}
