package journal

import "trine/internal/core"

// A refused write is repeated later, so no later write may change the stream's log before then. Otherwise a truncation
// could overtake the entries that it is meant to remove, and an older vote could replace a newer one. Writes that only
// free space may pass.

// changesLog reports whether a write adds, removes or replaces entries, or stores the replica's vote.
func changesLog(w *core.Write) bool {
	return len(w.Entries) > 0 || w.Cut != 0 || w.Install != nil || w.State != nil
}

// refuse records that nothing of w was written.
func (g *group) refuse(w *core.Write, err error) {
	if len(w.Entries) > 0 || changesLog(w) && core.KindOf(err) == core.Full {
		if g.barred == nil {
			g.barred = map[core.StreamID]bool{}
		}
		if g.barred[w.Stream] = true; w.Attempt != 0 {
			g.stream(w.Stream).refusedAttempt = w.Attempt
		}
	}
	g.refused = append(g.refused, Refusal{w.ID, err})
}

// overtakes reports whether w would change the log ahead of a refused write of the same call or attempt.
func (g *group) overtakes(s *stream, w *core.Write) bool {
	return changesLog(w) && (g.barred[w.Stream] || w.Attempt != 0 && w.Attempt == s.refusedAttempt)
}
