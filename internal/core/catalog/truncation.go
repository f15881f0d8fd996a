package catalog

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// recordTruncation notes that a log may lack committed records from an epoch on. Queues keep their consumers' state in
// their own log, and a link copies the same records into a following stream again, so neither needs the note.
func (el elections) recordTruncation(st *stream, from core.Epoch) {
	el.allowTruncation(st, from)
	if !el.has(ruleTruncations) || st.Queue != nil || st.Role == core.RoleFollowing {
		return
	}
	if n := len(st.Truncations); n > 0 && st.Truncations[n-1].Epoch >= from {
		return
	}
	all := append(slices.Clone(st.Truncations), core.Truncation{Epoch: from, Revision: el.revision()})
	if len(all) > core.TruncationsMax {
		all = slices.Delete(all, 1, 2) // a position of a forgotten history goes back to the first truncation
	}
	el.edit(st).Truncations = all
}

// truncatedByElection notes that a stream's next leader may lack committed records.
func (el elections) truncatedByElection(st *stream) {
	if !st.Policy.Raft() && st.Epoch < epochMax {
		el.recordTruncation(st, st.Epoch+1)
	}
}

// streamTruncations is what a checkpoint has about a stream with truncations.
type streamTruncations struct {
	id  core.StreamID
	all []core.Truncation
}

func (s *streamTruncations) fields(w *wire.Coder) {
	wire.Uint(w, 1, &s.id)
	wire.List(w, 2, &s.all, func(t *core.Truncation, w *wire.Coder) {
		wire.Int(w, 1, &t.Epoch)
		wire.Int(w, 2, &t.Revision)
	})
}

func (cp checkpoint) truncationFields(w *wire.Coder, n wire.Number, streams []*stream) {
	var all []streamTruncations
	for _, st := range streams {
		if len(st.Truncations) > 0 {
			all = append(all, streamTruncations{st.ID, st.Truncations})
		}
	}
	if wire.List(w, n, &all, (*streamTruncations).fields); !w.Reading() {
		return
	}
	for _, t := range all {
		s := cp.streams[t.id]
		if s == nil {
			w.Fail(fmt.Errorf("truncations of the unknown stream %d", t.id))
			return
		}
		s.Truncations = t.all
	}
}
