package core

// TruncationsMax limits Stream.Truncations. The first and the most recent ones are kept.
const TruncationsMax = 16

// Truncation is an election after which a log may lack committed records, so that new records can reuse their offsets.
// Each one begins a new history of the log. The zero value stands for the original history.
type Truncation struct {
	Epoch    Epoch    // the first epoch of the new history
	Revision Revision // identifies the history; unlike an epoch, a copy in another cluster is unlikely to have it too
}

// History returns the truncation that began the log's current history. s may be nil.
func (s *Stream) History() Truncation {
	if s == nil {
		return Truncation{}
	}
	for i := len(s.Truncations) - 1; i >= 0; i-- {
		if t := s.Truncations[i]; t.Epoch <= s.Epoch || s.Policy.Raft() { // otherwise its election is still pending
			return t
		}
	}
	return Truncation{}
}

// TruncatedSince reports whether a position that was valid in an epoch belongs to an earlier history. s may be nil.
func (s *Stream) TruncatedSince(e Epoch) bool { return max(e, 0) < s.History().Epoch }

// EpochOfHistory returns the first epoch of the history with the given Truncation.Revision. It returns 0, which stands
// for the original history, if the revision is unknown: the position then came from a backup or a link.
func (s *Stream) EpochOfHistory(history Revision) Epoch {
	if s == nil {
		return 0
	}
	for _, t := range s.Truncations {
		if t.Revision == history {
			return t.Epoch
		}
	}
	return 0
}
