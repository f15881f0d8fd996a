package writer

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
)

// validate returns the reason to reject a write, before any of it is encoded.
func (g *group) validate(w *core.Write) error {
	s := g.stream(w.Stream)
	reject := func(k core.Kind, text string, args ...any) error {
		return &core.Error{Op: "write journal", Name: format.StreamName(w.Stream), Kind: k,
			Detail: fmt.Sprintf(text, args...)}
	}
	if w.Stream == 0 || w.Stream > format.StreamMax {
		return reject(core.Invalid, "stream ID is out of range")
	}
	if g.overtakes(s, w) {
		return reject(core.Full, "an earlier write to this stream was rejected")
	}
	tip := s.PlannedLast
	if w.Remove {
		tip = 0
	}
	if w.Install != nil {
		if w.Above > tip || w.Above > w.Install.Index {
			return reject(core.Invalid, "cannot replace the entries after index %d with a checkpoint at index %d: "+
				"the log (last index %d) and the checkpoint must both reach index %[1]d", w.Above, w.Install.Index, tip)
		}
		tip = w.Install.Index
	}
	if w.Cut != 0 && w.Install == nil && !w.Remove && w.Cut <= s.PlannedCheckpoint {
		return reject(core.Invalid, "cannot truncate at index %d: entries up to index %d are already checkpointed",
			w.Cut, s.PlannedCheckpoint)
	}
	if w.Cut != 0 {
		tip = min(tip, w.Cut-1)
	}
	if c := w.Checkpoint; c != nil {
		last := tip
		if n := len(w.Entries); n > 0 && !w.Fill {
			last = w.Entries[n-1].Index
		}
		if c.Index > last {
			return reject(core.Invalid, "checkpoint index %d is greater than the last log index %d", c.Index, last)
		}
	}
	if len(w.Entries) == 0 {
		return nil
	}
	mayUseReserve := !w.Fill
	for i := range w.Entries {
		e := &w.Entries[i]
		mayUseReserve = mayUseReserve && e.Kind != core.EntryBatch
		if e.Kind == 0 || e.Kind >= 64 || len(e.Data) > format.DataBytesMax {
			return reject(core.Invalid, "entry %d has an invalid type (%d) or size (%d bytes)", e.Index, e.Kind,
				len(e.Data))
		}
		if i == 0 && !w.Fill && e.Index != tip+1 || i > 0 && e.Index <= w.Entries[i-1].Index ||
			i > 0 && !w.Fill && e.Index != w.Entries[i-1].Index+1 {
			return reject(core.Invalid, "non-contiguous entry index %d (the last index is %d)", e.Index, tip)
		}
	}
	if !mayUseReserve && g.freeBytes <= w.Reserve.Floor(g.set.dir.Reserve) {
		return reject(core.Full, "the remaining disk space is reserved for acknowledgments and checkpoints")
	}
	return nil
}

// A rejected write is repeated later, so no later write may change the stream's log before then. Otherwise a truncation
// could overtake the entries that it is meant to remove, and an older vote could replace a newer one. Writes that only
// free space may pass.

// changesLog reports whether a write adds, removes or replaces entries, or stores the replica's vote.
func changesLog(w *core.Write) bool {
	return len(w.Entries) > 0 || w.Cut != 0 || w.Install != nil || w.State != nil
}

// reject records that nothing of w was written.
func (g *group) reject(w *core.Write, err error) {
	if len(w.Entries) > 0 || changesLog(w) && core.KindOf(err) == core.Full {
		if g.blocked == nil {
			g.blocked = map[core.StreamID]bool{}
		}
		g.blocked[w.Stream] = true
		if w.Attempt != 0 {
			g.stream(w.Stream).RejectedAttempt = w.Attempt
		}
	}
	g.rejected = append(g.rejected, Rejection{w.ID, err})
}

// overtakes reports whether w would change the log ahead of a rejected write of the same call or attempt.
func (g *group) overtakes(s *index.Stream, w *core.Write) bool {
	return changesLog(w) && (g.blocked[w.Stream] || w.Attempt != 0 && w.Attempt == s.RejectedAttempt)
}
